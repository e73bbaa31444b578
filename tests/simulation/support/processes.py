"""What the tests need to start lives and scenes. They cannot import them, because those replace the clock of a process."""

import os
from pathlib import Path

ROOT = Path(__file__).parents[2]


def environment(source=ROOT / "operator"):
    # openstacksdk needs HOME if the user has no entry in /etc/passwd, as in many containers.
    return {"PATH": os.environ["PATH"], "HOME": "/nonexistent", "PYTHONPATH": str(source), "PYTHONHASHSEED": "0"}
