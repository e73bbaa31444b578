"""Tests whether an object store can hold a bank, and detects another operator that writes as the same site.

Two operators that share a site name by mistake lose no data (docs/concurrency.md). But the site's statistics and
selectors cover both, and each may delete only what it can prove to be its own. So this is only reported.

Each operator writes its own marker at every check, always with the same bytes. An old marker proves nothing: a rebuilt
cluster follows its predecessor under the same name, as intended. A second operator is proven when its marker is newer
than our own last one, by the store's clock.
"""

import os
import uuid
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from http import HTTPStatus
from itertools import islice

from cinderbank.bank import layout
from cinderbank.bank.bank import StoredBank
from cinderbank.bank.format.chunk import DEFAULT_CHUNK_BYTES, HEADER_BYTES, max_object_bytes
from cinderbank.bank.format.records import to_json
from cinderbank.bank.object_lock.locks import require_locking
from cinderbank.bank.store.consistency import SETTLING_TIME, confirm_row
from cinderbank.bank.store.interface import MAX_CONTROL_BYTES, ObjectStore, delete_on_exit, delete_or_raise, touch
from cinderbank.errors import Forbidden, StoreFull, Unavailable, Unsupported
from cinderbank.facts import StoreCapabilities
from cinderbank.text.time_format import format_time

WRITER_NAME = "cinderbank-writer"
MAX_WRITERS = 1000
"""The maximum number of markers to list: one page. Old markers are deleted, so there are never as many."""
WRITER_TIMEOUT = timedelta(hours=24)
"""An operator without a marker for this time has stopped."""
MARKER_RETENTION = timedelta(days=30)
REWRITE_AFTER, REPLY_AFTER = timedelta(hours=12), timedelta(hours=1)
MAX_MARKER_INTERVAL = timedelta(hours=6)
"""Between calls of `register_writer`. Plus `REWRITE_AFTER` it is below `WRITER_TIMEOUT`, so we never seem stopped."""


@dataclass(frozen=True, slots=True)
class OtherWriters:
    """Other operators that write as our site: ids of clusters, or of BackupBanks (see `kube.context`)."""

    beside_us: tuple[str, ...] = ()
    """Operators that wrote their marker after our last one: two are running."""
    lately: tuple[str, ...] = ()
    """Operators that wrote theirs within a day: a successor of ours, a predecessor, or one running in parallel."""
    known: tuple[str, ...] | None = field(default=None, compare=False)
    """All operators whose markers are still kept; None if the markers were not read."""


def list_writers(store: ObjectStore, site: str) -> dict[str, datetime]:
    """Return when each operator has last written its marker as this site, by the store's clock."""
    found: dict[str, datetime] = {}
    for row in islice(store.list_keys(layout.folder(site, "writers")), MAX_WRITERS):
        writer = row.key.removeprefix(layout.folder(site, "writers"))
        if not layout.is_uuid(writer):
            continue
        # A stale listing would make another cluster seem to have stopped, and its backups could then be deleted.
        marker = confirm_row(store, row) if store.has_stale_listings() else row
        if marker is not None and marker.last_modified is not None:
            found[writer] = marker.last_modified
    return found


def describe_active_writer(others: Mapping[str, datetime], site: str, now: datetime) -> str:
    """Return a message clause that names the latest of these writers; empty if all of them have stopped."""
    last = max(others, key=others.__getitem__, default=None)
    if last is None or now - others[last] >= WRITER_TIMEOUT:
        return ""
    return f"another cluster ({last}) has written as site {site} within a day, last at {format_time(others[last])}"


def register_writer(store: ObjectStore, site: str, writer: str, spares_at: datetime | None = None) -> OtherWriters:
    """Write our marker, and return the other operators. Sends three or four requests. Idempotent. A versioned bucket
    keeps every write: pass the current time as `spares_at` to write only twice a day, or hourly in reply to another
    operator. Raises Unavailable if the store reports no write times, and what the store raises."""
    ours = layout.writer(site, writer)
    found = list_writers(store, site)
    before = found.pop(writer, None)
    is_reply = before is not None and any(at > before for at in found.values())
    if before and spares_at and abs(spares_at - before) < (REPLY_AFTER if is_reply else REWRITE_AFTER):
        now = spares_at
    else:
        now = touch(store, ours, to_json({}, WRITER_NAME))
    delete_or_raise(store, [layout.writer(site, w) for w, at in found.items() if now - at > MARKER_RETENTION])
    return OtherWriters(
        beside_us=tuple(sorted(w for w, at in found.items() if before is not None and at > before)),
        lately=tuple(sorted(w for w, at in found.items() if now - at < WRITER_TIMEOUT)),
        known=tuple(sorted(w for w, at in found.items() if now - at <= MARKER_RETENTION)),
    )


RACING_PUTS = 8
RACED_KEYS = 3
"""Eight concurrent PUTs for each of three keys: enough to detect a store that checks first and writes later."""


@dataclass(frozen=True, slots=True)
class BankHealth:
    """The result of the self-test. `problems` are for the user; only `is_unfit` decides about writing."""

    capabilities: StoreCapabilities | None
    """None if the store has never been tested by writing."""
    problems: tuple[str, ...] = ()
    expects_stale_listings: bool = False

    @property
    def is_unfit(self) -> bool:
        """True if the store was tested, and cannot safely hold a bank."""
        tested = self.capabilities
        return tested is not None and not tested.is_sufficient(expects_stale_listings=self.expects_stale_listings)


def validate(bank: StoredBank, chunk_bytes: int = DEFAULT_CHUNK_BYTES) -> BankHealth:
    """Test credentials, bucket, format and a backup's requests: some 40 small ones, and one full chunk written and
    read. Leaves no object behind. Faults of the store are in `problems`. Raises what `validate_reads` raises, Forbidden
    (BankNotWritable), StoreFull, and Unsupported (BankObjectTooLarge, BankCannotLock)."""
    _probe_listing(bank)
    bank.store.get(layout.BANK, MAX_CONTROL_BYTES)
    # All reads have succeeded: a refusal from here on concerns a PUT or a DELETE.
    with explain_denied_writes(bank):
        bank.open()
        found = None if bank.read_only else probe(bank.store, bank.site)
        if found is not None and found.is_sufficient(expects_stale_listings=bank.store.has_stale_listings()):
            _probe_full_chunk(bank.store, bank.site, max_object_bytes(chunk_bytes))
            if bank.lock is not None:
                require_locking(bank.store, bank.site, bank.lock, bank.now(), tries=True)
        return _open_and_assess(bank, found)


def validate_reads(bank: StoredBank, proven: StoreCapabilities | None) -> BankHealth:
    """Test credentials, bucket and format with three reads; `proven` is the result of an earlier `validate`. Raises
    what `StoredBank.open` raises (which creates a bank where there is none)."""
    _probe_listing(bank)
    return _open_and_assess(bank, proven)


def _open_and_assess(bank: StoredBank, proven: StoreCapabilities | None) -> BankHealth:
    problems = () if proven is None else tuple(_describe_problems(bank.store, proven))
    bank.open()
    return BankHealth(proven, problems, bank.store.has_stale_listings())


def _probe_listing(bank: StoredBank) -> None:
    """Send one LIST. Call this first: unlike a GET, it always distinguishes a missing bucket from bad credentials."""
    next(iter(bank.store.list_keys(layout.BANK)), None)


def _probe_full_chunk(store: ObjectStore, site: str, size_bytes: int) -> None:
    """Write and read one object of the maximum size: a proxy in front of the store may refuse it."""
    key = layout.probe(site, str(uuid.uuid4()))
    head, rest = os.urandom(HEADER_BYTES), os.urandom(size_bytes - HEADER_BYTES)
    with delete_on_exit(store, key):
        store.put(key, (head, rest))
        if store.get(key, size_bytes) != head + rest:
            raise Unsupported(
                f"the store at {store.where()} returned data that differs from what was written, for a chunk of"
                f" {size_bytes} bytes; check the proxies in front of it",
                reason="BankNotConsistent",
            )


@contextmanager
def explain_denied_writes(bank: StoredBank) -> Iterator[None]:
    """Replace a Forbidden from a write by one that names the missing permissions. Use it after all reads have
    succeeded, because only then does a refusal mean that the S3 credentials are read-only."""
    try:
        yield
    except Forbidden as error:
        if bank.read_only or error.reason in ("BankNotWritable", "BankInUse"):  # these already name the cause
            raise
        raise Forbidden(
            f"these S3 credentials may read but not write: {error.message}. To back up they need s3:PutObject and"
            " s3:DeleteObject there; to restore only, set accessMode: ReadOnly (in a bank configuration file"
            " readOnly: true)",
            reason="BankNotWritable",
        ) from error


def require_consistent_store(bank: StoredBank) -> None:
    """Raise Unsupported (BankNotConsistent) if the store returns stale reads, or unexpectedly stale listings, which
    makes writing and deleting unsafe. A full store cannot be tested, and is accepted: it needs deletions."""
    try:
        found = _test_consistency(bank.store, bank.site)
    except StoreFull:
        return
    if not found.is_sufficient(expects_stale_listings=bank.store.has_stale_listings()):
        raise Unsupported(_describe_problems(bank.store, found)[0], reason="BankNotConsistent")


def _describe_problems(store: ObjectStore, found: StoreCapabilities) -> list[str]:
    faults = [
        message
        for passed, message in (
            (found.read_after_write, "an object just written cannot be read"),
            (found.list_after_write or store.has_stale_listings(), "an object just written is not listed"),
            (found.delete_visible, "an object just deleted still exists"),
        )
        if not passed
    ]
    problems = []
    if faults:
        problems.append(
            f"the store at {store.where()} is not consistent: {', '.join(faults)}; a bank needs one cluster with"
            " read-after-write consistency, not a cache or an asynchronous replica"
        )
    if not found.conditional_put:
        problems.append(
            f"the store at {store.where()} ignores or refuses If-None-Match: sessions of dead operators can be"
            " discarded, but not ended by garbage collection, and an attempt that was presumed dead can make its own"
            " backup unreadable (docs/how-it-works.md#known-cases-of-data-loss)"
        )
    is_swift = store.is_swift  # a healthy cluster passes every test
    if store.has_stale_listings():
        cause = "appears to be OpenStack Swift" if is_swift else "has listingConsistency: Eventual"
        problems.append(
            f"the store at {store.where()} {cause}, so its listings can be stale: garbage collection frees the space"
            f" of a deleted backup only after {SETTLING_TIME.days} days (docs/stores.md)"
        )
    elif is_swift:
        problems.append(
            f"the store at {store.where()} appears to be OpenStack Swift, but has listingConsistency: Strong. A"
            " deletion can damage newer backups whenever a listing is stale; remove that setting (docs/stores.md)"
        )
    return problems


def probe(store: ObjectStore, site: str) -> StoreCapabilities:
    """Test the store's consistency and create-only PUTs. Leaves no object behind unless the store loses the DELETE. A
    failed request raises the store's error; a wrong response is reported in the result."""
    consistency = _test_consistency(store, site)
    return replace(consistency, conditional_put=_has_create_only_puts(store, site))


def _test_consistency(store: ObjectStore, site: str) -> StoreCapabilities:
    """Test only what `is_sufficient` depends on. `conditional_put` of the result is always False."""
    key = layout.probe(site, str(uuid.uuid4()))
    body = key.encode()

    def is_listed() -> bool:
        return any(it.key == key for it in store.list_keys(key))

    with delete_on_exit(store, key):
        store.put(key, body)
        read = store.get(key, MAX_CONTROL_BYTES) == body
        listed = is_listed()
    deleted = store.get(key, MAX_CONTROL_BYTES) is None
    if deleted and not store.has_stale_listings():
        deleted = not is_listed()
    return StoreCapabilities(read, listed, deleted, conditional_put=False)


def _has_create_only_puts(store: ObjectStore, site: str) -> bool:
    keys = [layout.probe(site, str(uuid.uuid4())) for _ in range(1 + RACED_KEYS)]
    first, *raced = keys
    body = first.encode()
    with delete_on_exit(store, *keys):
        store.put(first, body)
        if store.put(first, body + b"2", if_absent=True) or store.get(first, MAX_CONTROL_BYTES) != body:
            return False
        return all(_is_create_atomic(store, key) for key in raced)


def _race(store: ObjectStore, key: str, body: bytes) -> bool | None:
    """Return whether this PUT has created the object, or None if it was throttled, and so has lost. Cloudflare R2
    allows one write to a key in each second."""
    try:
        return store.put(key, body, if_absent=True)
    except Unavailable as error:
        if error.status_code != HTTPStatus.TOO_MANY_REQUESTS:
            raise
        return None


def _is_create_atomic(store: ObjectStore, key: str) -> bool:
    """Create one key many times at once. Returns True when at most one request succeeded, and its content is stored."""
    bodies = [f"{number} {key}".encode() for number in range(RACING_PUTS)]
    with ThreadPoolExecutor(RACING_PUTS, thread_name_prefix="race") as pool:
        won = list(pool.map(partial(_race, store, key), bodies))
    if all(each is None for each in won):
        # Nothing is proven, and nothing is stored to compare with. This request raises if the store still throttles.
        won[0] = store.put(key, bodies[0], if_absent=True)
    winners = [body for body, first in zip(bodies, won, strict=True) if first]
    # None may succeed: when the response to the first one was lost, its retry finds that the object exists.
    return len(winners) <= 1 and store.get(key, MAX_CONTROL_BYTES) in (winners or bodies)
