"""Tests the cache that is limited by number and by weight."""

from cinderbank.system.cache import Cache


def test_the_heaviest_go_first() -> None:
    closed: list[list[int]] = []
    cache: Cache[str, list[int]] = Cache(10, closed.append)
    for name, length in (("small", 1), ("hostile", 50), ("large", 20), ("other", 3)):
        cache.get(name, lambda length=length: [0] * length)  # type: ignore[misc]
    cache.shrink(len, 25)
    assert closed == [[0] * 50]
    cache.shrink(len, 23)
    assert [len(each) for each in closed] == [50, 20]
    assert cache.get("small", list) == [0]
