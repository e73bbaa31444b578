"""A ceph.conf and a keyring are read as people save them, and no error shows the key."""

import os

import pytest

from cinderbank.ceph.credentials import MAX_FILE_BYTES, CephFiles, read_access
from cinderbank.errors import InvalidSpec
from cinderbank.ports.ceph import CephAccess

KEY = "AQAAAAAAAAAAABAAAAECAwQFBgcICQoLDA0ODw=="
KEYRING = f'[client.backup]\n\tkey = {KEY}\n\tcaps mon = "allow r"\n'
CONF = "# Zoë's cluster\n[global]\n\tmon_host = [v2:192.0.2.1:3300/0]\n"
ACCESS = CephAccess("ceph", CONF, "client.backup", KEY, ("volumes",))


def read(folder, conf=CONF, keyring=KEYRING):
    for name, content in (("conf", conf), ("keyring", keyring)):
        if content is not None:
            (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return read_access("ceph", folder / "conf", folder / "keyring", ["volumes"])


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("change", [("\n", "\r\n"), ("\n", "\r")])
def test_encodings_and_line_ends_do_not_matter(tmp_path, encoding, change):
    found = read(tmp_path, *(text.rstrip().replace(*change).encode(encoding) for text in (CONF, KEYRING)))
    assert found == ACCESS and KEY not in repr(found)


@pytest.mark.parametrize(
    "keyring",
    [f"exported keyring for client.backup\n{KEYRING}", f' [ client.backup ]\n# key = {"B" * 40}\nkey="{KEY}" ; new'],
)
def test_comments_and_the_messages_of_ceph_are_skipped(tmp_path, keyring):
    assert read(tmp_path, keyring=keyring) == ACCESS


@pytest.mark.parametrize(
    ("name", "content", "said"),
    [
        ("keyring", None, "No such file"),
        ("keyring", KEY, "ceph auth get client.NAME"),
        ("keyring", KEYRING.replace(KEY, KEY[:30]), "0 valid keys"),
        ("keyring", KEYRING + KEYRING.replace("backup", "admin"), "2 [client.NAME] sections"),
        ("keyring", KEYRING.encode() + b"\xff", "its encoding is neither UTF-8"),
        ("conf", "", "generate-minimal-conf"),
        pytest.param("conf", "#" * (MAX_FILE_BYTES + 1), "is longer than", id="long"),
    ],
)
def test_a_wrong_file_is_named_and_not_quoted(tmp_path, name, content, said):
    with pytest.raises(InvalidSpec) as refused:
        read(tmp_path, **{name: content})
    message = refused.value.message
    assert refused.value.reason == "CephUnusable"
    assert str(tmp_path / name) in message and said in message and KEY[:20] not in message


def test_a_keyring_may_be_a_pipe(tmp_path):
    (tmp_path / "ceph.conf").write_bytes(CONF.encode())
    reader, writer = os.pipe()
    os.write(writer, KEYRING.encode())
    os.close(writer)
    with os.fdopen(reader):
        files = CephFiles(str(tmp_path / "ceph.conf"), f"/dev/fd/{reader}", ["volumes"])
        assert [files.access, files.access] == [ACCESS, ACCESS]
