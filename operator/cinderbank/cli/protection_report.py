"""Prints which PVCs are not protected or have diverged, and which volumes rollbacks have retained."""

import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from cinderbank.api.view import BackupBank, VolumeBackupPolicy
from cinderbank.cli.cluster import print_labeled
from cinderbank.cli.output.formats import say
from cinderbank.client.protection import PROTECTED, PvcVerdict, recovery_command
from cinderbank.client.pvc.retained_volumes import Retained
from cinderbank.client.root_disks import left_out_warning
from cinderbank.client.volumes.health import Health
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.client.volumes.verdicts import judge_report
from cinderbank.errors import format_names
from cinderbank.kube.objects import VOLUME_BACKUP_POLICY, Raw
from cinderbank.text.size_format import format_binary_size

LABEL_WIDTH = 17
MAX_NAMES = 50

Line = tuple[str, object]


def not_protected_lines(pvcs: Iterable[tuple[str, str]]) -> Iterator[Line]:
    """Yield a line for each reason. `pvcs` has the name and the reason of each PVC."""
    by_reason: dict[str, list[str]] = defaultdict(list)
    for name, reason in pvcs:
        by_reason[reason].append(name)
    for reason, names in by_reason.items():
        yield "Not protected:", f"{reason}: {format_names(names, maximum=MAX_NAMES)}"


def recreated_lines(pvcs: Iterable[tuple[str, str, str]]) -> Iterator[Line]:
    """Yield the advice for PVCs that may have been recreated empty. `pvcs` has the bank, namespace and name of each."""
    by_bank: dict[tuple[str, str], list[str]] = defaultdict(list)
    for bank, namespace, name in pvcs:
        by_bank[bank, namespace].append(name)
    for (bank, namespace), names in by_bank.items():
        labels = format_names([f"{namespace}/{name}" for name in names], maximum=MAX_NAMES)
        command = recovery_command(bank, namespace, names)
        yield "May be empty:", f"{labels}: an earlier PVC of this name has backups. `{command}` brings them back."


def judge_reports(reports: Sequence[PvcVerdict], objects: Iterable[Raw]) -> list[tuple[PvcVerdict, str]]:
    """Return each of the operator's reports with the reason of its verdict, which `objects` may contradict."""
    if not reports:
        return []
    now = time.time()
    health = Health(map(to_cached_object, objects), now)
    return [(each, judge_report(each, health, now).reason) for each in reports]


def verdict_lines(verdicts: Sequence[tuple[PvcVerdict, str]]) -> list[Line]:
    """Return what a team needs to know of the verdicts on its PVCs."""
    recreated = [each for each, _ in verdicts if each.pvc.has_earlier_backups]
    return [
        ("Protected:", format_names([each.label for each, reason in verdicts if reason == PROTECTED])),
        *not_protected_lines((each.label, reason) for each, reason in verdicts if reason != PROTECTED),
        *recreated_lines((each.bank.metadata.name, each.namespace, each.pvc.name) for each in recreated),
    ]


def warn_of_root_disks(objects: Iterable[Raw]) -> None:
    for raw in objects:
        if raw["kind"] == VOLUME_BACKUP_POLICY and (warning := left_out_warning(VolumeBackupPolicy(raw))):
            say(f"Warning: {warning}")


def print_diverged(banks: Iterable[BackupBank]) -> None:
    lines: list[Line] = []
    for bank in banks:
        if found := bank.status.divergence:
            namespace = bank.metadata.namespace
            lines += (("Diverged:", f"{namespace}/{each.name}: {each.message}") for each in found.pvcs)
            if found.count > len(found.pvcs):
                lines.append(("Diverged:", f"{found.count - len(found.pvcs)} more PVCs of namespace {namespace}"))
    if lines:
        print("\nThese PVCs have volumes that were backed up in two places, and either may have the current data.")
        print("See docs/reference/recovery.md#diverged-volumes.")
        print_labeled(dict.fromkeys(lines), width=LABEL_WIDTH)  # a bank with copies reports them again


def print_retained(volumes: Sequence[Retained], count: int = 0) -> None:
    """Print each volume with the commands that delete it. `count` is their total, if the list may be partial."""
    if not volumes:
        return
    print("\nRollbacks have retained these volumes, which use quota. They may have data that is in no backup.")
    print("An administrator can delete one for good, after which its rollback cannot be undone (docs/rollback.md):")
    width = max(len(f"{each.namespace}/{each.pvc}") for each in volumes) + 2
    print_labeled(((f"{each.namespace}/{each.pvc}", _describe_retained(each)) for each in volumes), width=width)
    if count > len(volumes):
        print(f"and {count - len(volumes)} more; `cinderbank get -n NAMESPACE` lists those of a namespace.")
    if not all(each.is_confirmed for each in volumes):
        print("You may not list PersistentVolumes, so some of these may be deleted already, or statically provisioned.")


def _describe_retained(volume: Retained) -> str:
    size = "" if volume.size_bytes is None else f"{format_binary_size(volume.size_bytes)}, "
    commands = ", then ".join(f"`{each}`" for each in volume.delete_commands)
    return f"{size}volume {volume.volume_id}: {commands}"
