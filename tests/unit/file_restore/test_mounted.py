"""Reads a directory with the real find, realpath and tar of this machine, as a user other than root."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from cinderbank.errors import DataCorrupt, Forbidden, ResourceFailed, SourceGone, Unsupported
from cinderbank.file_restore.extract import write_tree
from cinderbank.file_restore.mounted import TOOLS_CHECK, MountedFiles

IS_ROOT = os.geteuid() == 0
ODD_NAMES = [b"caf\xe9", "café".encode(), b"line\nfeed\n", b"-rf", b"a\\tb", b"*", b"!", b" ", b"n" * 255]


def run(command):
    user = {"user": 65532, "group": 65532, "extra_groups": []} if IS_ROOT else {}
    done = subprocess.run(
        command, capture_output=True, cwd="/", env={"LC_ALL": "C", "PATH": os.environ["PATH"]}, **user
    )
    yield done.stdout
    if done.returncode:
        raise ResourceFailed(done.stderr.decode(errors="replace").strip())


@pytest.fixture
def root():
    with tempfile.TemporaryDirectory() as folder:  # the user cannot enter tmp_path
        found = Path(folder).resolve()
        found.chmod(0o755)
        (found / "dir/sub").mkdir(parents=True)
        (found / "dir/sub/file").write_bytes(b"content")
        yield found


@pytest.fixture
def notes():
    return []


@pytest.fixture
def files(root, notes):
    return MountedFiles(run, bytes(root), "65532:65532", notes.append)


def fetch(files, path, target):
    write_tree(target, files.members(*files.find(path), b"top"), pytest.fail)
    return target


def test_this_machine_passes_the_test_of_the_image():
    assert b"GNU" in b"".join(run(["sh", "-c", TOOLS_CHECK]))


def test_a_tree_keeps_its_names_links_modes_and_times(files, root, tmp_path):
    for name in ODD_NAMES:
        (root / "dir" / os.fsdecode(name)).write_bytes(name)
    (root / "dir/link").symlink_to("/etc/passwd")
    (root / "dir/same").hardlink_to(root / "dir/sub/file")
    (root / "dir/same").chmod(0o604)
    os.utime(root / "dir/same", ns=(0, 1_700_000_000_123_456_789))
    got = fetch(files, b"/dir", tmp_path / "got")
    for number, name in enumerate(ODD_NAMES):
        assert (got / os.fsdecode(name)).read_bytes() == name
        assert fetch(files, b"dir/" + name, tmp_path / str(number)).read_bytes() == name
    assert os.readlink(got / "link") == os.readlink(fetch(files, b"/dir/link", tmp_path / "link")) == "/etc/passwd"
    status = (got / "sub/file").stat()
    assert (status.st_nlink, status.st_mode, status.st_mtime_ns) == (2, 0o100604, 1_700_000_000_123_456_789)

    listed = {file.name: file for _, file in files.entries(b"/dir")}
    assert list(listed) == sorted([*ODD_NAMES, b"link", b"same", b"sub"])
    same = listed[b"same"]
    assert (same.mode, same.size_bytes, same.modified_ns) == (status.st_mode, 7, status.st_mtime_ns)
    assert (listed[b"link"].target, listed[b"sub"].kind) == (b"/etc/passwd", "folder")
    assert files.used_bytes(*files.find(b"/dir/same")) == 7


def test_links_are_followed_only_within_the_volume(files, root):
    (root / "current").symlink_to("dir/sub")
    (root / "image").symlink_to("/etc")
    (root / "loop").symlink_to("loop")
    assert files.find(b"/current/file")[0] == b"/dir/sub/file"
    assert [files.find(each)[1].kind for each in (b"current", b"current/", b"/dir/..")] == ["link", "folder", "folder"]
    for path in (b"/image/passwd", b"/image/", b"/..", b"/../../etc/passwd", b"/none", b"/loop/a", b"/dir/sub/file/a"):
        with pytest.raises(SourceGone) as refused:
            files.find(path)
        assert refused.value.reason == "FileNotFound"


@pytest.mark.parametrize(
    ("closed", "mode", "path"),
    [
        ("dir/sub/file", 0, b"/dir/sub/file"),
        ("dir/sub/file", 0, b"/"),
        ("dir/sub", 0, b"/dir"),
        ("dir/sub", 0o444, b"/dir"),
        ("dir/sub", 0o111, b"/dir"),
        ("dir", 0, b"/dir/sub/file"),
    ],
)
def test_what_cannot_be_read_is_an_error_that_names_its_owner(files, root, tmp_path, closed, mode, path):
    (root / closed).chmod(mode)
    with pytest.raises(Forbidden, match=f"cannot read /{closed}, .*--user {os.geteuid()}:{os.getegid()}"):
        fetch(files, path, tmp_path / "got")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("mode", [0, 0o444])
def test_a_closed_directory_is_not_listed_as_empty(files, root, mode):
    (root / "dir/sub").chmod(mode)
    with pytest.raises(Forbidden, match="cannot read /dir/sub,"):
        list(files.entries(b"/dir/sub"))


@pytest.mark.skipif(not IS_ROOT, reason="only root can create a directory of root")
def test_only_the_lost_and_found_of_the_file_system_is_skipped(files, root, tmp_path, notes):
    (root / "lost+found").mkdir(0o700)
    (root / "dir/lost+found").mkdir()
    got = fetch(files, b"/", tmp_path / "got")
    assert (os.listdir(got), (got / "dir/lost+found").is_dir(), len(notes)) == (["dir"], True, 1)
    (root / "dir/lost+found").chmod(0o700)
    with pytest.raises(Forbidden, match=r"/dir/lost\+found"):
        fetch(files, b"/", tmp_path / "again")


def test_a_fifo_has_no_content(files, root, tmp_path):
    os.mkfifo(root / "fifo")
    with pytest.raises(Unsupported):
        fetch(files, b"/fifo", tmp_path / "got")


def test_a_whole_archive_of_a_tar_that_has_failed_is_discarded(root, tmp_path):
    def with_disk_error(command):
        yield from run(command)
        if command[0] == b"tar":  # it pads the file with zeros, and goes on
            raise ResourceFailed("tar: ./dir/sub/file: Read error at byte 0: Input/output error")

    with pytest.raises(ResourceFailed, match="Input/output error"):
        fetch(MountedFiles(with_disk_error, bytes(root), "", print), b"/dir", tmp_path / "got")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("output", [b"", b"welcome\n", b"f 644 1 0 0 1.0000000000 /etc/passwd\0\0"])
def test_other_output_of_find_is_refused(output):
    with pytest.raises(DataCorrupt):
        MountedFiles(lambda _: iter([output]), b"/mount", "", print).find(b"/a")
