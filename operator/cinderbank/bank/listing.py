"""Finds out whether stored chunks exist and can be read, without reading their content.

| question | answer |
|---|---|
| does it exist, and how large is it? | a listing |
| does the store return it? | yes in one of INSTANT_CLASSES. In any other class its header is read |
| do we have its data key? | the header of one chunk of each attempt is read: an attempt encrypts with one key |

The name of a class never counts against a chunk: MinIO and Ceph let their administrators choose the names, and an object
in an archive can be read while it is restored.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from itertools import islice

from cinderbank.bank import layout, state, twice
from cinderbank.bank.chunk import ENCRYPTION_NONE, HEADER_BYTES, EnvelopeKeys, Header
from cinderbank.bank.index import Entry
from cinderbank.bank.layout import AttemptRef
from cinderbank.bank.store import Listed, ObjectStore, Peeked, peek
from cinderbank.errors import CinderbankError, DataCorrupt

INSTANT_CLASSES = frozenset(
    {"", "STANDARD", "STANDARD_IA", "ONEZONE_IA", "REDUCED_REDUNDANCY", "GLACIER_IR", "EXPRESS_ONEZONE"}
)
"""Storage classes that S3 defines as readable at once. INTELLIGENT_TIERING is none: it has archive tiers."""
OPEN_LISTINGS = 32
"""The maximum number of open listings. Each holds a page of at most 1000 rows; a volume's increments may come from
hundreds of sessions."""
PEEKS_AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class Access:
    """Whether a chunk can be read."""

    refusal: CinderbankError | None = None
    expires: bool = False
    """True when it can be read only until the store drops the copy that was restored from an archive."""


class ChunkListing:
    """Looks up stored chunks in listings. NOT thread-safe. Ask in ascending order: a lower number starts a new
    listing."""

    def __init__(self, store: ObjectStore) -> None:
        self._store = store
        self._open: OrderedDict[AttemptRef, _Attempt] = OrderedDict()
        self._has_key: set[AttemptRef] = set()

    def size_of(self, ref: AttemptRef, index: int) -> int | None:
        """Return the size of the stored object in bytes; None when it does not exist."""
        row = self._attempt(ref, index).row(index)
        return None if row is None else row.size_bytes

    def access(self, ref: AttemptRef, index: int, keys: EnvelopeKeys | None) -> Access:
        """Return whether the store returns this chunk, and `keys` have its data key. Raises outages."""
        attempt = self._attempt(ref, index)
        row = attempt.row(index)
        if row is not None and row.storage_class in INSTANT_CLASSES and (keys is None or ref in self._has_key):
            return Access()
        name = layout.chunk(*ref, index)
        try:
            found = None if row is None else attempt.peek()
            if found is None:
                raise DataCorrupt(f"{name} is missing")
            header = Header.parse(found.first_bytes, name)
            if keys is not None and header.encryption != ENCRYPTION_NONE:
                keys.data_key(header.data_key_id)
                self._has_key.add(ref)
        except twice.DAMAGE as error:
            return Access(error)
        return Access(expires=found.expires)

    def may_lend(self, ref: AttemptRef, entry: Entry, keys: EnvelopeKeys | None) -> bool:
        """Return True when a new backup may rely on this chunk: it has the size that `entry` states, and stays
        readable."""
        return self.size_of(ref, entry.index) == entry.stored_bytes and self.access(ref, entry.index, keys) == Access()

    def _attempt(self, ref: AttemptRef, index: int) -> _Attempt:
        attempt = self._open.pop(ref, None)
        if attempt is None or index < attempt.index:
            attempt = _Attempt(self._store, ref, index)
        self._open[ref] = attempt
        if len(self._open) > OPEN_LISTINGS:
            self._open.popitem(last=False)
        return attempt


class _Attempt:
    """A position in the listing of one attempt's chunks."""

    def __init__(self, store: ObjectStore, ref: AttemptRef, first: int) -> None:
        self._store = store
        self._rows = state.listed_chunks(store, ref, first)
        self._ahead: deque[tuple[int, Listed]] = deque()
        self._peeked: dict[Listed, Future[Peeked | None]] = {}
        self.index = first

    def row(self, index: int) -> Listed | None:
        """Move to this chunk, and return its row."""
        self.index = index
        while True:
            if not self._ahead:
                self._ahead.extend(islice(self._rows, 1))
            if not self._ahead or self._ahead[0][0] > index:
                return None
            if self._ahead[0][0] == index:
                return self._ahead[0][1]
            self._ahead.popleft()

    def peek(self) -> Peeked | None:
        """Read the header of the chunk that `row` has just returned. Those of the next chunks that will need it are
        read at the same time."""
        row = self._ahead[0][1]
        if row.storage_class in INSTANT_CLASSES:
            return peek(self._store, row, HEADER_BYTES)
        if row not in self._peeked:
            self._ahead.extend(islice(self._rows, PEEKS_AT_ONCE - len(self._ahead)))
            rows = [each for _, each in self._ahead if each.storage_class not in INSTANT_CLASSES]
            with ThreadPoolExecutor(PEEKS_AT_ONCE, thread_name_prefix="bank") as pool:
                self._peeked = {each: pool.submit(peek, self._store, each, HEADER_BYTES) for each in rows}
        return self._peeked[row].result()
