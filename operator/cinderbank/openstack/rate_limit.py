"""Limits the requests to a cloud: a rate for each endpoint, and one listing for all objects that need it."""

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from urllib.parse import urlsplit

import requests

from cinderbank.errors import CinderbankError, Unavailable
from cinderbank.facts import ImageFacts, SnapshotFacts, VolumeFacts
from cinderbank.openstack.http import retry_after_seconds
from cinderbank.system.cache import Cache

BURST_SECONDS = 1.0
"""After a pause, as many requests as are allowed in this time are sent at once. So a single backup hardly waits."""

MIN_RATE_SHARE = 0.25
"""The rate never falls below this share of the allowed one."""

RECOVERY_SECONDS = 60.0
"""How long the rate takes to rise from zero to the allowed one."""

MAX_PAUSE_SECONDS = 60.0
"""Caps Retry-After, because a proxy may send any value. After this time a request is tried again."""

MAX_THROTTLES = 10_000

MAX_SHARED_ROWS = 200
"""A longer list costs both sides more than the requests that it saves. After one, as many callers as it had rows send
their own requests, so that the cost per caller stays constant while thousands of snapshots wait."""

LIST_WAIT_SECONDS = 10.0
"""How long a thread waits for another thread's list. If the cloud hangs, all of them must time out together."""


class _Throttle:
    """Limits the rate of a group of requests. The next thread to send holds the lock."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.paused_until = float("-inf")
        self.last_refusal = "", float("-inf")
        """The namespace whose request was refused last, and when."""
        self._next_at = float("-inf")
        self._last_slowdown = 1.0, float("-inf")
        """The share of the allowed rate, and when it fell to that."""

    def reserve(self, now: float, per_second: float) -> float:
        """Reserve a time for one request, and return the seconds until it may be sent."""
        interval = 1 / (per_second * self._rate_share(now))
        at = max(self._next_at, now - max(0.0, BURST_SECONDS - interval))
        self._next_at = at + interval
        return max(0.0, at - now)

    def slow_down(self, now: float) -> None:
        """Halve the rate, at most once a second, because many requests may be refused together. The lock is not needed:
        two threads at once at worst halve it twice."""
        if now - self._last_slowdown[1] >= 1:
            self._last_slowdown = max(self._rate_share(now) / 2, MIN_RATE_SHARE), now
            self._next_at = max(self._next_at, now)

    def _rate_share(self, now: float) -> float:
        share, since = self._last_slowdown
        return min(1.0, share + (now - since) / RECOVERY_SECONDS)


class RateLimiter:
    """Limits the requests to each endpoint (host and port), whichever Secrets they come from. Thread-safe.

    A cloud limits either the requests of a project or those of our address, and does not report which. So a refusal
    slows down the namespace that it concerns, and all others only if a second namespace is refused, too. Otherwise a
    team that uses up the limit of its own project would slow down everybody.
    """

    def __init__(
        self,
        per_second: float,
        count: Callable[[str], None] = lambda outcome: None,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        self._per_second = per_second
        self._monotonic = monotonic
        self._sleep = sleep
        self._throttles: Cache[tuple[str, str], _Throttle] = Cache(MAX_THROTTLES)
        self.count = count

    def send(self, namespace: str, url: str, send: Callable[[], requests.Response]) -> requests.Response:
        """Call `send` once the rate allows it. Raises Unavailable, without a request, during a Retry-After pause."""
        endpoint = urlsplit(url).netloc.lower()
        own, shared = (self._throttles.get((endpoint, scope), _Throttle) for scope in (namespace, ""))
        with own.lock:  # for fairness, only one request of each namespace waits for the shared throttle
            pause_seconds = own.paused_until - self._monotonic()
            if pause_seconds > 0:
                self.count("held_back")
                raise Unavailable(
                    f"{endpoint} limits the number of requests; the next one is sent in {pause_seconds:.0f} s",
                    retry_after_seconds=pause_seconds,
                )
            self._sleep(own.reserve(self._monotonic(), self._per_second))
            with shared.lock:
                self._sleep(shared.reserve(self._monotonic(), self._per_second))
        response = send()
        retry_seconds = retry_after_seconds(response) or 0.0
        if response.ok or (response.status_code not in (429, 503) and not retry_seconds):
            self.count("answered")
            return response
        self.count("refused")
        now = self._monotonic()
        own.slow_down(now)
        own.paused_until = now + min(retry_seconds, MAX_PAUSE_SECONDS)
        last_namespace, refused_at = shared.last_refusal
        if last_namespace != namespace and now - refused_at < RECOVERY_SECONDS:
            shared.slow_down(now)
        shared.last_refusal = namespace, now
        return response


@dataclass
class _ListBatch[T]:
    tags: list[str] = field(default_factory=list)
    results: Sequence[tuple[str, T]] = ()
    is_done: threading.Event = field(default_factory=threading.Event)


class SharedList[T]:
    """Shares one list request among concurrent callers. Thread-safe. It is sent after all of them have arrived, so it
    is as fresh as a separate one. A caller that finds nothing sends its own request, because absence must be proven."""

    def __init__(self, count: Callable[[str], None] = lambda outcome: None) -> None:
        self._count = count
        self._lock = threading.Lock()
        self._request_lock = threading.Lock()
        self._next: _ListBatch[T] | None = None
        self._unshared_calls = 0

    def get(self, wanted: str, read: Callable[[Sequence[str]], Sequence[tuple[str, T]]]) -> list[T]:
        """Return the resources with the tag `wanted`. `read` takes the tags of all waiting callers, and returns pairs
        of tag and resource, possibly with other tags. Its errors are raised only from a request for this tag alone."""
        if self._unshared_calls > 0:
            self._unshared_calls -= 1  # without the lock, because the count need not be exact
            return [each for tag, each in read([wanted]) if tag == wanted]
        with self._lock:
            is_first = self._next is None
            batch = self._next = self._next or _ListBatch()
            batch.tags.append(wanted)
        if is_first:
            has_request_lock = self._request_lock.acquire(timeout=LIST_WAIT_SECONDS)
            with self._lock:
                self._next = None  # later callers need a newer response
            try:
                batch.results = read(batch.tags)
                if len(batch.results) > MAX_SHARED_ROWS:
                    self._unshared_calls = len(batch.results)
            except CinderbankError:
                if len(batch.tags) == 1:
                    raise
            finally:
                batch.is_done.set()
                if has_request_lock:
                    self._request_lock.release()
        batch.is_done.wait(2 * LIST_WAIT_SECONDS)
        found = [each for tag, each in batch.results if tag == wanted]
        if len(batch.tags) == 1:
            return found
        if not found:
            return [each for tag, each in read([wanted]) if tag == wanted]
        self._count("shared")
        return found


class ProjectLists:
    def __init__(self, count: Callable[[str], None] = lambda outcome: None) -> None:
        self.volumes: SharedList[VolumeFacts] = SharedList(count)
        self.snapshots: SharedList[SnapshotFacts] = SharedList(count)
        self.images: SharedList[ImageFacts] = SharedList(count)
