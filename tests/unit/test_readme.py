"""The README's first commands work as written. tests/e2e/test_installed.py also runs the line that installs the CLI."""

import sys
from pathlib import Path

from tests.fixtures.readme import COMMANDS, try_it


def test_four_commands_import_list_check_and_export_a_file(tmp_path):
    assert [line.split()[2] for line in COMMANDS.splitlines()] == ["import", "list", "check", "export"]
    try_it(Path(sys.executable).parent, tmp_path)
