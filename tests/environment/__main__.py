"""Runs a command of the rig: `python3 -m tests.environment up`."""

import sys

from tests.environment.cli import main

sys.exit(main(sys.argv[1:]))
