"""What a repeated restore skips, continues and refuses."""

from dataclasses import replace

from cinderbank.api.run_status import SourceVolume
from cinderbank.client.restore.plan import COMMAND_ANNOTATION
from cinderbank.client.restore.requests import ServerRequest
from cinderbank.client.server.plan import RESTORED_FROM_KEY
from cinderbank.client.server.project_state import ProjectState, VolumeNeed
from cinderbank.errors import InvalidSpec
from cinderbank.facts import PointKey, ServerFacts, VolumeFacts
from cinderbank.lineage import RESTORE_UID, RESTORED_BACKUP_ID, UNWRITTEN_AT, root_disk_id
from cinderbank.runs.intents import UNFINISHED
from tests.tables import for_each_row
from tests.unit.client.server.test_selection import DB, catalog, described

UEFI = {"hw_firmware_type": "uefi"}
SOURCE = SourceVolume(id="db", size_gib=1, bootable=True, image_metadata=UEFI)
MARKS = {RESTORED_BACKUP_ID: "db@0", RESTORE_UID: "uid", UNWRITTEN_AT: "t1"}
CREATE = ServerRequest(server=["*"], create_server=True)
VOLUME = VolumeFacts(
    id="v",
    name="db",
    status="available",
    size_gib=1,
    bootable=True,
    image_metadata=UEFI,
    metadata=MARKS,
    updated_at="t1",
)
[MATCHED] = catalog(DB).select("a").servers
NAMED = replace(MATCHED, is_named=True)
OUTDATED = replace(MATCHED, outdated="old")
[STOPPED] = catalog(described(DB, state="SHUTOFF")).select("a").servers
PEER = ServerFacts(id="peer", name="peer", project_id="project")
ORIGINAL = ServerFacts(id="db", name="renamed", project_id="project", status="SHUTOFF")


def copy(mark="db/h0", **fields):
    return ServerFacts(
        id="copy", name="db", project_id="project", metadata={RESTORED_FROM_KEY: mark}, volume_ids=("v",), **fields
    )


def volume(**changes):
    return replace(VOLUME, **changes)


def restore(phase=None, command="other", **spec):
    status = {"volumeID": "v", "conditions": [{"type": "Ready", "status": str(phase == "Completed")}]}
    return {
        "kind": "VolumeRestore",
        "metadata": {"name": "r", "uid": "uid", "annotations": {COMMAND_ANNOTATION: command}},
        "spec": {"source": {"bank": {"backupID": "db@0"}}, **spec},
        "status": status | ({"outcome": {"phase": phase}} if phase else {}),
    }


BEGUN = {"runs": [restore("Completed", "this")], "volumes": [VOLUME]}


@for_each_row(
    {
        "nothing exists": (MATCHED, {}, "Create"),
        "a name proves nothing": (MATCHED, {"servers": [copy("")]}, "Create"),
        "nor does another server of the run": (MATCHED, {"servers": [copy("web/h0")]}, "Create"),
        "the original exists": (MATCHED, {"servers": [ORIGINAL]}, "OriginalExists"),
        "an outdated original exists": (OUTDATED, {"servers": [ORIGINAL]}, "OriginalExists"),
        "the original's cell is down": (MATCHED, {"unreachable_ids": ["db"]}, "NotPossible"),
        "restored from this set": (MATCHED, {"servers": [copy()]}, "AlreadyRestored"),
        "its build has failed": (MATCHED, {"servers": [copy(status="ERROR")]}, "NotPossible"),
        "but a second has not": (MATCHED, {"servers": [copy(status="ERROR"), copy()]}, "AlreadyRestored"),
        "it is being deleted": (MATCHED, {"servers": [copy(task_state="deleting")]}, "NotPossible"),
        "restored from another set": (MATCHED, {"servers": [copy("db/h9")]}, "NotPossible"),
        "no complete set": (replace(MATCHED, error=InvalidSpec("none")), {}, "NotPossible"),
        "outdated": (OUTDATED, {}, "Outdated"),
        "stopped": (STOPPED, {}, "Stopped"),
        "stopped, but named": (replace(STOPPED, is_named=True), {}, "Create"),
        "stopped, and restored since": (STOPPED, {"servers": [copy()]}, "AlreadyRestored"),
        "named": (NAMED, {"servers": [ORIGINAL, copy()]}, "Create"),
        "named, and created before a kill": (NAMED, {"servers": [copy()], **BEGUN}, "AlreadyRestored"),
    }
)
def test_the_action_for_a_server(selected, state, expected):
    assert ProjectState(command="this", **state).step_for(selected, CREATE).action == expected


@for_each_row(
    {
        "stopped": (STOPPED, {}, "Stopped", True),
        "stopped, and accepted": (STOPPED, {"skip_stopped": True}, "Stopped", False),
        "stopped, and wanted": (STOPPED, {"start_stopped": True}, "Create", False),
        "stopped, and no server is wanted": (STOPPED, {"create_server": False}, "VolumesOnly", False),
        "outdated": (OUTDATED, {}, "Outdated", True),
        "outdated, and accepted": (OUTDATED, {"skip_outdated": True}, "Outdated", False),
        "outdated, with proof": (replace(OUTDATED, is_retired=True), {}, "Outdated", False),
    }
)
def test_a_server_that_is_left_out_needs_proof_or_an_option(selected, options, action, is_problem):
    step = ProjectState().step_for(selected, replace(CREATE, **options))
    assert (step.action, step.is_problem) == (action, is_problem)


@for_each_row(
    {
        "marked": ([VOLUME], [], "v"),
        "attached and detached since": ([volume(updated_at="t2")], [], "new"),
        "without proof": ([volume(metadata={RESTORED_BACKUP_ID: "db@0"})], [], "new"),
        "written, beside one that is not": ([volume(id="written", updated_at="t2"), VOLUME], [], "v"),
        "completed before a kill, and written since": (
            [volume(updated_at="t2")],
            [restore("Completed", "this")],
            "new",
        ),
        "only the name is the same": ([volume(metadata={})], [], "new"),
        "of another backup": ([volume(metadata={RESTORED_BACKUP_ID: "db@9"})], [], "new"),
        "failed": ([volume(status="error")], [], "new"),
        "half written by a job": ([volume(metadata=MARKS | {UNFINISHED: "true"})], [], "refused"),
        "half written by Cinder": ([volume(status="downloading")], [], "refused"),
        "not bootable yet": ([volume(bootable=False)], [], "refused"),
        "without its firmware type yet": ([volume(image_metadata={})], [], "refused"),
        "a free copy is preferred": ([volume(id="used", server_ids=("x",)), VOLUME], [], "v"),
        "but a shared one even more": ([VOLUME, volume(id="shared", server_ids=("peer",))], [], "shared"),
        "its restore still runs": ([VOLUME], [restore()], "continued"),
        "its restore is canceled": ([VOLUME], [restore(cancel=True)], "new"),
        "its restore has failed": ([VOLUME], [restore("Failed", "this")], "new"),
        "completed before a kill": ([VOLUME], [restore("Completed", "this")], "continued"),
        "completed, and deleted since": ([], [restore("Completed", "this")], "new"),
        "a dry run": ([], [restore(dryRun=True)], "new"),
        "a drill": ([], [restore(drill=True)], "new"),
        "a salvage": ([], [restore(salvage=True)], "new"),
        "a standby's update": ([], [restore(standby="Update")], "new"),
        "a PVC's restore": ([], [restore(target={"persistentVolumeClaim": {"name": "p"}})], "new"),
    }
)
def test_what_stands_in_for_the_restore_of_a_backup(volumes, runs, expected):
    need = VolumeNeed(is_shared=True, peer_copies=[PEER])
    work = ProjectState(volumes=volumes, runs=runs, command="this").earlier_work("db@0", SOURCE, need)
    found = (work.run and "continued") or (work.problem and "refused") or (work.volume and work.volume.id)
    assert (found or "new") == expected


def test_a_named_server_gets_only_the_volumes_of_its_own_command():
    assert (
        ProjectState(command="this", **BEGUN).earlier_work("db@0", SOURCE, VolumeNeed(is_named=True)).volume == VOLUME
    )
    assert ProjectState(command="next", **BEGUN).earlier_work("db@0", SOURCE, VolumeNeed(is_named=True)).volume is None


@for_each_row(
    {
        "its peer has it": (volume(server_ids=("peer",)), "v"),
        "nobody has used it yet": (VOLUME, "v"),
        "its peer had it, and is gone": (volume(updated_at="t2"), None),
        "its own earlier copy has it too": (volume(server_ids=("peer", "twin")), None),
        "another server has it": (volume(server_ids=("inspector",)), None),
        "it is the original": (volume(id="db", metadata={}, server_ids=("peer",)), None),
    }
)
def test_the_shared_volume_of_a_named_server(found, expected):
    need = VolumeNeed(is_named=True, is_shared=True, peer_copies=[PEER], own_copies=[replace(PEER, id="twin")])
    work = ProjectState(volumes=[found]).earlier_work("db@0", SOURCE, need)
    assert (work.volume and work.volume.id) == expected and not work.problem


def test_the_lost_volumes_of_an_existing_original_are_named():
    volume_ids = (root_disk_id("db"), "kept", "broken", "deleted")
    members = tuple(replace(MATCHED.server_set.members[0], key=PointKey("a", "b", each)) for each in volume_ids)
    selected = replace(MATCHED, server_set=replace(MATCHED.server_set, members=members))
    state = ProjectState([ORIGINAL], volumes=[volume(id="kept"), volume(id="broken", status="error")])
    assert state.step_for(selected, CREATE).message.endswith("does not attach them: broken, deleted")
