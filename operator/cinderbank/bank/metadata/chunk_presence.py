"""Finds out whether stored chunks exist and can be read, without reading their content.

A listing shows existence and size. Outside `INSTANT_CLASSES` the header is read, because the storage class proves
nothing: MinIO and Ceph let administrators choose the names, and an archived object can be read while it is restored. To
check the data key, one header of each attempt is read: an attempt encrypts with one key.
"""

from array import array
from bisect import bisect_left
from collections.abc import Iterable
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from itertools import groupby, islice

from cinderbank.bank import layout
from cinderbank.bank.format.chunk import ENCRYPTION_NONE, HEADER_BYTES, EnvelopeKeys, Header
from cinderbank.bank.format.index import GROUP_CHUNKS
from cinderbank.bank.layout import AttemptRef, SessionRef
from cinderbank.bank.metadata import state
from cinderbank.bank.store import redundancy
from cinderbank.bank.store.interface import (
    RETRIEVAL_FEE_CLASSES,
    ListingRow,
    ObjectStore,
    PeekResult,
    map_parallel,
    peek,
    run_parallel,
)
from cinderbank.errors import CinderbankError, DataCorrupt

INSTANT_CLASSES = frozenset(
    {"", "STANDARD", "STANDARD_IA", "ONEZONE_IA", "REDUCED_REDUNDANCY", "GLACIER_IR", "EXPRESS_ONEZONE"}
)
"""Storage classes that S3 defines as immediately readable. INTELLIGENT_TIERING is not one: it has archive tiers."""
MAX_OPEN_LISTINGS = 32
"""Limits memory: each open listing holds a page as the store returns it."""
PAGE_ROWS = 1000
_MAX_SIZE_BYTES = (1 << 32) - 1
"""Far more than any chunk has."""
PARALLEL_PEEKS = 8


@dataclass(frozen=True, slots=True)
class ChunkAccess:
    """Whether a chunk can be read. `refusal` is the error that prevents it, if any."""

    refusal: CinderbankError | None = None
    expires: bool = False
    """True when it can be read only until the store drops the copy that was restored from an archive."""


class ChunkListing:
    """Looks up stored chunks in cached listings. Not thread-safe. Holds a page per attempt, at 10 bytes a row. Query a
    volume's groups in ascending order: going back takes a new listing, unless the attempt fits into one page.
    With `reads_all_headers`, `access` trusts no listing, which may still show a chunk that has expired or is lost."""

    def __init__(self, store: ObjectStore, *, reads_all_headers: bool = False) -> None:
        self._store = store
        self._reads_all_headers = reads_all_headers
        self._pages: dict[AttemptRef, _ChunkPage] = {}
        self._prefetched: set[SessionRef] = set()
        self._has_key: set[AttemptRef] = set()
        self._first_headers: dict[AttemptRef, Header] = {}
        self._group_start = 0
        self._peeked: dict[tuple[AttemptRef, int], PeekResult | CinderbankError | None] = {}
        """The chunk headers of the current group, and those that were read ahead."""

    def prefetch(self, sessions: Iterable[SessionRef], keys: EnvelopeKeys | None = None) -> None:
        """Cache the `list_start` of each new session, in parallel. Pass the `keys` with which `access` will be called.
        Outages of the store propagate."""
        new = [session for session in dict.fromkeys(sessions) if session not in self._prefetched]
        read_start = partial(list_start, self._store, reads_header=keys is not None and not self._reads_all_headers)
        for start in map_parallel(read_start, new, MAX_OPEN_LISTINGS):
            self.add_start(start)

    def add_start(self, start: SessionStart) -> None:
        for ref, page in start.pages.items():
            self._pages.setdefault(ref, page)
        self._first_headers |= start.headers
        self._prefetched.add(start.session)

    def size_of(self, ref: AttemptRef, index: int) -> int | None:
        """Return the size of the stored object in bytes; None when it does not exist."""
        page, at = self._find_row(ref, index)
        return None if at is None else page.sizes_bytes[at]

    def has_retrieval_fee(self, ref: AttemptRef, number: int) -> bool:
        page, at = self._find_row(ref, number)
        return at is not None and bool(page.has_retrieval_fee[at])

    def access(self, ref: AttemptRef, index: int, keys: EnvelopeKeys | None) -> ChunkAccess:
        """Return whether the store serves this object and `keys` has its data key. Outages of the store propagate."""
        page, at = self._find_row(ref, index)
        if at is not None and self._is_trusted(page, at) and (keys is None or self._is_key_known(ref, keys)):
            return ChunkAccess()
        name = layout.chunk(*ref, index)
        found = None if at is None else self._read_header(ref, page, at)
        if not isinstance(found, PeekResult):
            return ChunkAccess(found or DataCorrupt(f"{name} is missing"))
        try:
            header = Header.parse(found.first_bytes, name)
            if keys is not None and header.encryption != ENCRYPTION_NONE:
                keys.data_key(header.data_key_id)
                self._has_key.add(ref)
        except redundancy.DAMAGE_ERRORS as error:
            return ChunkAccess(error)
        return ChunkAccess(expires=found.expires)

    def may_reuse_object(self, ref: AttemptRef, number: int, stored_bytes: int, keys: EnvelopeKeys | None) -> bool:
        """Return True when a new backup may reuse this object: it has this size, and stays readable."""
        return self.size_of(ref, number) == stored_bytes and self.access(ref, number, keys) == ChunkAccess()

    def _is_key_known(self, ref: AttemptRef, keys: EnvelopeKeys) -> bool:
        """Return True if a header of this attempt has named a data key that `keys` has. Reads no header."""
        if (header := self._first_headers.pop(ref, None)) is not None:
            with suppress(*redundancy.DAMAGE_ERRORS):  # `access` then reads the header of the object itself
                keys.data_key(header.data_key_id)
                self._has_key.add(ref)
        return ref in self._has_key

    def _is_trusted(self, page: _ChunkPage, at: int) -> bool:
        """Return True if the listing alone shows that the store serves the object in row `at`."""
        return bool(page.is_instant[at]) and not self._reads_all_headers

    def _find_row(self, ref: AttemptRef, number: int) -> tuple[_ChunkPage, int | None]:
        """Return the page that holds the whole group of chunk `number`, and the chunk's row; None if it is absent."""
        start = number - number % GROUP_CHUNKS
        if start != self._group_start:
            ahead = self._peeked.items() if start > self._group_start else ()
            self._peeked = {place: found for place, found in ahead if place[1] >= start}
            self._group_start = start
        if ref not in self._pages:
            # Always list from the beginning: most attempts have one page, which then serves all lookups.
            self._pages[ref] = _ChunkPage(0).load_page(self._store, ref, 0)
        page = self._pages[ref]
        if not page.has_group(start):
            page = self._pages[ref] = page.load_page(self._store, ref, start)
        at = bisect_left(page.numbers, number)
        return page, at if at < len(page.numbers) and page.numbers[at] == number else None

    def _read_header(self, ref: AttemptRef, page: _ChunkPage, at: int) -> PeekResult | CinderbankError | None:
        """Return the header of the object in row `at`, or its error. Reads ahead for objects that may be archived."""
        place = ref, page.numbers[at]
        if place not in self._peeked and self._is_trusted(page, at):
            self._peeked[place] = self._peek(ref, page, at)
        elif place not in self._peeked:
            near = range(at, min(at + PARALLEL_PEEKS, len(page.numbers)))
            doubted = [row for row in near if not self._is_trusted(page, row)]
            rows = [row for row in doubted if (ref, page.numbers[row]) not in self._peeked]
            with closing(run_parallel((partial(self._peek, ref, page, row) for row in rows), PARALLEL_PEEKS)) as reads:
                for row, read in zip(rows, reads, strict=True):
                    self._peeked[ref, page.numbers[row]] = read.result()
        return self._peeked[place]

    def _peek(self, ref: AttemptRef, page: _ChunkPage, at: int) -> PeekResult | CinderbankError | None:
        try:
            return peek(
                self._store, ListingRow(layout.chunk(*ref, page.numbers[at]), page.sizes_bytes[at]), HEADER_BYTES
            )
        except redundancy.DAMAGE_ERRORS as error:
            return error


@dataclass(frozen=True, slots=True)
class SessionStart:
    """The first listing page of a session, by attempt."""

    session: SessionRef
    pages: dict[AttemptRef, _ChunkPage]
    headers: dict[AttemptRef, Header]
    """The header of each attempt's first object, if it was read and is encrypted."""


def list_start(store: ObjectStore, session: SessionRef, *, reads_header: bool) -> SessionStart:
    """Send the first requests for a session, in any thread. `reads_header` prepares `ChunkListing.access` for an
    encrypted backup. Outages of the store propagate."""
    rows = list(islice(state.session_chunks(store, session), PAGE_ROWS))
    start = SessionStart(session, {}, {})
    for attempt, of_attempt in groupby(rows, key=lambda row: row[0]):
        ref = AttemptRef(*session, attempt)
        numbered = [row[1:] for row in of_attempt]
        start.pages[ref] = _ChunkPage(0)
        start.pages[ref].extend(numbered, 0, has_more=len(rows) == PAGE_ROWS and attempt == rows[-1][0])
        if reads_header and (header := _read_encrypted_header(store, numbered[0][1])):
            start.headers[ref] = header
    return start


def _read_encrypted_header(store: ObjectStore, row: ListingRow) -> Header | None:
    if row.storage_class not in INSTANT_CLASSES:
        return None  # `access` reads the header of each such object anyway
    with suppress(*redundancy.DAMAGE_ERRORS):
        if found := peek(store, row, HEADER_BYTES):
            header = Header.parse(found.first_bytes, row.key)
            return None if header.encryption == ENCRYPTION_NONE else header
    return None


class _ChunkPage:
    """Every object of one attempt whose number is at least `start` and below `end`."""

    __slots__ = ("end", "has_retrieval_fee", "is_instant", "numbers", "sizes_bytes", "start")

    def __init__(self, start: int) -> None:
        self.start = start
        self.end: int | None = start
        """None if this is the attempt's last page."""
        self.numbers = array("I")
        self.sizes_bytes = array("I")
        self.is_instant = bytearray()
        self.has_retrieval_fee = bytearray()

    def has_group(self, start: int) -> bool:
        return self.start <= start and (self.end is None or start + GROUP_CHUNKS <= self.end)

    def load_page(self, store: ObjectStore, ref: AttemptRef, start: int) -> _ChunkPage:
        """Return the page that begins at chunk `start`. Rows that this page already has are not listed again."""
        page, first = _ChunkPage(start), start
        if self.end is not None and self.start <= start < self.end:
            at, first = bisect_left(self.numbers, start), self.end
            page.numbers, page.sizes_bytes = self.numbers[at:], self.sizes_bytes[at:]
            page.is_instant = self.is_instant[at:]
            page.has_retrieval_fee = self.has_retrieval_fee[at:]
        # Close the listing after one page: while it is open, it holds that page at about 300 bytes a row.
        rows = list(islice(state.listed_chunks(store, ref, first), PAGE_ROWS))
        page.extend(rows, first, has_more=len(rows) == PAGE_ROWS)
        return page

    def extend(self, rows: Iterable[tuple[int, ListingRow]], first: int, *, has_more: bool) -> None:
        """Add the rows of a listing that began at number `first`."""
        for number, row in rows:
            if number >= first:  # bisection needs the order, whatever the store returns
                first = number + 1
                self.numbers.append(number)
                self.sizes_bytes.append(min(max(row.size_bytes, 0), _MAX_SIZE_BYTES))
                self.is_instant.append(row.storage_class in INSTANT_CLASSES)
                self.has_retrieval_fee.append(row.storage_class in RETRIEVAL_FEE_CLASSES)
        self.end = first if has_more and first <= layout.MAX_CHUNK_INDEX else None
