"""Writes the stored objects of a release, with the code and the fakes of that release.

    python -m tests.golden.objects.make RELEASE [--cluster]

| file | has |
|---|---|
| samples/ | its deploy/samples |
| runs.jsonl | a VolumeBackup or VolumeRestore after each of its steps, with what cloud and bank had then |
| flatten.jsonl | the same for a restore that flattens its volume; only version 0.1.0 does that |
| shortcut.jsonl | each state of a run that transport Auto sent through Glance instead of a device; only version 0.3.0 does that |
| policies.jsonl | a VolumeBackupPolicy during and after a run, with its VolumeBackups |
| cluster.jsonl | all objects of a real cluster in which its samples have completed; needs --cluster and the test environment |

A file that exists is never written again. The script uses the names of today's code, so it runs on the newest release only.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import asdict, replace
from pathlib import Path

VOLUME = "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11"
CLOUD = {"secretName": "openstack", "cloudName": "openstack"}


def main(release):
    from tests.fixtures.releases import GOLDEN, unpack

    folder = GOLDEN / release
    with tempfile.TemporaryDirectory() as temporary:
        tree = unpack(release, Path(temporary))
        if not (folder / "samples").exists():
            shutil.copytree(tree / "deploy/samples", folder / "samples")
        environment = {**os.environ, "PYTHONPATH": f"{tree}/operator:{tree}"}
        for name in ("runs", "policies"):
            if not (path := folder / f"{name}.jsonl").exists():
                command = [sys.executable, __file__, name]
                path.write_bytes(subprocess.check_output(command, cwd=tree, env=environment))
        if not (path := folder / "cluster.jsonl").exists() and "--cluster" in sys.argv:
            path.write_text("".join(f"{json.dumps(each)}\n" for each in cluster(release, tree)))


def cluster(release, tree):
    from tests.fixtures.installation import Installation
    from tests.fixtures.required import required_test_env
    from tests.fixtures.site import RealSites

    with Installation(RealSites(required_test_env()).site("a"), release) as old:
        old.complete_samples(tree)
        old.home.run("patch", "bank", "main", "--type=merge", "-p", '{"spec": {"catalog": {"interval": "5s"}}}')
        old.home.wait("bank", "main", lambda o: o["status"].get("catalog", {}).get("recoveryPoints") == 3, seconds=60)
        return old.objects()


# The rest runs in the tree of the release.


def runs():
    from cinderbank.api.volume_backup import VolumeBackupSpec, VolumeBackupStatus
    from cinderbank.api.volume_restore import VolumeRestoreSpec, VolumeRestoreStatus
    from cinderbank.facts import LostRanges
    from cinderbank.runs.state import Transport
    from tests.crash import simulation

    writers = {"VolumeBackup": VolumeBackupStatus.of, "VolumeRestore": VolumeRestoreStatus.of}

    def backup(**spec):
        site = simulation.BackupSimulation(volume_id=VOLUME, transport=Transport(spec.get("transport", "Auto")))
        site.cloud.volumes.clear()
        site.cloud.add_volume(VOLUME, status="in-use")
        spec |= {"source": {"volumeID": VOLUME}, "cloudCredentialsRef": CLOUD, "bankRef": {"name": "main"}}
        return site, "VolumeBackup", VolumeBackupSpec.read(spec, "spec")

    def restore(**spec):
        site = simulation.RestoreSimulation(**spec | {"transport": Transport(spec.get("transport", "Auto"))})
        [(backup_id, session)] = site.bank.sessions.items()
        session.data_bytes = 256 << 20
        source = {"bank": {"bankRef": {"name": "main"}, "backupID": backup_id}}
        return (
            site,
            "VolumeRestore",
            VolumeRestoreSpec.read({**spec, "source": source, "cloudCredentialsRef": CLOUD}, ""),
        )

    scenarios = {
        "backup": backup(),
        "restore": restore(),
        "dry-run": restore(dry_run=True),
        "salvage": restore(salvage=True),
        "drill": restore(drill=True),
        "drill-that-differs": restore(drill=True),
    }
    salvage = scenarios["salvage"][0].transfers
    observe, lost = salvage.observe, LostRanges(1, 4096, ((8192, 12287),))
    salvage.observe = lambda: replace(found, lost=lost) if hasattr(found := observe(), "lost") else found
    return states(scenarios, writers)


def states(scenarios, writers):
    for name, (site, kind, spec) in scenarios.items():
        status, step = None, None
        while True:
            result = site.reconcile()
            if site.stored.report is not None:
                status = status_of(site, writers[kind], status)
            if name == "drill-that-differs":
                for volume in site.cloud.volumes.values():
                    volume.content = "other bytes"
            if result.step not in (step, "Wait", "Idle"):
                step = result.step
                yield {"scenario": name, "step": step, **state_of(site, kind, spec, status)}
            if result.requeue_after_seconds is None:
                break
            site.clock.advance(result.requeue_after_seconds)


def status_of(site, write, before):
    state = site.stored.record.state
    if digest := getattr(state, "manifest_digest", None):
        state = replace(state, manifest_digest=f"sha256:{hashlib.sha256(digest.encode()).hexdigest()}")
    return write(state, site.stored.report, before, 1, site.clock.now()).dump()


def state_of(site, kind, spec, status):
    identity, cloud = site.stored.record.identity, site.cloud
    metadata = {"namespace": identity.namespace, "name": identity.name, "uid": identity.uid, "generation": 1}
    metadata["finalizers"] = ["cinderbank.io/protect"] if identity.has_finalizer else []
    return {
        "object": {"kind": kind, "metadata": metadata, "spec": spec.dump(), "status": status},
        "time": site.clock.now(),
        "ids": cloud._ids,
        **{part: [*map(asdict, getattr(cloud, part).values())] for part in ("volumes", "snapshots", "images")},
        "sessions": {backup_id: asdict(each) for backup_id, each in site.bank.sessions.items()},
        "pins": sorted(site.bank.pins),
    }


def policies():
    from tests.unit.controllers.policy.test_reconciler import PolicyOperator
    from tests.unit.policy.children import volume

    spec = {"drill": {"interval": "48h"}, "retention": {"keepLast": 1}}

    def state(scenario):
        return {"scenario": scenario, "time": house.clock.now(), "objects": house.kube.objects}

    house = PolicyOperator(**spec)
    house.days(2)
    yield state("between-runs")
    house = PolicyOperator(**spec)
    house.clouds.found = [volume(number) for number in range(1, 23)]  # more than one reconciliation creates backups of
    house.clock.advance(86400)
    house.reconcile()
    yield state("during-a-run")


if __name__ == "__main__":
    parts = {"runs": runs, "policies": policies}
    if sys.argv[-1] in parts:
        for line in parts[sys.argv[-1]]():
            print(json.dumps(line, default=str, separators=(",", ":")))
    else:
        main(sys.argv[1])
