"""`init --ca-file` with an object store that has a private CA."""

import ssl
from base64 import b64decode

import pytest

from cinderbank import cli
from tests.fakes.s3_server import BUCKET, serving
from tests.unit.cli.bank_config.test_file import no_variables  # noqa: F401
from tests.unit.cli.bank_config.test_temporary_credentials import BANK, SECRET, in_profile, kube  # noqa: F401
from tests.unit.stores.s3.test_tls import write_certificate

pytestmark = pytest.mark.usefixtures("no_variables", "cloud")


def test_init_trusts_the_ca_and_stores_it_for_the_operator(kube, tmp_path, capsys):  # noqa: F811
    ca_file, key_file = write_certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(ca_file, key_file)
    in_profile("admin")
    with serving(tls=context) as server:
        command = ["init", "--site", "a", "--endpoint", server.url, "--bucket", BUCKET]
        cli.main(command)
        assert "certificate is not trusted" in capsys.readouterr().err
        assert not server.requests
        kube.objects.pop(BANK, None)  # the fake cannot replace it
        cli.main([*command, "--ca-file", str(ca_file)])
        assert "not trusted" not in capsys.readouterr().err
        assert server.requests
    reference = kube.objects[BANK]["spec"]["s3"]["caSecretRef"]
    assert reference["name"] == "main-s3"
    assert b64decode(kube.objects[SECRET]["data"][reference.get("key", "ca.crt")]) == ca_file.read_bytes()
