"""What an untrusted archive may contain."""

import io
import tarfile

import pytest

from cinderbank.errors import DataCorrupt
from cinderbank.file_restore import tar_input
from cinderbank.file_restore.tar_input import read_tree

END = bytes(2 * tarfile.BLOCKSIZE)


def member(name, kind=tarfile.REGTYPE, content=b"", **fields):
    info = tarfile.TarInfo(name)
    info.type, info.size = kind, len(content)
    for field, value in fields.items():
        setattr(info, field, value)
    return info.tobuf(tarfile.PAX_FORMAT) + content + bytes(-len(content) % tarfile.BLOCKSIZE)


ROOT = member("./a", tarfile.DIRTYPE)
FILE = member("./a/file", content=b"data" * 300)
LINK = member("./a/link", tarfile.SYMTYPE, linkname="/etc")


def read(archive):
    source = io.BytesIO(archive)
    members = read_tree(iter(lambda: source.read(700), b""), b"./a", b"top")
    return [(info.name, info.linkname, b"".join(content)) for info, content in members]


def test_a_tree_gets_the_name_of_its_top():
    assert read(ROOT + FILE + LINK + member("./a/same", tarfile.LNKTYPE, linkname="./a/file") + END) == [
        ("top", "", b""),
        ("top/file", "", b"data" * 300),
        ("top/link", "/etc", b""),
        ("top/same", "top/file", b""),
    ]


REFUSED = {
    "nothing": b"",
    "no member": END,
    "no end": ROOT + FILE,
    "half of the end": ROOT + FILE + bytes(512),
    "cut in a file": ROOT + FILE[:900],
    "cut in a header": ROOT + FILE[:200],
    "a damaged header": ROOT + b"x" + LINK[1:] + FILE + END,
    "members after the end": ROOT + END + FILE + END,
    "no top": FILE + END,
    "a second top": ROOT + ROOT + END,
    "another path": ROOT + member("./ab") + END,
    "an absolute path": ROOT + member("/etc/passwd") + END,
    "a path upwards": ROOT + member("./a/../b") + END,
    "a file behind a link": ROOT + LINK + member("./a/link/passwd") + END,
    "a directory in place of a link": ROOT + LINK + member("./a/link", tarfile.DIRTYPE) + END,
    "a link in place of the top": ROOT + member("./a", tarfile.SYMTYPE, linkname="/") + END,
    "a hard link out": ROOT + member("./a/b", tarfile.LNKTYPE, linkname="/etc/passwd") + END,
    "a hard link behind a link": ROOT + LINK + member("./a/b", tarfile.LNKTYPE, linkname="./a/link/passwd") + END,
    "a directory with a size": ROOT + member("./a/b", tarfile.DIRTYPE, size=512) + FILE + END,
    "a damaged last header": ROOT + b"x" + member("./a/b")[1:] + END,
    "a negative size": ROOT + member("./a/b", pax_headers={"size": "-512"}) + END,
    "a sparse file": ROOT + member("./a/b", pax_headers={"GNU.sparse.map": "0,0", "GNU.sparse.size": "9"}) + END,
    "an unknown type": ROOT + member("./a/b", b"V") + END,
    "no time": ROOT + member("./a/b", pax_headers={"mtime": "nan"}) + END,
    "a NUL in a target": ROOT + member("./a/b", tarfile.SYMTYPE, pax_headers={"linkpath": "a\0b"}) + END,
    "a huge header": ROOT + member("./a/b", pax_headers={"comment": "x" * 300_000}) + END,
}


@pytest.mark.parametrize("case", REFUSED)
def test_anything_else_is_refused(case, monkeypatch):
    monkeypatch.setattr(tar_input, "MAX_HEADER_BYTES", 100_000)
    with pytest.raises(DataCorrupt):
        read(REFUSED[case])
