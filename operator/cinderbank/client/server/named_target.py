"""Selects the sets of the servers that a restore names. Their members are then restored like any other volumes."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from cinderbank.bank.catalog.backup import Backup
from cinderbank.client.catalog.source import Lookup
from cinderbank.client.restore.backend import PlanningBackend
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.restore.volume_target import VolumeTarget, newest_spec
from cinderbank.client.run_specs import backup_source, restore_spec
from cinderbank.client.server.sets import ServerSet, choose_named_set, matching_sets
from cinderbank.errors import InvalidSpec
from cinderbank.facts import RunWarning
from cinderbank.kube.objects import Raw


def choose_named_sets(request: ServerRequest, backups: Sequence[Backup]) -> list[ServerSet]:
    """Return the set of each server, once. Raises SourceGone, InvalidSpec."""
    all_sets = matching_sets(backups, request.wanted)
    chosen: list[ServerSet] = []
    for name in request.server:
        found = choose_named_set(all_sets, name, request.wanted, incomplete=request.allow_incomplete, among=backups)
        if all((each.server, each.members) != (found.server, found.members) for each in chosen):
            chosen.append(found)
    return chosen


def has_peer_outside(sets: Sequence[ServerSet]) -> bool:
    """Return True if one of the servers shared a volume with a server that is not among them. Another command may have
    restored that volume, which only the state of the project shows."""
    peer_ids: set[str] = set()
    for server_set in sets:
        for others in server_set.peers.values():
            peer_ids.update(each.id for each in others)
    return not peer_ids <= {each.server.id for each in sets}


def target_of_sets(backend: PlanningBackend, request: ServerRequest, sets: Sequence[ServerSet]) -> VolumeTarget:
    """The labels are backup IDs. Raises InvalidSpec if a key would open a newer backup of one of the servers."""
    specs: dict[str, Raw] = {}
    warnings: dict[str, list[RunWarning]] = {}
    for compared in compare_with_bank(backend, request, {str(number): it for number, it in enumerate(sets)}).values():
        if isinstance(compared, InvalidSpec):
            raise compared
        for member in compared.members:
            specs[member.backup_id] = member_spec(backend, request, member)
            warnings.setdefault(member.backup_id, list(backend.source.gaps())).extend(compared.of_choice)
    return VolumeTarget(backend, request, specs, warnings)


def member_spec(backend: PlanningBackend, request: ServerRequest, backup: Backup) -> Raw:
    return restore_spec(request, backup_source(backend.bank_name, backup.site, backup.backup_id), backend.credentials)


def compare_with_bank(
    backend: PlanningBackend, request: ServerRequest, sets: Mapping[str, ServerSet]
) -> dict[str, ServerSet | InvalidSpec]:
    """Return each set with the warnings about newer backups that the source had not listed, or why it must not be
    restored. One volume of each is compared."""
    listed = {}
    for label, each in sets.items():
        first = each.members[0]
        spec = newest_spec(backend, request, first.site, first.volume_id)
        listed[label] = Lookup(spec, replace(first, at=each.snapshot_at))
    results: dict[str, ServerSet | InvalidSpec] = dict(sets)
    for label, found in backend.source.unlisted(listed).items():
        if found.problem:
            results[label] = InvalidSpec(found.problem.message, reason=found.problem.reason)
        else:
            results[label] = replace(sets[label], of_choice=(*found.warnings, *sets[label].of_choice))
    return results
