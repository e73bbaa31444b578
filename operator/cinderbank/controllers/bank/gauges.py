"""The metrics that give the size of each bank, and that tell the teams' own objects from the administrator's."""

from collections.abc import Container, Mapping
from dataclasses import dataclass

from cinderbank.api.unfinished_move import is_move_unfinished
from cinderbank.api.view import BackupBank, ClusterBackupBank
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP_POLICY, Key, Name, Raw
from cinderbank.metrics import Gauges


@dataclass(frozen=True, slots=True)
class _Bank:
    current_bytes: int | None
    measured_at: float | None
    is_child: bool
    """True if the ClusterBackupBank of the same name maintains it."""
    diverged_pvcs: int
    is_move_unfinished: bool


class BankGauges:
    """Observes all BackupBanks and policies. `gauges` may be called from another thread."""

    def __init__(self) -> None:
        self._banks: dict[Key, _Bank] = {}
        self._policies: set[Key] = set()

    def see(self, key: Key, raw: Raw) -> None:
        if key.kind == BACKUP_BANK:
            self._banks[key] = _read_bank(BackupBank(raw))
        elif key.kind == VOLUME_BACKUP_POLICY:
            self._policies.add(key)

    def forget(self, key: Key) -> None:
        self._banks.pop(key, None)
        self._policies.discard(key)

    def gauges(self, parents: Mapping[str, ClusterBackupBank], team_namespaces: Container[str]) -> Gauges:
        """Return the metrics, given all ClusterBackupBanks by name, and the namespaces that they select."""
        banks = {(key.namespace, key.name): bank for key, bank in self._banks.copy().items()}
        policies = {(key.namespace, key.name) for key in self._policies.copy()}
        children = {name for name, bank in banks.items() if bank.is_child and name[1] in parents}
        default_policies = {name for name in children if parents[name[1]].spec.policy is not None}

        def is_team_owned(name: Name, maintained: set[Name]) -> bool:
            return name[0] in team_namespaces and name not in maintained

        return {
            "bank_size_bytes": {name: bank.current_bytes for name, bank in banks.items()},
            "bank_size_timestamp_seconds": {name: bank.measured_at for name, bank in banks.items()},
            "bank_diverged_pvcs": {name: bank.diverged_pvcs for name, bank in banks.items()},
            "bank_move_unfinished": {name: bank.is_move_unfinished for name, bank in banks.items()},
            "bank_team_owned": {name: is_team_owned(name, children) for name in banks},
            "policy_team_owned": {name: is_team_owned(name, default_policies) for name in policies},
        }


def _read_bank(bank: BackupBank) -> _Bank:
    size = bank.status.size
    # A team can write any spec. But the ClusterBackupBank takes such a bank over in a selected namespace, and deletes it
    # in any other, where a team's finalizer may then hold it.
    is_child = bank.spec.cluster_bank == bank.metadata.name and not bank.is_deleting
    diverged_pvcs = bank.status.divergence.count if bank.status.divergence else 0
    if size is None:
        return _Bank(None, None, is_child, diverged_pvcs, is_move_unfinished(bank))
    return _Bank(size.current_bytes, size.measured_time.timestamp(), is_child, diverged_pvcs, is_move_unfinished(bank))
