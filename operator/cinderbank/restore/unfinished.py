"""Marks the empty volume into which a direct transport writes, as Cinder calls it `available` from the start. Until it
is written and detached, it has a temporary name and the tag UNFINISHED. A volume with either is never handed over,
whatever the restore's status says."""

from dataclasses import replace

from cinderbank.facts import VolumeFacts
from cinderbank.restore.steps import CreateVolume, RestoreObserved
from cinderbank.runs import intents
from cinderbank.runs.intents import UNFINISHED


def as_unfinished(o: RestoreObserved, wanted: CreateVolume) -> CreateVolume:
    """Mark the volume to create as unfinished. It gets only our tags, so nobody selects it by its source's metadata."""
    name = wanted.name if o.request.drill else _unfinished_name(o)
    return replace(wanted, name=name, metadata={**intents.only_tags(wanted.metadata), UNFINISHED: "true"})


def _unfinished_name(o: RestoreObserved) -> str:
    return f"cinderbank-restore-{o.identity.uid}-unfinished"


def unfinished_volumes(o: RestoreObserved) -> list[VolumeFacts]:
    """Return the volumes with the unfinished tag or name. Either is enough, because others may change them."""
    return [each for each in o.volumes if UNFINISHED in each.metadata or each.name == _unfinished_name(o)]


def with_own_volumes(o: RestoreObserved) -> RestoreObserved:
    """Exclude finished volumes that this run has not written: a copy, or the result from before its status was emptied.
    They may be in use, so they must be neither overwritten nor deleted."""
    if not o.state.is_direct or o.request.drill:
        return o
    written = intents.find(o.state, intents.WRITTEN)
    own = {*(each.id for each in unfinished_volumes(o)), None if written is None else written.resource_id}
    return replace(o, volumes=[each for each in o.volumes if each.id in own])
