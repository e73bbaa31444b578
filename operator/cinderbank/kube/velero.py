"""The label that keeps an object out of Velero's backups; see docs/velero.md.

Objects that the operator recreates by itself have it, because a restored copy would be stale or would expose
credentials. So do the Secrets that `init` creates, because Velero does not encrypt them. We never add it to a restored
PVC or a VolumeBackup, because Velero may have the only backup of these.
"""

from collections.abc import Mapping

EXCLUSION_LABEL = "velero.io/exclude-from-backup"


def with_exclusion(labels: Mapping[str, str]) -> dict[str, str]:
    return {**labels, EXCLUSION_LABEL: "true"}
