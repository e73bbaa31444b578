"""Objects with a status, for tests without an operator. Times are given in hours before NOW."""

import uuid
import zlib
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from cinderbank import lineage
from cinderbank.facts import VolumeId
from cinderbank.policy.volume_selection import POLICY_LABEL, RUN_LABEL, VOLUME_LABEL, child_name, run_label
from tests.fixtures.namespace import GROUP, Object
from tests.fixtures.site import CREDENTIALS

NOW = datetime.now(UTC).replace(microsecond=0)
MAIN = {"name": "main"}
HOSTILE = '<img src=x onerror="document.title=1"><script>document.title=1</script>\u202e`rm -rf`' + "W" * 150


def ago(hours: float) -> str:
    return (NOW - timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")


def volume_id(volume: str) -> VolumeId:
    return VolumeId(str(uuid.uuid5(uuid.NAMESPACE_DNS, volume)))


def backup_id(volume: str, hours: float) -> str:
    return f"01KAPZ5J3V{zlib.crc32(volume.encode()):08X}{int(hours * 60):08X}"


def condition(kind: str, reason: str, message: str, *, holds: bool) -> Object:
    return {"type": kind, "status": str(holds), "reason": reason, "message": message, "lastTransitionTime": ago(0)}


def sample(kind: str, name: str, hours: float, spec: Object, status: Object, fault: str = "", text: str = "") -> Object:
    """Ready, unless `fault` gives a reason."""
    ready = condition("Ready", fault or "Completed", text or "a message", holds=not fault)
    return {
        "apiVersion": GROUP,
        "kind": kind,
        "metadata": {"name": name, "uid": name, "namespace": "shop", "creationTimestamp": ago(hours), "generation": 1},
        "spec": spec,
        "status": {"observedGeneration": 1, "conditions": [ready], **status},
    }


def backup(
    volume: str, hours: float, *, policy: str = "nightly", fault: str = "", text: str = "", **status: Any
) -> Object:
    run_at, of = NOW - timedelta(hours=hours), volume_id(volume)
    spec = {"source": {"volumeID": of}, "cloudCredentialsRef": CREDENTIALS, "bankRef": MAIN}
    if "phase" not in status:
        status |= {"phase": "Failed" if fault else "Completed", "completionTime": ago(hours - 0.05)}
    status |= {"backupID": backup_id(volume, hours), "site": "paris", "snapshotTime": ago(hours)}
    status["source"] = {"volumeID": of, "name": volume, "sizeGiB": 200}
    found = sample("VolumeBackup", child_name(policy or "once", of, run_at), hours, spec, status, fault, text)
    if policy:
        found["metadata"]["labels"] = {POLICY_LABEL: policy, VOLUME_LABEL: of, RUN_LABEL: run_label(run_at)}
    return found


def made(volume: str, hours: float, stored_mib: int = 0, *, consistent: bool | None = None, pvc: str = "") -> Object:
    """A completed backup with all that the operator leaves in its status."""
    outcome = {"phase": "Completed", "reason": "Committed", "message": "", "time": ago(hours - 0.05), "final": True}
    found = backup(volume, hours, outcome=outcome, progress=_progress(100) | {"bytesStored": stored_mib << 20})
    if consistent is not None:
        reason = "HooksHeld" if consistent else "HookFailed"
        found["status"]["conditions"].append(condition("Consistent", reason, "a message", holds=consistent))
    if pvc:
        found["status"]["persistentVolumeClaim"] = {"name": pvc, "persistentVolume": "pvc-1"}
    return found


def check(hours: float, level: str = "Full", *, damaged: Sequence[Object] = (), **spec: Any) -> Object:
    """A completed BankCheck. `damaged` are backups."""
    status = {"phase": "Completed", "startedTime": ago(hours), "completedTime": ago(hours - 0.05)}
    found = sample("BankCheck", f"check-{int(hours * 60)}", hours, {"bankRef": MAIN, "level": level, **spec}, status)
    reason = "DamageFound" if damaged else "AllWhole"
    found["status"]["conditions"].append(condition("Intact", reason, "a message", holds=not damaged))
    where = {"site": "paris", "volumeID": "", "outcome": "damaged", "problem": "a chunk is missing"}
    found["status"]["damaged"] = [{"backupID": each["status"]["backupID"], **where} for each in damaged]
    return found


def drill(of: Object, *, is_equal: bool = True) -> Object:
    """The drill of this backup, which has ended."""
    name, taken = of["metadata"]["name"], {each: of["status"][each] for each in ("backupID", "site", "snapshotTime")}
    spec = {"source": {"backupRef": {"name": name}}, "cloudCredentialsRef": CREDENTIALS, "drill": True}
    status = {"phase": "Completed" if is_equal else "Failed", "resolved": {**taken, "bank": "main", "reason": "Named"}}
    fault = "" if is_equal else "DrillFoundDifference"
    found = sample("VolumeRestore", f"{name}-drill", 0.5, spec, status | {"source": of["status"]["source"]}, fault)
    found["status"]["conditions"].append(condition("Verified", fault or "RestoreDrill", "a message", holds=is_equal))
    return found


def _progress(percent: int) -> Object:
    return {
        "percent": percent,
        "summary": f"{percent} %  212 MiB/s  ETA {(100 - percent) // 6}m",
        "rateBytesPerSecond": 212 << 20,
        **{f"bytes{each}": 0 for each in ("Total", "Processed", "Stored", "Reused", "Zero")},
    }


def running(volume: str, percent: int) -> Object:
    text = "moving the data between image and bank"
    return backup(volume, 0.1, fault="Transferring", text=text, phase="Transferring", progress=_progress(percent))


def point(volume: str, hours: float, *, site: str = "paris", fault: str = "") -> Object:
    spec = {"bankRef": MAIN, "backupID": backup_id(volume, hours), "site": site, "volumeID": volume_id(volume)}
    status = {"volumeName": volume, "snapshotTime": ago(hours), "sizeGiB": 200}
    return sample("RecoveryPoint", f"main-{backup_id(volume, hours).lower()}", hours, spec, status, fault)


def listed(volumes: dict[str, float | None]) -> list[Object]:
    return [
        {"volumeID": volume_id(name), "name": name, **({} if hours is None else {"recoveryPoint": ago(hours)})}
        for name, hours in volumes.items()
    ]


def policy(volumes: dict[str, float | None], *, suspend: bool = False, fault: str = "", **status: Any) -> Object:
    """`volumes` has the age of the newest backup of each volume."""
    template = {"spec": {"cloudCredentialsRef": CREDENTIALS, "bankRef": MAIN}}
    spec = {"schedule": "@daily", "selector": {"volumeNames": ["*"]}, "template": template, "rpo": "26h"}
    status = {"volumes": listed(volumes), "volumesSelected": len(volumes), "nextRunTime": ago(-20), **status}
    status.setdefault("unprotected", {"count": 0})
    return sample("VolumeBackupPolicy", "nightly", 999, {**spec, "suspend": suspend}, status, fault)


def bank(**status: Any) -> Object:
    s3 = {"endpoint": "https://s3.example.org", "bucket": "backups", "credentialsSecretRef": {"name": "bank"}}
    return sample("BackupBank", "main", 999, {"s3": s3, "site": "paris"}, status)


def verdict(pvc: str, reason: str = "", *, hours_left: float = 20, **fields: Any) -> Object:
    """The operator's verdict on a PVC whose volume has the same name."""
    result = {"reason": reason} if reason else {"protectedUntil": ago(-hours_left)}
    return {"name": pvc, "volumeID": volume_id(pvc), **result, **fields}


def team_bank(*verdicts: Object, retained: Sequence[Object] = (), validated_hours: float = 0) -> Object:
    """The bank that the ClusterBackupBank `main` maintains."""
    protection = {"pvcCount": len(verdicts), "pvcs": list(verdicts), "retainedVolumes": list(retained)}
    found = bank(protection=protection, lastValidationTime=ago(validated_hours))
    found["spec"]["clusterBank"] = "main"
    return found


def standby(name: str, hours: float | None, *, fault: str = "", text: str = "") -> Object:
    """A standby of two volumes, one of which has the fault. `hours` is its lag."""
    spec = {"bankRef": MAIN, "site": "oslo", "cloudCredentialsRef": CREDENTIALS}
    status = {"volumeCount": 2, "readyCount": 1 if fault else 2}
    if hours is not None:
        status["oldestSnapshotTime"] = ago(hours)
    return sample("VolumeStandby", name, 99, spec, status, fault, text)


def failback(pvc: str) -> list[Object]:
    """The RecoveryPoints of a PVC that has moved from paris to oslo and back. Its volumes are PVC-1, PVC-2 and PVC-3."""
    found, marks = [], {}
    for number, (site, hours) in enumerate((("paris", 72), ("oslo", 5), ("paris", 2)), 1):
        found.append(point(f"{pvc}-{number}", hours, site=site))
        found[-1]["status"] |= {"claim": f"shop/{pvc}", "lineage": marks}
        marks = lineage.restored_volume_metadata(volume_id(f"{pvc}-{number}"), marks, NOW - timedelta(hours=hours - 1))
    return found


def shop() -> list[Object]:
    """A namespace with some of everything."""
    ages = {"search-index": 48.1, "orders-db": 24.1, "uploads": 24.1, "web-root": 0.1}
    quota = "Cinder refused the snapshot: maximum number of snapshots allowed (10) exceeded"
    orders = [
        made("orders-db", 24.1 + 24 * day, 900 + day**3 * 37 % 1500, consistent=True, pvc="data-orders-0")
        for day in range(24)
    ]
    others = [(volume, hours) for volume, hours in ages.items() if volume != "orders-db"]
    return [
        bank(counts={"backups": 45, "stored": "1.2 TiB"}, catalog={"lastSyncTime": ago(0.05)}),
        policy({**ages}, unprotected={"count": 1, "volumes": listed({"invoices": None})}, volumesCovered=4),
        *orders,
        *(made(volume, hours + 24 * day, 300) for volume, hours in others for day in range(7)),
        check(60, "Existence"),
        check(220),
        drill(orders[2]),
        backup("search-index", 24.1, fault="QuotaExceeded", text=quota),
        running("orders-db", 64),
        running("uploads", 23),
    ]
