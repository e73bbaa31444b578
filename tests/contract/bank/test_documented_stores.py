"""Compares the table in docs/reference/s3-stores.md with what the S3 servers really do.

CINDERBANK_WRITE_MEASUREMENTS=1 writes the rows of the servers that run, with the date. Read them before you commit
them. Without it, the rows are compared with new measurements, except for the times.
"""

import os
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import urllib3
from minio import Minio

from cinderbank.bank.verify.store_check import probe
from cinderbank.stores.s3.store import S3Store
from tests.contract.bank.conftest import credentials_of, emptied, location_of
from tests.environment.s3 import CHOICES, SWIFT, Store
from tests.fakes.backups import SITE

PAGE = Path(__file__).parents[3] / "docs/reference/s3-stores.md"
pytestmark = pytest.mark.timeout(1200)

EMPTY_MD5 = "1B2M2Y8AsgTpgAmY7PhCfg=="
RACES, RACERS = 20, 16
FRESH, READERS = 200, 8


def yes(ok: bool) -> str:
    return "yes" if ok else "**no**"


def race(store: S3Store) -> str:
    """Of 20 keys that 16 create at once, how many had exactly one winner."""

    def one(number: int) -> bool:
        key = f"race/{number}"
        bodies = [f"{racer}".encode() for racer in range(RACERS)]
        with ThreadPoolExecutor(RACERS) as pool:
            won = list(pool.map(lambda body: store.put(key, body, if_absent=True), bodies))
        return [body for body, first in zip(bodies, won, strict=True) if first] == [store.get(key, 100)]

    with ThreadPoolExecutor(4) as races:  # on SeaweedFS one race takes up to 15 s, nearly all of it waiting
        return f"{sum(races.map(one, range(RACES)))} of {RACES}"


def fresh(store: S3Store) -> str:
    """Objects written by 8 at once, each read, listed, overwritten, deleted: how many were stale."""

    def one(number: int) -> bool:
        key = f"fresh/{number}"
        store.put(key, b"one")
        good = store.get(key, 10) == b"one"
        good = good and [row.key for row in store.list_keys(key)][:1] == [key]
        store.put(key, b"two")
        good = good and store.get(key, 10) == b"two"
        store.delete_many([key])
        return good and store.get(key, 10) is None and store.head(key) is None

    with ThreadPoolExecutor(READERS) as pool:
        return f"{list(pool.map(one, range(FRESH))).count(False)} of {FRESH}"


def wrong_sum(server: Store, header: str, value: str) -> str:
    """The status of a PUT whose checksum is of other bytes."""
    address = urlsplit(server.endpoint)
    keys = server.keys
    client = Minio(address.netloc, keys.access_key, keys.secret_key, secure=False, region=server.region)
    url = client.presigned_put_object(server.bucket, f"wrong/{header.lower()}", timedelta(minutes=5))
    answer = urllib3.request("PUT", url, body=b"these bytes", headers={header: value}, retries=False)
    return f"{answer.status}" + (" (ignored)" if answer.status == 200 else "")


def missing_bucket(server: Store) -> str:
    """What a PUT into a missing bucket does."""
    address, name = urlsplit(server.endpoint), f"none-{uuid.uuid4().hex[:12]}"
    keys = server.keys
    client = Minio(address.netloc, keys.access_key, keys.secret_key, secure=False, region=server.region)
    url = client.presigned_put_object(name, "x", timedelta(minutes=5))
    status = urllib3.request("PUT", url, body=b"x", retries=False).status
    if status != 200:
        return f"{status}"
    client.remove_object(name, "x")
    client.remove_bucket(name)
    return "**creates the bucket**"


def rows_of(server: Store, store: S3Store) -> dict[str, str]:
    """Every row but the day."""
    able = probe(store, SITE)
    return {
        "read after write": yes(able.read_after_write),
        "list after write": yes(able.list_after_write),
        "gone after delete": yes(able.delete_visible),
        "`If-None-Match: *` honored": yes(able.conditional_put),
        f"one winner, {RACERS} creators at once": race(store),
        f"stale responses, {READERS} writers": fresh(store),
        "PUT into a missing bucket": missing_bucket(server),
        "PUT with a wrong `Content-MD5`": wrong_sum(server, "Content-MD5", EMPTY_MD5),
    }


def _measured(text: str) -> str:
    """The first table of the page."""
    return text[text.index("| check |") :].partition("\n\n")[0]


def table() -> dict[str, dict[str, str]]:
    """server -> row -> what the page says."""
    rows = [
        [cell.strip() for cell in line.strip().strip("|").split("|")]
        for line in _measured(PAGE.read_text()).splitlines()
        if not line.startswith("|---")
    ]
    head, *body = rows
    return {server: {row[0]: row[number + 1] for row in body} for number, server in enumerate(head[1:])}


def write(server: str, found: dict[str, str]) -> None:
    known = table()
    known[server] = {**known.get(server, {}), **found}
    names = list(dict.fromkeys(name for rows in known.values() for name in rows))
    lines = ["| check | " + " | ".join(known) + " |", "|---" * (len(known) + 1) + "|"]
    lines += [f"| {name} | " + " | ".join(rows.get(name, "") for rows in known.values()) + " |" for name in names]
    text = PAGE.read_text()
    PAGE.write_text(text.replace(_measured(text), "\n".join(lines)))


@pytest.mark.nightly
def test_the_table_is_true(s3_server: Store) -> None:
    with emptied(location_of(s3_server), credentials_of(s3_server)) as store:
        found = rows_of(s3_server, store)
    if os.environ.get("CINDERBANK_WRITE_MEASUREMENTS") == "1":
        write(s3_server.server, {**found, "measured": f"{datetime.now(UTC):%Y-%m-%d}"})
    told = table()[s3_server.server]
    assert {name: told[name] for name in found} == found


def test_the_table_names_every_server_of_the_suite() -> None:
    assert set(table()) == {*CHOICES, SWIFT}
