"""When a recovery sets up further namespaces."""

from cinderbank.client.pvc.recovery_batches import NamespaceBatches

NAMES = [f"team-{number}" for number in range(200)]


def test_a_slow_namespace_in_each_batch_delays_no_other():
    batches = NamespaceBatches(NAMES, None)
    taken = []
    while batch := batches.take(0):
        assert batches.take(0) == []
        batches.finish(batch[1:])
        taken += batch
    assert taken == NAMES and not batches.has_more(0)


def test_a_slow_batch_delays_only_the_next():
    batches = NamespaceBatches(NAMES, None)
    assert batches.take(0) and not batches.take(89)
    batches.finish(batches.take(91))
    assert batches.take(91)[0] == "team-40"


def test_no_batch_begins_after_the_deadline():
    batches = NamespaceBatches(NAMES, 60)
    batches.finish(batches.take(0))
    assert not batches.has_more(61) and not batches.take(61)
    assert batches.remaining == NAMES[8:]
