"""`cinderbank doctor` tells what a key may do in a real Ceph, and its commands create keys that pass."""

import json
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from cinderbank import cli
from cinderbank.ceph.credentials import read_access
from cinderbank.ceph.image import open_image

ON_HOST = "--ceph-conf ceph.conf --ceph-keyring read.keyring"


def save(role, access):
    Path(f"{role}.keyring").write_text(f"[{access.client}]\nkey = {access.key}\n")


@pytest.fixture
def doctor(pools, tmp_path, monkeypatch, capfd):
    """Runs in a folder with the files of the operator's Secret. Returns the output without the topics."""
    monkeypatch.chdir(tmp_path)
    Path("ceph.conf").write_text(pools.reader.conf)
    save("read", pools.reader)
    save("write", pools.writer)
    cluster = {"name": "main", "authURL": "https://keystone.example.org", "namespaces": ["shop"]}
    cluster |= {"pools": [pools.volumes], "directory": str(tmp_path)}
    monkeypatch.setenv("CINDERBANK_CEPH_CLUSTERS", json.dumps([cluster]))

    def run(words="--ceph", code=0):
        found = cli.main(["doctor", "--glance-pool", pools.images, *words.split()])
        said = "".join(capfd.readouterr())
        assert found == code, said
        assert pools.reader.key[:30] not in said and pools.writer.key[:30] not in said
        return re.sub(" +ceph +", " ", said)

    return run


def test_the_printed_commands_create_keys_that_pass_and_read_a_clone(doctor, pools):
    for role in ("read", "write"):
        Path(f"{role}.keyring").unlink()
    said = doctor(code=1)
    assert re.search(r"PROBLEM [^.]*Secret[^.]* main [^.]*read\.keyring", said)
    for command in re.findall("`ceph (auth .*)`", said):
        *words, file = shlex.split(command.replace("client.", f"client.{pools.volumes}-"))
        pools.ceph.create_key(*words, Path(file).absolute())
    assert [line.split()[0] for line in doctor().splitlines()] == ["ok"] * 6 + ["note"] * 2

    parent = pools.create(pool=pools.images)
    parent.call("write", b"boot", 0)
    snapshot = parent.clone(parent.snapshot()).snapshot()
    reader = read_access("main", Path("ceph.conf"), Path("read.keyring"), [pools.volumes])
    with open_image(replace(snapshot, clusters=(reader,))) as image:
        assert bytes(image.read(0, 4)) == b"boot"


def test_exchanged_keys_are_found(doctor, pools):
    save("read", pools.writer)
    save("write", pools.reader)
    said = doctor(code=1)
    assert f"WARNING {pools.writer.client} in read.keyring can write to pool {pools.volumes}" in said
    assert f"WARNING {pools.writer.client} cannot read Glance's pool {pools.images}" in said
    assert f"PROBLEM {pools.reader.client} in write.keyring cannot write" in said


@pytest.mark.parametrize("line", ["[client", "key {key}", 'key = "{key}', "= {key}", "[client] {key}", "```"])
@pytest.mark.parametrize("before", ["", "# a comment\n\n[global]\nlog to stderr = true\nhost = a\\\n  b\n"])
def test_a_syntax_error_in_ceph_conf_names_its_line(doctor, pools, before, line):
    text = f"{before}{line.format(key=pools.reader.key.rstrip('='))}\n{pools.reader.conf}[another error\n"
    Path("ceph.conf").write_text(text, newline="\r\n")
    assert f"line {len(before.splitlines()) + 1} of its ceph.conf" in doctor(code=1)


def test_the_write_key_is_optional(doctor):
    Path("write.keyring").unlink()
    assert "no write.keyring" in doctor()


def test_on_a_host_each_pool_gets_its_verdict(doctor, pools):
    assert "which suits backups" in doctor(f"{ON_HOST} --ceph-pool {pools.volumes}")
    save("read", pools.writer)
    said = doctor(f"{ON_HOST} --ceph-pool typo --ceph-pool {pools.images} --ceph-pool {pools.volumes}", 1)
    assert "PROBLEM Pool typo does not exist" in said
    assert f"PROBLEM {pools.writer.client} cannot read the images in pool {pools.images}" in said
    assert f"ok {pools.writer.client} can read and write pool {pools.volumes}" in said


@pytest.mark.parametrize("start", ["", "////"], ids=["of another client", "not decodable"])
def test_a_wrong_key_is_a_problem_and_is_not_shown(doctor, pools, start):
    save("read", replace(pools.reader, key=start + pools.writer.key))
    assert re.search(
        f"PROBLEM .* cannot connect to Ceph cluster main as {pools.reader.client}.*the key", doctor(code=1)
    )
