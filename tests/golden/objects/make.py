"""Writes the stored objects of a release, with the code and the fakes of that release.

    python -m tests.golden.objects.make RELEASE [--cluster]

| file | has |
|---|---|
| samples/ | its deploy/samples |
| runs.jsonl | a VolumeBackup or VolumeRestore after each of its steps, with what cloud and bank had then |
| flatten.jsonl | the same for a restore that flattens its volume; only version 0.1.0 does that |
| shortcut.jsonl | each state of a run that transport Auto sent through Glance instead of a device; only version 0.3.0 does that |
| policies.jsonl | a VolumeBackupPolicy during and after a run, with its VolumeBackups |
| cluster.jsonl | all objects of a real cluster in which its samples have completed; needs --cluster and the rig |

A file that exists is never written again.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path

VOLUME = "0f6c2d7e-6d3e-4a52-9d6c-0a4e5b1f7c11"
CLOUD = {"secretName": "openstack", "cloudName": "openstack"}
FIRST = "40f5e9e"
OF_ONE_RELEASE = {FIRST: ["flatten"], "25a3c5f8": ["shortcut"]}


def main(release):
    from tests.stage.releases import GOLDEN, unpack

    folder = GOLDEN / release
    with tempfile.TemporaryDirectory() as temporary:
        tree = unpack(release, Path(temporary))
        if not (folder / "samples").exists():
            shutil.copytree(tree / "deploy/samples", folder / "samples")
        environment = {**os.environ, "PYTHONPATH": f"{tree}/operator:{tree}"}
        for name in ("runs", "policies", *OF_ONE_RELEASE.get(release, [])):
            if not (path := folder / f"{name}.jsonl").exists():
                command = [sys.executable, __file__, release, name]
                path.write_bytes(subprocess.check_output(command, cwd=tree, env=environment))
        if not (path := folder / "cluster.jsonl").exists() and "--cluster" in sys.argv:
            path.write_text("".join(f"{json.dumps(each)}\n" for each in cluster(release, tree)))


def cluster(release, tree):
    from tests.stage.installation import Installation
    from tests.stage.required import required_rig
    from tests.stage.site import Stage

    with Installation(Stage(required_rig()).site("a"), release) as old:
        old.complete_samples(tree)
        old.home.run("patch", "bank", "main", "--type=merge", "-p", '{"spec": {"catalog": {"interval": "5s"}}}')
        old.home.wait("bank", "main", lambda o: o["status"].get("catalog", {}).get("recoveryPoints") == 3, seconds=60)
        return old.objects()


# The rest runs in the tree of the release.


def runs(release, flattens=False):
    from tests.crash import simulation
    from tests.fakes import bank, transfers

    if release == FIRST:
        from cinderbank.api.v1alpha1 import backup_status, restore_status
        from cinderbank.api.v1alpha1.volume_backup import VolumeBackupSpec
        from cinderbank.api.v1alpha1.volume_restore import VolumeRestoreSpec
        from cinderbank.domain.facts import LostRanges
        from cinderbank.domain.record import Transport

        writers = {"VolumeBackup": backup_status.status_of, "VolumeRestore": restore_status.status_of}
        bank.sha512_of = transfers.sha512_of = lambda content: content.encode().hex()  # a status needs hex digits
    else:
        from cinderbank.backup.api import VolumeBackupSpec, VolumeBackupStatus
        from cinderbank.facts import LostRanges
        from cinderbank.restore.api import VolumeRestoreSpec, VolumeRestoreStatus
        from cinderbank.runs.record import Transport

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
        **({"qcow2": backup(transport="Qcow2")} if release == FIRST else {}),
    }
    salvage = scenarios["salvage"][0].transfers
    observe, lost = salvage.observe, LostRanges(1, 4096, ((8192, 12287),))
    salvage.observe = lambda: replace(found, lost=lost) if hasattr(found := observe(), "lost") else found
    if flattens:
        scenarios = {"flatten": restore(transport="Raw")}
        scenarios["flatten"][0].cloud.clones_images = True
        scenarios["flatten"][0].cloud.busy_with_children = False
    return states(scenarios, writers)


def states(scenarios, writers):
    for name, (site, kind, spec) in scenarios.items():
        status, step = None, None
        while True:
            result = site.tick()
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
    memory = site.stored.record.memory
    if digest := getattr(memory, "manifest_digest", None):
        memory = replace(memory, manifest_digest=f"sha256:{hashlib.sha256(digest.encode()).hexdigest()}")
    return write(memory, site.stored.report, before, 1, site.clock.now()).dump()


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


def shortcut(release):
    """Yields what is left if the operator is killed after any effect or tick, without the states that repeat."""
    from cinderbank.errors import OutcomeUnknown, Unavailable
    from tests.crash.test_shortcut import TROUBLES

    def late_image(site):
        TROUBLES["lost answer"](site)
        site.cloud.appear_late("image", 900)

    def disk_image(site):
        site.cloud.volumes[VOLUME].content = "qcow2 of 512 MiB: data"

    shared = {"no trouble": lambda site: None, **TROUBLES, "late image": late_image}
    troubles = {
        "VolumeBackup": shared | {"disk image": disk_image},
        "VolumeRestore": shared
        | {
            "encrypted type": lambda site: site.cloud.volume_types.append("luks"),
            "volume fails": lambda site: site.cloud.turn_out("volume", "error"),
            "volume refused": lambda site: site.faults.fail_next("create_volume", Unavailable("down")),
            "volume unanswered": lambda site: site.faults.fail_next(
                "create_volume", OutcomeUnknown("504"), when="after"
            ),
        },
    }
    known = set()
    for kind, of_kind in troubles.items():
        for name, trouble in of_kind.items():
            for state in on_the_shortcut(kind, name, trouble):
                status = state["object"]["status"]
                key = (
                    state["object"]["spec"],
                    [
                        (each["step"], each.get("seen"), bool(each.get("resourceID")))
                        for each in status.get("intents", [])
                    ],
                    [status.get(field) for field in ("phase", "imageProven", "volumeID")],
                    status.get("lastError", {}).get("reason"),
                    [
                        (each["status"], each["content"], [then for _, then in each["next"]])
                        for part in ("volumes", "snapshots", "images")
                        for each in state[part]
                    ],
                    [each["visible_at"] > state["time"] for each in state["images"]],
                    [(each["manifest"], each["sealed"]) for each in state["sessions"].values()],
                    (state["job"] or {}).get("kind"),
                )
                if repr(key) not in known:
                    known.add(repr(key))
                    yield state


def on_the_shortcut(kind, name, trouble):
    from cinderbank.api.volume_backup import VolumeBackupSpec, VolumeBackupStatus
    from cinderbank.api.volume_restore import VolumeRestoreSpec, VolumeRestoreStatus
    from cinderbank.facts import GIB, JobAbsent
    from cinderbank.restore.placement import Wanted
    from cinderbank.runs.transport import is_shortcut
    from tests.builders import BACKUP_ID
    from tests.crash import simulation
    from tests.fakes.bank import Session
    from tests.fakes.devices import FakeDevices

    if kind == "VolumeBackup":
        site, write = simulation.BackupSimulation(volume_id=VOLUME), VolumeBackupStatus.of
        site.cloud.volumes.clear()
        source = site.cloud.add_volume(VOLUME, status="in-use").facts()
        site.bank.sessions["0" * 26] = Session(VOLUME, False, True, True, content="data", size_bytes=GIB, source=source)
        spec = {"source": {"volumeID": VOLUME}, "cloudCredentialsRef": CLOUD, "bankRef": {"name": "main"}}
        spec = VolumeBackupSpec.read(spec, "spec")
    else:
        volume_type = "luks" if name == "encrypted type" else None
        site, write = simulation.RestoreSimulation(wanted=Wanted(volume_type)), VolumeRestoreStatus.of
        spec = {"source": {"bank": {"bankRef": {"name": "main"}, "backupID": BACKUP_ID}}, "cloudCredentialsRef": CLOUD}
        spec = VolumeRestoreSpec.read(spec | ({"target": {"volumeType": volume_type}} if volume_type else {}), "spec")
    [session] = site.bank.sessions.values()
    session.data_bytes, site.transfers.devices, found = GIB // 20, FakeDevices(site.cloud), []
    trouble(site)

    def note(step):
        if not is_shortcut(site.stored.record.memory):
            return
        status = status_of(site, write, found[-1]["object"]["status"] if found else None)
        job, ends_at = site.transfers._running or (site.transfers._ended, None)
        job = None if isinstance(job, JobAbsent) else {"kind": type(job).__name__, "of": asdict(job), "ends": ends_at}
        found.append({"scenario": name, "step": step, **state_of(site, kind, spec, status), "job": job})

    site.faults._crash = lambda number, when: when == "after" and note(site.faults.tried[number])
    simulation.run(site, each=lambda: note("tick"))
    assert found and site.stored.record.memory.outcome.phase == "Completed", name
    return found


def policies(release):
    if release == FIRST:
        from tests.unit.kube.test_policies import House
        from tests.unit.policy.children import volume

        verify = {"schedule": "0 5 * * *", "samplePercent": 10}
        spec = {"drill": {"every": 2}, "verify": verify, "retention": {"keepLast": 1}}
    else:
        from tests.unit.policy.children import volume

        if Path("tests/unit/policy/test_work.py").exists():  # before version 0.4.0
            from tests.unit.policy.test_work import House
        else:
            from tests.unit.controllers.policy.test_reconciler import House

        spec = {"drill": {"interval": "48h"}, "retention": {"keepLast": 1}}

    def state(scenario):
        return {"scenario": scenario, "time": house.clock.now(), "objects": house.kube.objects}

    house = House(**spec)
    house.days(2)
    yield state("between-runs")
    house = House(**spec)
    house.clouds.found = [volume(number) for number in range(1, 23)]  # more than one tick creates backups of
    house.clock.advance(86400)
    house.tick()
    yield state("during-a-run")
    if release == FIRST:
        from tests.crash.policy_simulation import GroupSimulation

        house = GroupSimulation()
        while not house.children():
            house.look()
        yield state("during-a-run-of-a-group")


if __name__ == "__main__":
    parts = {"runs": runs, "policies": policies, "flatten": partial(runs, flattens=True), "shortcut": shortcut}
    if sys.argv[-1] in parts:
        for line in parts[sys.argv[-1]](sys.argv[1]):
            print(json.dumps(line, default=str, separators=(",", ":")))
    else:
        main(sys.argv[1])
