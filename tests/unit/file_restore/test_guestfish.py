"""Tests what is reported when guestfish or its virtual machine ends. tests/contract/files kills the real ones."""

import os
from contextlib import ExitStack, closing

import pytest

from cinderbank.errors import SourceGone
from cinderbank.file_restore.filesystems import GuestVolume
from cinderbank.file_restore.guestfish import Guestfish, GuestfishError

ONE_EMPTY_DISK = """
fail() { echo "libguestfs: error: $1" >&2; }
while read -r command word rest; do
  case $command in
    echo) echo "$word"; continue;;
    exit) exit;;
  esac
  [ -z "$crashed" ] || { fail "call launch before using this function"; continue; }
  case $command in
    -%s) %s;;
    -list-devices) echo /dev/sda;;
    -vfs-type) echo ext4;;
    -blockdev-getsize64) echo 1048576;;
    -realpath) echo /;;
    -lstatns) fail "lstatns: $word: No such file or directory";;
  esac
done
"""
ENDS = {
    "guestfish has ended": "kill -9 $$",
    "socket: No such file or directory": 'fail "socket: No such file or directory"; exit 1',
    "closed the connection": 'crashed=1; fail "appliance closed the connection unexpectedly."',
}


@pytest.fixture
def started(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    with ExitStack() as stack:

        def start(script):
            (program := tmp_path / "guestfish").write_text(f"#!/bin/sh\n{script}\n")
            program.chmod(0o755)
            return stack.enter_context(closing(Guestfish(tmp_path)))

        yield start


@pytest.mark.parametrize(
    "script",
    ["{say}; exec <&-; {ready}", "{say}; {ready}; read line", "{ready}; read line; {say}"],
    ids=["ends before the command", "speaks before it and ends after it", "speaks after it"],
)
def test_the_cause_of_an_end_is_reported_whenever_it_was_written(started, tmp_path, script):
    os.mkfifo(ready := tmp_path / "ready")
    fish = started(script.format(say="echo no kernel >&2", ready=f": > {ready}"))
    ready.read_bytes()
    for _ in range(2):
        with pytest.raises(GuestfishError, match=r"^no kernel$"):
            fish.ask("run")


@pytest.mark.parametrize("said", ENDS)
@pytest.mark.parametrize("command", ["vfs-type", "blockdev-getsize64", "mount-options", "realpath", "lstatns"])
def test_an_end_is_not_taken_for_a_fact_about_the_volume(started, command, said):
    fish = started(ONE_EMPTY_DISK % (command, ENDS[said]))
    with pytest.raises(GuestfishError, match=said) as ended:
        volume = GuestVolume(fish, [])
        volume.mount()
        volume.find(b"/file")
    assert ended.value.reason == "GuestfishFailed" and not fish.is_usable


def test_the_error_of_an_earlier_command_is_not_given_as_the_cause(started):
    volume = GuestVolume(started(ONE_EMPTY_DISK % ("ls0", "kill -9 $$")), [])
    with pytest.raises(SourceGone, match="has no /none"):
        volume.find(b"/none")
    assert volume.is_usable
    for _ in range(2):
        with pytest.raises(GuestfishError, match=r"^guestfish has ended$"):
            volume.names(b"/")


def test_a_warning_between_two_commands_does_not_fail_the_second(started, tmp_path):
    os.mkfifo(due := tmp_path / "due")
    os.mkfifo(said := tmp_path / "said")
    fish = started(ONE_EMPTY_DISK % ("run", f"(: < {due}; echo warning >&2; : > {said}) & :"))
    fish.ask("run")
    due.write_bytes(b"")
    said.read_bytes()
    assert fish.ask("list-devices") == b"/dev/sda\n"
