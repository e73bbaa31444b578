"""Each kind of file that users bring, saved as editors and Windows save it, is read right or refused for its encoding."""

import base64
import json
import ssl
from pathlib import Path

import pytest
import yaml

from cinderbank import cli
from cinderbank.bank.format.crypto import KeyEncryptionKey
from cinderbank.bank.metadata.keyring import generate_kek
from tests.fakes import kube_server, s3_server
from tests.fakes.backups import BACKUP, back_up, sample
from tests.unit.stores.s3.test_tls import write_certificate

SECRET = "hunter2"
READABLE = {
    "UTF-8 with CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "UTF-8 with a mark": lambda text: text.encode("utf-8-sig"),
    "PowerShell": lambda text: f"\ufeff{text}".replace("\n", "\r\n").encode("utf-16-le"),
    "UTF-16 big-endian": lambda text: f"\ufeff{text}".encode("utf-16-be"),
}
HAVE_NUL = {
    "UTF-16 without a mark": lambda text: text.encode("utf-16-le"),
    "UTF-32": lambda text: text.encode("utf-32"),
    "appended by PowerShell": lambda text: text.encode() + "\r\n".encode("utf-16-le"),
}
UNREADABLE = HAVE_NUL | {"a code page": lambda text: f"{text}# Zoë\n".encode("cp1252")}


@pytest.fixture
def command(bank_file, capsys):
    def command(line):
        code, said = cli.main(line.split()), capsys.readouterr()
        assert SECRET not in said.out + said.err
        return code, said.out + said.err

    return command


@pytest.fixture
def check(command):
    """Saves `text` as the file `name` in each way. `line` must then print `expected`, or name the file's encoding."""

    def check(name, text, line, expected, unreadable=UNREADABLE, after_success=lambda: None):
        for form, encode in READABLE.items():
            Path(name).write_bytes(encode(text))
            code, said = command(line)
            assert code == 0 and expected in said, (form, said)
            after_success()
        for form, encode in unreadable.items():
            Path(name).write_bytes(encode(text))
            code, said = command(line)
            assert code != 0 and name in said and "its encoding is neither UTF-8" in said, (form, said)

    return check


@pytest.fixture
def signed_by_user(s3):
    back_up(s3.store, sample("tz"))

    def signed_by_user():
        assert "Credential=user/" in s3.requests[-1].headers["Authorization"]

    return signed_by_user


def test_a_bank_file(check, s3):
    back_up(s3.store, sample("tz"))
    check("bank.yaml", s3.bank_file, "bank list", BACKUP)
    check("bank.json", json.dumps(yaml.safe_load(s3.bank_file), indent="\t"), "bank list --bank bank.json", BACKUP)


def test_invalid_json_is_refused_with_its_line(command):
    Path("bank.json").write_text(f'{{\n"prefix": "{SECRET}\t"}}')
    code, said = command("bank list --bank bank.json")
    assert code == 64 and "bank.json is not JSON: line 2" in said


def test_a_file_with_an_s3_key(check, s3, bank_file, signed_by_user):
    bank_file.write_text(s3.bank_file + "accessKeyIDFile: id.txt\n")
    check("id.txt", "user\n", "bank list", BACKUP, after_success=signed_by_user)


def test_an_aws_profile(check, monkeypatch, signed_by_user):
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", "aws.ini")
    text = f"[default]\naws_access_key_id = user\naws_secret_access_key = {SECRET}\n"
    check("aws.ini", text, "bank list", BACKUP, after_success=signed_by_user)


def test_an_encryption_key(check, command, s3, bank_file):
    kek = generate_kek(Path("made.key"))
    back_up(s3.store, sample("tz"), keks=[kek])
    bank_file.write_text(s3.bank_file + "keyFiles: [a.key]\n")
    check("a.key", base64.b64encode(kek.secret).decode() + "\n", f"bank show {BACKUP}", BACKUP)


def test_a_raw_key_stays_bytes(command, s3, bank_file):
    secret = b"\xff\xfe\0\r\n" + bytes(range(100, 126)) + b"\n"
    back_up(s3.store, sample("tz"), keks=[KeyEncryptionKey(secret)])
    bank_file.write_text(s3.bank_file + "keyFiles: [a.key]\n")
    Path("a.key").write_bytes(secret)
    assert command(f"bank show {BACKUP}")[0] == 0


def test_the_ca_file_of_a_store(check, command, bank_file, tmp_path):
    certificate, key = write_certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    text = f"# Zoë's CA\n{certificate.read_text()}"
    with s3_server.serving(tls=context) as server:
        back_up(server.store, sample("tz"))
        bank_file.write_text(server.bank_file + "caFile: private.pem\n")
        check("private.pem", text, "bank list", BACKUP, HAVE_NUL)
        Path("private.pem").write_text(text, "cp1252")  # only the comment is not ASCII
        assert command("bank list")[0] == 0
        Path("private.pem").write_text("no certificate")
        assert "private.pem is not a PEM file" in command("bank list")[1]


def test_clouds_yaml(check, cloud):
    clouds = cloud.clouds_yaml()
    clouds["clouds"]["here"]["auth"]["password"] = password = f"{SECRET}§ä"

    def logged_in():
        assert (
            cloud.asked("POST", "/auth/tokens")[-1].json["auth"]["identity"]["password"]["user"]["password"] == password
        )

    text = yaml.safe_dump(clouds, allow_unicode=True)
    check("clouds.yaml", text, "backup v0 --dry-run --bank bank.yaml", "v0", after_success=logged_in)


def test_a_kubeconfig(check):
    with kube_server.serving(kube_server.WatchedKube()) as config:
        check("kube.yaml", yaml.safe_dump(config), "get backups -n shop -o json --kubeconfig kube.yaml", '"items"')


@pytest.mark.parametrize("name", ["ceph.conf", "ceph.keyring"])
def test_unreadable_ceph_files(command, cloud, name):
    """tests/unit/ceph/test_credentials.py has the readable ones, with which a command would need a cluster."""
    texts = {"ceph.conf": "[global]\n", "ceph.keyring": f"[client.backup]\nkey = {SECRET * 6}\n"}
    for each, text in texts.items():
        Path(each).write_text(text)
    for form, encode in UNREADABLE.items():
        Path(name).write_bytes(encode(texts[name]))
        code, said = command("backup v0 --bank bank.yaml --ceph-conf ceph.conf --ceph-keyring ceph.keyring")
        assert code == 64 and f"{name}: its encoding" in said, (form, said)


@pytest.mark.parametrize("form", READABLE)
def test_a_vmdk_descriptor(command, s3, form):
    extents = "".join(f'RW 2 FLAT "wéb-{part}.img" 0\n' for part in "ab")
    Path("web.vmdk").write_bytes(READABLE[form](f'# Disk DescriptorFile\ncreateType="custom"\n{extents}'))
    Path("wéb-a.img").write_bytes(bytes(1024))
    code, said = command("bank import web.vmdk --name web --dry-run")
    assert code != 0 and "looks like a vmdk" in said.lower(), said
    assert "only a part of a disk, according to 'web.vmdk'" in command("bank import wéb-a.img --name web --dry-run")[1]
