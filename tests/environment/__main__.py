"""Runs a command of the test environment: `python3 -m tests.environment up`."""

import sys

from tests.environment.cli import main

sys.exit(main(sys.argv[1:]))
