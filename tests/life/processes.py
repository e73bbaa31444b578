"""What the tests need to start lives and scenes. They cannot import them, because those replace the clock of a process."""

import os
from pathlib import Path

ROOT = Path(__file__).parents[2]


def environment(source=ROOT / "operator"):
    inherited = {name: os.environ[name] for name in ("PATH", "COVERAGE_PROCESS_START") if name in os.environ}
    return {**inherited, "PYTHONPATH": str(source), "PYTHONHASHSEED": "0"}
