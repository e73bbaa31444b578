"""What the tests need to start simulations and scenarios, which replace the clock and so need a process of their own."""

import os
from pathlib import Path

ROOT = Path(__file__).parents[3]


def environment(source=ROOT / "operator"):
    # openstacksdk needs HOME if the user has no entry in /etc/passwd, as in many containers.
    return {"PATH": os.environ["PATH"], "HOME": "/nonexistent", "PYTHONPATH": str(source), "PYTHONHASHSEED": "0"}
