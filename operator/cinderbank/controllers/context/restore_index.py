"""Indexes the VolumeRestores that have a PVC as their target, and wakes those that wait for each other.

The index comes from the watch and may be stale. That can only delay a rollback, because stages only move forward.
"""

import threading
from collections.abc import Callable
from dataclasses import dataclass, field

from cinderbank.api.view import VolumeRestore
from cinderbank.kube.objects import VOLUME_RESTORE, Key, Raw
from cinderbank.restore.pvc_state import PeerRestore, PvcMode, RollbackSet, RollbackStage

_GroupKey = tuple[str, str, str]
"""The namespace, the literal `pvc` or `set`, and the name of the PVC or set."""


@dataclass(eq=False, repr=False)
class RestoreIndex:
    """The restores into PVCs, by PVC and by set. Thread-safe."""

    _wake: Callable[[Key], None] = lambda key: None
    _peers: dict[Key, tuple[PeerRestore, int]] = field(default_factory=dict, init=False)
    """Each restore with its resourceVersion, as a list may return an older version than the watch."""
    _groups: dict[_GroupKey, set[Key]] = field(default_factory=dict, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False)

    def see(self, key: Key, raw: Raw) -> None:
        peer = _parse_peer(key, raw) if key.kind == VOLUME_RESTORE else None
        if peer is None:
            return
        version = int(raw["metadata"]["resourceVersion"])
        with self._lock:
            before, known_version = self._peers.get(key, (None, 0))
            if version < known_version:
                return
            self._peers[key] = peer, version
            for group in _groups_of(key, peer):
                self._groups.setdefault(group, set()).add(key)
            if peer != before:
                self._wake_others(key, peer)

    def forget(self, key: Key) -> None:
        with self._lock:
            if key not in self._peers:
                return
            peer, _ = self._peers.pop(key)
            self._wake_others(key, peer)
            for group in _groups_of(key, peer):
                self._groups[group].discard(key)
                if not self._groups[group]:
                    del self._groups[group]

    def of_pvc(self, namespace: str, pvc: str) -> dict[Key, PeerRestore]:
        """Return the restores into the PVC of this name, including finished ones."""
        with self._lock:
            return {each: self._peers[each][0] for each in self._groups.get((namespace, "claim", pvc), ())}

    def peers(self, namespace: str, pvc: str, set_name: str) -> list[PeerRestore]:
        """Return the restores into this PVC, and also those of this set."""
        with self._lock:
            groups = (self._groups.get(each, ()) for each in ((namespace, "claim", pvc), (namespace, "set", set_name)))
            return sorted((self._peers[each][0] for each in set().union(*groups)), key=lambda each: each.name)

    def count_rolling_back(self) -> int:
        """Return the number of unfinished rollbacks that may have deleted their PVC."""
        with self._lock:
            stages = [peer.stage for peer, _ in self._peers.values() if not peer.outcome]
        return sum(stage not in (None, RollbackStage.RESERVED) for stage in stages)

    def _wake_others(self, key: Key, peer: PeerRestore) -> None:
        for each in {it for group in _groups_of(key, peer) for it in self._groups[group] if it != key}:
            if not self._peers[each][0].outcome:
                self._wake(each)


def _groups_of(key: Key, peer: PeerRestore) -> list[_GroupKey]:
    return [(key.namespace, "claim", peer.pvc), *([(key.namespace, "set", peer.set.name)] if peer.set else ())]


def _parse_peer(key: Key, raw: Raw) -> PeerRestore | None:
    restore = VolumeRestore(raw)
    pvc, status = restore.spec.target.persistent_volume_claim, restore.status
    if pvc is None or restore.spec.dry_run:
        return None
    return PeerRestore(
        name=key.name,
        uid=key.uid,
        created=raw["metadata"].get("creationTimestamp", ""),
        pvc=pvc.name,
        mode=pvc.mode or PvcMode.CREATE,
        set=RollbackSet(pvc.set.name, pvc.set.size) if pvc.set else None,
        stage=status.rollback.stage if status.rollback else None,
        outcome=status.outcome.phase if status.outcome else "",
        is_final=bool(status.outcome and status.outcome.final),
        decision=status.rollback.decision if status.rollback else None,
        is_deleting=restore.is_deleting,
    )
