"""Tests that files of a backup stay inside their target, whatever their names and links are."""

import io
import os
import random
import stat
import subprocess
import tarfile

import pytest

from cinderbank.errors import DataCorrupt, InvalidSpec
from cinderbank.file_restore.archive import TarMember, decode_name, escape_name, stream_tar, xattr_field
from cinderbank.file_restore.extract import dropped_permissions, write_tree


def member(name, content=b"", kind=tarfile.REGTYPE, to="", mode=0o644):
    info = tarfile.TarInfo(name)
    info.type, info.linkname, info.size, info.mode, info.mtime = kind, str(to), len(content), mode, 1_000_000.5
    return TarMember(info, (content[at : at + 5000] for at in range(0, len(content), 5000)))


def folder(name, mode=0o755):
    return member(name, kind=tarfile.DIRTYPE, mode=mode)


def link(name, to, kind=tarfile.SYMTYPE):
    return member(name, kind=kind, to=to)


def tree(top):
    return {
        path: (path.lstat().st_mode, path.lstat().st_nlink, path.is_file() and path.read_bytes())
        for path in top.rglob("*")
    }


SPARSE = bytes(1 << 20) + b"x" + bytes(1 << 20)
ODD = decode_name(b"caf\xe9 \n'\"\\")


def sample():
    return [
        folder("top", 0o555),
        member(f"top/{ODD}", b"odd", mode=0o4755),
        member("top/sparse", SPARSE),
        link("top/hard", f"top/{ODD}", tarfile.LNKTYPE),
        link("top/soft", "/etc/passwd"),
        member("top/fifo", kind=tarfile.FIFOTYPE),
        link("top/fifo again", "top/fifo", tarfile.LNKTYPE),
    ]


def test_a_tree_comes_as_it_was(tmp_path):
    skipped, top = [], tmp_path / "top"
    write_tree(top, sample(), skipped.append)
    odd = top / os.fsdecode(b"caf\xe9 \n'\"\\")
    assert (odd.read_bytes(), stat.S_IMODE(odd.stat().st_mode), odd.stat().st_mtime) == (b"odd", 0o755, 1_000_000.5)
    assert odd.samefile(top / "hard") and os.readlink(top / "soft") == "/etc/passwd"
    assert (top / "sparse").read_bytes() == SPARSE and (top / "sparse").stat().st_blocks <= 16
    assert (stat.S_IMODE(top.stat().st_mode), skipped) == (0o555, [b"top/fifo", b"top/fifo again"])
    assert os.listdir(tmp_path) == ["top"]


MODE_AS_ACL = "user::rw-\ngroup::rw-\nother::---\n"
NAMED_USER = "user::rw-\nuser:7:rw-\ngroup::---\nmask::rw-\nother::---\n"


@pytest.mark.parametrize(
    ("headers", "dropped", "mode"),
    [
        ({"SCHILY.acl.access": NAMED_USER}, ["ACL"], 0o600),
        ({xattr_field(b"system.posix_acl_access"): "binary"}, ["ACL"], 0o600),
        ({"SCHILY.acl.access": MODE_AS_ACL, "SCHILY.acl.default": MODE_AS_ACL}, ["ACL"], 0o660),
        ({"SCHILY.acl.access": MODE_AS_ACL}, [], 0o660),
        ({xattr_field(b"security.capability"): "binary"}, ["capabilities"], 0o660),
    ],
)
def test_dropped_permissions_are_named_and_give_the_group_no_access(tmp_path, headers, dropped, mode):
    file = member("top", mode=0o660)
    file.info.pax_headers = headers
    write_tree(tmp_path / "top", [file], pytest.fail)
    assert dropped_permissions(file.info) == dropped
    assert stat.S_IMODE((tmp_path / "top").stat().st_mode) == mode


def test_gnu_tar_reads_the_archive_without_a_word(tmp_path):
    done = subprocess.run(["tar", "-x", "-C", tmp_path], input=b"".join(stream_tar(sample())), capture_output=True)
    assert (done.returncode, done.stderr) == (0, b"")
    assert (tmp_path / "top/hard").read_bytes() == b"odd" and (tmp_path / "top/sparse").read_bytes() == SPARSE


@pytest.mark.parametrize("name", ["top/../x", "/top", "top//x", "top/.", "../x"])
def test_no_archive_has_a_name_that_leads_out(name):
    for hostile in (member(name), link("top/x", name, tarfile.LNKTYPE)):
        with pytest.raises(DataCorrupt):
            list(stream_tar([folder("top"), hostile]))
    with tarfile.open(fileobj=io.BytesIO(b"".join(stream_tar([member("..x")])))) as tar:
        assert tar.getnames() == ["..x"]


def test_no_names_and_links_reach_outside_or_change_what_exists(tmp_path):
    outside, rng, written = tmp_path / "outside", random.Random(1), 0
    outside.mkdir()
    (outside / "a").write_text("mine")
    before, times = tree(outside), [each.stat().st_mtime_ns for each in (outside, outside / "a")]
    names = ["top/a", "top/b", "top/a/a", "top/a/b", "top/b/a", "top", "top/../outside/a", f"{outside}/a", "other/a"]
    targets = [*names, outside, "../../outside", "../../outside/a", "..", "a"]
    for number in range(1500):
        (into := tmp_path / str(number)).mkdir()
        members = [rng.choice([folder("top")] * 5 + [link("top", outside)])]
        for name in rng.choices(names, [6, 6, 3, 2, 2, 1, 1, 1, 1], k=rng.randint(1, 3)):
            kinds = member(name, b"theirs", mode=0), folder(name, 0o700), link(name, rng.choice(targets))
            members.append(rng.choice([*kinds, link(name, rng.choice(targets), tarfile.LNKTYPE)]))
        try:
            write_tree(into / "top", members, lambda _: None)
        except DataCorrupt, OSError:
            assert os.listdir(into) == []
        else:
            written += 1
            assert os.listdir(into) == ["top"]
        assert tree(outside) == before
    assert written > 200 and times == [each.stat().st_mtime_ns for each in (outside, outside / "a")]


@pytest.mark.parametrize("members", [[member("top", b"new")], [folder("top")], [link("top", "x")]])
@pytest.mark.parametrize("appears", ["before", "meanwhile"])
@pytest.mark.parametrize(
    "make", [lambda it: it.write_text("mine"), lambda it: it.mkdir(), lambda it: it.symlink_to("no")]
)
def test_nothing_that_exists_is_replaced(tmp_path, members, appears, make):
    target, seen = tmp_path / "top", []

    def arriving():
        yield from members
        make(target)
        seen.append(target.lstat())

    if appears == "before":
        list(arriving())
    with pytest.raises(InvalidSpec, match="never overwritten"):
        write_tree(target, arriving(), pytest.fail)
    assert (os.listdir(tmp_path), [target.lstat()]) == (["top"], seen)


def test_an_error_at_the_very_end_leaves_nothing(tmp_path):
    def failing(items):
        yield from items
        raise DataCorrupt("a chunk is lost")

    with pytest.raises(DataCorrupt):
        write_tree(tmp_path / "top", failing(sample()), lambda _: None)
    assert os.listdir(tmp_path) == []


def test_a_name_is_shown_as_a_shell_takes_it():
    name = b"gr\xc3\xb6\xc3\x9fe \xe9\n\x1b[2J\\x41\xe2\x80\xae"
    assert escape_name(name) == r"größe \xe9\x0a\x1b[2J\\x41\xe2\x80\xae"
    assert subprocess.check_output(["bash", "-c", f"printf %s $'{escape_name(name)}'"]) == name


def test_attributes_and_nanoseconds(tmp_path):
    attributes = {b"user.a=b%3D": b"\xff", b"user.caf\xe9": b"x"}

    def one():
        found = member("top", b"content")
        found.info.pax_headers = {xattr_field(name): decode_name(value) for name, value in attributes.items()}
        found.info.pax_headers["mtime"] = "1700000000.999999999"
        return [found]

    write_tree(tmp_path / "tree", one(), pytest.fail)
    subprocess.run(
        ["tar", "-x", "--xattrs", "-C", tmp_path], input=b"".join(stream_tar(one())), check=True, capture_output=True
    )
    assert {name: os.getxattr(tmp_path / "tree", name) for name in attributes} == attributes
    assert os.getxattr(tmp_path / "top", "user.a=b%3D") == b"\xff"
    assert {(tmp_path / name).stat().st_mtime_ns for name in ("tree", "top")} == {1_700_000_000_999_999_999}
