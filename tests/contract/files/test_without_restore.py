"""Reads a file from a backup with libguestfs, and boots a backup in QEMU, without restoring a volume."""

import random
import subprocess

import pytest

from tests.environment import debian_tree
from tests.fixtures.docs import blocks, cli_program, shell

GREETING = "booted-from-the-bank"


@pytest.fixture
def run(tmp_path):
    """Runs commands in a folder whose default bank is the directory `backups`."""
    programs = cli_program(tmp_path), debian_tree.ensure().bin / "guestfish"
    variables = {"CINDERBANK_BANK_FILE": "./backups", "XDG_STATE_HOME": str(tmp_path), "VOLUME": "web"}
    return lambda commands: shell(commands, tmp_path, *programs, **variables)


def test_a_file_comes_back_exactly(run, tmp_path):
    (tmp_path / "root/srv").mkdir(parents=True)
    (tmp_path / "root/srv/orders").write_bytes(content := random.Random(1).randbytes(5 << 20))
    subprocess.run(["mkfs.ext4", "-q", "-d", tmp_path / "root", tmp_path / "disk", "32M"], check=True)

    run("cinderbank bank import disk --name web; cinderbank files get web /srv/orders --to found")

    assert (tmp_path / "found/orders").read_bytes() == content


def boot_sector():
    """x86 code that writes GREETING to the first serial port, and resets the machine."""
    select_port, reset = b"\xba\xf8\x03", b"\xb0\xfe\xe6\x64\xf4"  # mov dx, 0x3f8 / mov al, 0xfe; out 0x64, al; hlt
    writes = b"".join(bytes([0xB0, each, 0xEE]) for each in GREETING.encode())  # mov al, each; out dx, al
    return (b"\xfa" + select_port + writes + reset).ljust(510, b"\0") + b"\x55\xaa"  # cli first: the BIOS writes too


def test_a_backup_boots_with_the_commands_of_the_manual(run, tmp_path):
    (tmp_path / "disk").write_bytes(boot_sector().ljust(8 << 20, b"\0"))
    run("cinderbank bank import disk --name web")

    stop_server_at_exit = "exec </dev/null; trap 'kill $(jobs -p) 2>/dev/null || true' EXIT"
    assert GREETING in run(f"{stop_server_at_exit}\n{blocks('docs/files.md')[-1]}wait $!")
