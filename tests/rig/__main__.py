"""Runs a command of the rig: `python3 -m tests.rig up`."""

import sys

from tests.rig.cli import main

sys.exit(main(sys.argv[1:]))
