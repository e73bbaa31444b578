"""Compares signed headers, endpoints and regions with those of botocore. Requests only go to a server on loopback."""

import os
import re
from contextlib import closing, suppress
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import botocore.session
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError
from botocore.loaders import create_loader

from cinderbank.bank.store.versions import LockMode, LockRetention, Version
from cinderbank.cli.bank_config.file import BankFile
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.stores.s3.retries import Retries
from cinderbank.stores.s3.signed_http import S3Location
from cinderbank.stores.s3.store import S3Store
from cinderbank.stores.s3.user_credentials import find_keys, user_web_identity
from cinderbank.stores.s3.web_identity import WebIdentity
from tests.fakes.s3_server import BUCKET, CREDENTIALS, Answer, error, serving
from tests.fakes.signatures import NEVER_SIGNED, fault_of, signed_headers, signed_region
from tests.fakes.sts import ROLE, Sts

LOADER = create_loader()
END = datetime(2030, 1, 1, tzinfo=UTC)
LOCK, KEY = LockRetention(LockMode.COMPLIANCE, END), "a b/é+~"
VERSION, OBJECT = Version(KEY, "v/1", END, size_bytes=1), {"Key": KEY}
OLD, PUT = {**OBJECT, "VersionId": "v/1"}, {**OBJECT, "Body": b"x", "ContentType": "application/octet-stream"}
LIST = {"Prefix": KEY, "EncodingType": "url"}
OPERATIONS = [
    ("get_object", OBJECT, lambda store: store.get(KEY, 1)),
    ("get_object", OLD, lambda store: store.get_version(VERSION, 1)),
    ("get_object", {**OLD, "Range": "bytes=0-0"}, lambda store: store.peek_version(VERSION, 1)),
    ("head_object", OBJECT, lambda store: store.head(KEY)),
    ("put_object", {**PUT, "IfNoneMatch": "*"}, lambda store: store.put(KEY, b"x", True)),
    (
        "put_object",
        {**PUT, "ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": END, "ChecksumAlgorithm": "CRC32"},
        lambda store: store.put_locked(KEY, b"x", LOCK),
    ),
    ("delete_objects", {"Delete": {"Objects": [OBJECT]}}, lambda store: store.delete_many([KEY])),
    ("delete_object", {**OBJECT, "VersionId": "null"}, lambda store: store.may_delete_versions(KEY)),
    ("list_objects_v2", LIST, lambda store: list(store.list_keys(KEY))),
    ("list_object_versions", LIST, lambda store: list(store.list_versions(KEY))),
    ("get_object_retention", OLD, lambda store: store.retention(KEY, "v/1")),
    (
        "put_object_retention",
        {**OLD, "Retention": {"Mode": "COMPLIANCE", "RetainUntilDate": END}, "BypassGovernanceRetention": True},
        lambda store: store.retain(VERSION, LOCK, bypasses=True),
    ),
    ("get_bucket_versioning", {}, lambda store: store.is_unversioned()),
    ("get_object_lock_configuration", {}, lambda store: store.bucket_lock()),
]


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith(("AWS_", "MINIO_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    (tmp_path / ".aws").mkdir()
    return tmp_path / ".aws"


def new_session():
    """It reads the environment anew, but shares botocore's descriptions of the services, which take long to load."""
    session = botocore.session.Session()
    session.register_component("data_loader", LOADER)
    return session


def client(service, session=None, **options):
    """With keys of its own, so that botocore does not search for any."""
    config = Config(request_checksum_calculation="when_required", response_checksum_validation="when_required")
    keys = {"aws_access_key_id": CREDENTIALS.access_key, "aws_secret_access_key": CREDENTIALS.secret_key}
    return (session or new_session()).create_client(service, config=config, **keys, **options)


def test_every_s3_operation_is_signed_and_addressed_as_by_botocore():
    unlocked = error(404, "NoSuchObjectLockConfiguration")
    with serving() as server, closing(client("s3", region_name="eu-west-1", endpoint_url=server.url)) as sdk:
        server.rules.append(lambda it: unlocked if it.method == "GET" else Answer(200, headers={"ETag": "1"}))
        for name, arguments, ours in OPERATIONS:
            server.requests.clear()
            with suppress(ClientError):
                getattr(sdk, name)(Bucket=BUCKET, **arguments)
            location = S3Location(server.url, BUCKET, region="eu-west-1")
            with closing(S3Store(location, CREDENTIALS, Retries(tries=1))) as store, suppress(CinderbankError):
                ours(store)
            expected, sent = server.requests[0], server.requests[-1]
            assert sent is not expected
            places = [(it.method, it.path.rstrip("/"), it.query, it.headers["Host"]) for it in (expected, sent)]
            assert places[0] == places[1]
            assert signed_region(sent.headers["Authorization"]) == signed_region(expected.headers["Authorization"])
            signed = signed_headers(sent.headers["Authorization"])
            assert signed == {each.lower() for each in sent.headers} - NEVER_SIGNED
            # For a document we send MD5, which every store knows, and botocore sends CRC32.
            missing = (
                signed_headers(expected.headers["Authorization"]) - signed - {"x-amz-sdk-checksum-algorithm", "range"}
            )
            assert missing == ({"x-amz-checksum-crc32"} if "content-md5" in signed else set()), name


def test_the_fake_store_accepts_botocore_and_refuses_what_is_not_signed():
    with serving() as server, closing(client("s3", region_name="one", endpoint_url=server.url)) as sdk:
        sdk.put_object(Bucket=BUCKET, **PUT)
    [sent] = server.requests

    def code(body=b"x", secret=CREDENTIALS.secret_key):
        return fault_of("PUT", sent.path, sent.headers, body, lambda _: [secret])[1]

    assert server.store.objects == {KEY: b"x"}
    assert (code(secret="another"), code(body=b"y")) == ("SignatureDoesNotMatch", "XAmzContentSHA256Mismatch")
    for name in ("Content-MD5", "x-amz-storage-class", "If-None-Match"):
        sent.headers[name] = "1"
        assert code() == "AccessDenied"
        del sent.headers[name]


def test_a_role_is_assumed_as_by_botocore(home):
    (home / "token").write_text("a.b+c")
    with serving() as server, closing(client("sts", region_name="one", endpoint_url=server.url)) as sdk:
        server.rules.append(sts := Sts())
        sdk.assume_role_with_web_identity(
            RoleArn=ROLE, RoleSessionName="cinderbank", WebIdentityToken="a.b+c", DurationSeconds=3600
        )
        with closing(S3Store(server.location(), WebIdentity(ROLE, str(home / "token"), server.url))) as store:
            assert store.put("k", b"x")
    assert sts.forms[0] == sts.forms[1]
    assert len({(it.method, it.path, it.headers["Authorization"]) for it in server.requests[:2]}) == 1


@pytest.mark.parametrize("region", ["ap-east-1", "us-gov-west-1", "cn-north-1", "eusc-de-east-1"])
def test_the_hosts_of_a_region(region, monkeypatch):
    monkeypatch.setenv("AWS_DEFAULT_REGION", region)
    session = new_session()
    s3, sts = (client(service, session).meta.endpoint_url for service in ("s3", "sts"))
    file = BankFile.read("s3://bucket")
    for location in (S3Location(s3, BUCKET), S3Location(file.endpoint, BUCKET, region=file.region)):
        assert (location.first_region, location.address(region).netloc) == (region, f"bucket.{urlsplit(s3).netloc}")
        assert user_web_identity(ROLE, Path("token"), "", location.endpoint_url, location.region).sts_endpoint == sts


@pytest.mark.parametrize("host", ["s3.eu-west-1.example.com", "minio-1.eu-west-1.elb.amazonaws.com"])
def test_no_sts_is_guessed_for_another_store(host, home):
    (home / "config").write_text("[default]\nendpoint_url = https://other.example\n")
    with pytest.raises(InvalidSpec, match="no STS is configured"):
        user_web_identity(ROLE, Path("token"), "", f"https://{host}")


OWN, GENERAL = "[profile own]\nregion = us-west-2\n", "endpoint_url = https://general.example\n"
SERVICES = "services = x\n[services x]\ns3 =\n  endpoint_url = https://s3.example\nsts =\n  endpoint_url = https://sts.example\n"


@pytest.mark.parametrize(
    ("config", "credentials", "variables"),
    [
        (OWN + GENERAL, "", {}),
        (OWN + GENERAL + SERVICES, "", {}),
        (OWN + GENERAL, "[own]\nendpoint_url = https://keys.example\n", {}),
        (OWN + SERVICES, "", {"AWS_ENDPOINT_URL": "https://all.example"}),
        (OWN + SERVICES, "", {"AWS_PROFILE": None, "AWS_DEFAULT_PROFILE": "own"}),
        (OWN.replace("own", '"own"') + SERVICES, "", {}),
        (OWN + "use_fips_endpoint = true\n", "", {}),
    ],
)
def test_a_profile_resolves_as_in_botocore(home, monkeypatch, config, credentials, variables):
    (home / "config").write_text(config)
    (home / "credentials").write_text(credentials)
    for name, value in {"AWS_PROFILE": "own", **variables}.items():
        if value:
            monkeypatch.setenv(name, value)
    file, session = BankFile.read("s3://bucket"), new_session()
    s3, sts = (client(service, session).meta for service in ("s3", "sts"))
    assert (file.endpoint, file.region) == (s3.endpoint_url, s3.region_name)
    assert user_web_identity(ROLE, Path("token"), "", file.endpoint).sts_endpoint == sts.endpoint_url


@pytest.mark.parametrize(
    ("config", "cause"),
    [
        ("[profile other]\n" + GENERAL, "AWS_PROFILE is 'own'"),
        (OWN + "services = typo\n", "'typo'"),
        (OWN + SERVICES.replace("\n  ", "\n", 1), "indented below"),
        (OWN + "  " + GENERAL, "region.endpoint_url"),
        (OWN + GENERAL.replace("_", "-"), "endpoint-url"),
        (OWN + GENERAL.replace("endpoint", "endpont"), "endpont_url"),
        (OWN + GENERAL.replace("_url", "_uri"), "endpoint_uri"),
        (OWN + GENERAL.replace("= ", "=\n  "), "on a line of its own"),
        (OWN + SERVICES.replace("services =", "service ="), "has service,"),
        (OWN + SERVICES.replace("endpoint_url =", "endpoint_url:"), "without `=`"),
        (OWN + GENERAL + "ignore_configured_endpoint_urls = true\n", "ignore_configured_endpoint_urls"),
    ],
)
def test_aws_never_takes_the_place_of_a_store_that_was_meant(home, monkeypatch, config, cause):
    (home / "config").write_text(config)
    monkeypatch.setenv("AWS_PROFILE", "own")
    with pytest.raises(InvalidSpec, match=re.escape(cause)):
        BankFile.read("s3://bucket")
    assert BankFile.read("s3://bucket?endpoint=https://named.example").endpoint == "https://named.example"


def test_a_search_for_keys_runs_no_program_and_opens_no_socket(home, monkeypatch):
    (home / "config").write_text(f"[default]\ncredential_process = touch {home}/ran\ndefaults_mode = auto\n")
    monkeypatch.delenv("AWS_EC2_METADATA_DISABLED")
    monkeypatch.setattr("socket.socket", lambda *args, **options: pytest.fail("a socket was opened"))
    assert find_keys() is None
    with pytest.raises(InvalidSpec, match="has credential_process"):
        BankFile.read("s3://bucket").store()
    assert not (home / "ran").exists()


@pytest.mark.parametrize(
    ("fields", "keys", "cause"),
    [
        ("&accessKeyIDFile=~/.aws/credentials", " \n", "accessKeyIDFile: ~/.aws/credentials is empty"),
        ("&accessKeyIDFile=~/.aws/credentials", "user", "neither secretAccessKeyFile"),
        ("", "", "credentials is empty"),
        ("", "[default]\naws_access_key_id=a\naws_secret_acces_key=hunter2", "no aws_secret_access_key, but has aws_"),
        ("", "[default]\naws_access_key_id=\nhunter2=", "an empty aws_access_key_id"),
        (
            "",
            "[minio]\naws_access_key_id=a\naws_secret_access_key=hunter2",
            "only 'minio'; select one with AWS_PROFILE",
        ),
    ],
)
def test_keys_that_are_present_but_unusable_are_named(home, fields, keys, cause):
    (home / "credentials").write_text(keys)
    with pytest.raises(InvalidSpec, match=re.escape(cause)) as caught:
        BankFile.read(f"s3://bucket?endpoint=https://s3.example{fields}").store()
    assert "hunter2" not in caught.value.message
