"""Tests each rule of a restore, then every combination of statuses and flags."""

import itertools
import re
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from cinderbank.facts import (
    GIB,
    BackupId,
    BackupSelector,
    ChunkPresence,
    FreeQuota,
    JobAbsent,
    JobFailed,
    JobRunning,
    LostRanges,
    ResolvedBackup,
    SelectedBackup,
    SelectionFailure,
    TransferProgress,
    TransferSucceeded,
    UserMessage,
    VolumeId,
)
from cinderbank.restore import steps as r
from cinderbank.restore.image_properties import DeleteImageMetadata, NoteLosses, SetBootable, SetImageMetadata
from cinderbank.restore.placement import DryRunPlan, PlacementReason, PlacementRequest, PreflightFacts, VolumePlacement
from cinderbank.restore.rules import next_step, with_updated_state
from cinderbank.restore.steps import OnDelete, RestoreState
from cinderbank.runs import steps
from cinderbank.runs.intents import BACKUP_TAG, RESTORE_TAG
from cinderbank.runs.rules import existing_images
from cinderbank.runs.state import Phase, RunOutcome, Transport
from tests.builders import (
    LONG_AGO,
    found_backup,
    identity,
    image,
    intent,
    restore_observed,
    restore_request,
    restore_state,
    seen,
    volume,
)
from tests.fakes.clock import START

COMPLETED = RunOutcome(Phase.COMPLETED, "Restored", "", LONG_AGO)
FAILED = RunOutcome(Phase.FAILED, "VolumeFailed", "", LONG_AGO)
RUNNING = JobRunning(None, moved_at=START)
SUCCEEDED = TransferSucceeded(TransferProgress(GIB, GIB), b"data".hex())
JUST_NOW = START - timedelta(seconds=3)
NEW = RestoreState()
HANDED_OVER = restore_state(outcome=replace(COMPLETED, final=True), created_volume_id=VolumeId("new"))
STARTED = intent("transfer", resource_id="image")
PROVEN: dict[str, Any] = {"state": restore_state(seen("image"), STARTED, image_proven="image"), "images": [image()]}
CHOSEN = SelectedBackup(BackupId("01JD0000000000000000000009"), "site-a", LONG_AGO, "looked at 3")
BY_SELECTOR = {"request": restore_request(selector=BackupSelector(volume_id=VolumeId("old")))}
DRY = {"request": restore_request(dry_run=True), "identity": identity(has_finalizer=False)}
SURVEY = PreflightFacts(FreeQuota(1, 5), ChunkPresence(256, 256, 0))
PLAN = DryRunPlan(1, 4096, SURVEY.quota_left, SURVEY.chunks, ())


def made(status: str = "available", **changes: Any) -> Any:
    facts = {"id": VolumeId("new"), "status": status, "metadata": {RESTORE_TAG: "uid-1"}}
    return volume(**{**facts, **changes})


def with_volume(*volumes: Any, **changes: Any) -> dict[str, Any]:
    known = restore_state(seen("image"), seen("volume"), image_proven="image")
    return {"state": known, "volumes": volumes, **changes}


LINUX = volume(image_metadata={"os_type": "linux"})
HAD = {"state": restore_state(seen("image"), seen("volume"), source=LINUX)}
RESOLVED = ResolvedBackup(
    backup_id=CHOSEN.backup_id,
    bank_name="main",
    site="site-a",
    snapshot_at=LONG_AGO,
    reason="NewestThatFits",
    message="",
)
QCOW2 = {"transport": Transport.QCOW2}
ASKED = {"request": restore_request(transport=Transport.QCOW2)}
AS_QCOW2 = {"state": restore_state(seen("image"), seen("volume"), image_proven="image", **QCOW2)}
CONTENT_REFUSED = JobFailed("ImageContentRefused", "415", False)
NOT_CONVERTED = UserMessage("VOLUME_VOLUME_005_029", "must be the same", "new", START)
NO_HOST = UserMessage("VOLUME_VOLUME_001_003", "no host", "new", START)


def qcow2(status: str = "active", **changes: Any) -> Any:
    sizes = {"size_bytes": 1 << 20, "virtual_size_bytes": GIB} if status == "active" else {}
    return image(status, **{"disk_format": "qcow2", **sizes, **changes})


ROWS: list[tuple[str, dict[str, Any], type[steps.Step]]] = [
    ("done", {"state": restore_state(outcome=replace(COMPLETED, final=True))}, steps.RemoveFinalizer),
    ("done, onDelete Delete", {"state": restore_state(outcome=replace(COMPLETED, final=True)), "request": restore_request(on_delete=OnDelete.DELETE)}, steps.Idle),
    ("deleted, Detach", {"state": restore_state(outcome=replace(COMPLETED, final=True)), "identity": identity(deleting=True), "volumes": [made()]}, steps.RemoveFinalizer),
    ("deleted, Delete", {"state": HANDED_OVER, "identity": identity(deleting=True), "volumes": [made()], "request": restore_request(on_delete=OnDelete.DELETE)}, steps.DeleteVolume),
    ("deleted, Delete, in use", {"state": HANDED_OVER, "identity": identity(deleting=True), "volumes": [made("in-use")], "request": restore_request(on_delete=OnDelete.DELETE)}, steps.Wait),
    ("deleted, Delete, a copy of it", {"state": HANDED_OVER, "identity": identity(deleting=True), "volumes": [made(id=VolumeId("copy"))], "request": restore_request(on_delete=OnDelete.DELETE)}, steps.RemoveFinalizer),
    ("deleted, Delete, gone", {"state": restore_state(outcome=replace(COMPLETED, final=True)), "identity": identity(deleting=True), "request": restore_request(on_delete=OnDelete.DELETE)}, steps.RemoveFinalizer),
    ("deleted before it began", {"state": NEW, "identity": identity(deleting=True, has_finalizer=False)}, steps.Idle),
    ("restored, image left", {"state": restore_state(outcome=COMPLETED), "images": [image()], "volumes": [made()]}, steps.DeleteImage),
    ("restored, image gone", {"state": restore_state(outcome=COMPLETED), "volumes": [made()]}, r.UnpinReader),
    ("restored, unpinned", {"state": restore_state(seen("unpin"), outcome=COMPLETED), "volumes": [made()]}, steps.Finish),
    ("restored, deleted now", {"state": restore_state(outcome=COMPLETED), "volumes": [made()], "identity": identity(deleting=True)}, r.UnpinReader),
    ("failing, transfer runs", {"state": restore_state(outcome=FAILED), "transfer": RUNNING}, steps.CancelTransfer),
    ("failing, volume is a clone of the image", {"state": restore_state(outcome=FAILED), "images": [image()], "volumes": [made()]}, steps.DeleteVolume),
    ("failing, volume copies from the image", {"state": restore_state(outcome=FAILED), "images": [image()], "volumes": [made("downloading")]}, steps.DeleteImage),
    ("failing, volume still goes", {"state": restore_state(outcome=FAILED), "volumes": [made("downloading")]}, steps.Wait),
    ("failing, a volume may turn up", {"state": restore_state(intent("volume", at=JUST_NOW), outcome=FAILED)}, steps.Wait),
    ("failing, clean", {"state": restore_state(outcome=FAILED)}, r.UnpinReader),
    ("failing before it was pinned", {"state": replace(NEW, outcome=FAILED)}, steps.Finish),
    ("canceled", {"request": restore_request(cancel=True)}, steps.Conclude),
    ("deleted under way", {"identity": identity(deleting=True)}, steps.Conclude),
    ("no such backup", {"state": NEW}, steps.Conclude),
    ("too small", {"state": NEW, "found": found_backup(size_bytes=2 * GIB), "request": restore_request(size_gib=1)}, steps.Conclude),
    ("new", {"state": NEW, "found": found_backup(), "identity": identity(has_finalizer=False)}, steps.AddFinalizer),
    ("found", {"state": NEW, "found": found_backup()}, r.PinBackup),
    ("type that is not here", {"state": NEW, "found": found_backup(), "request": restore_request(wanted=PlacementRequest(volume_type="x"))}, steps.Conclude),
    ("selector, something fits", {"state": NEW, "selected": CHOSEN, **BY_SELECTOR}, r.Resolve),
    ("selector, something fits, no finalizer", {"state": NEW, "selected": CHOSEN, **BY_SELECTOR, "identity": identity(has_finalizer=False)}, r.Resolve),
    ("selector, nothing fits", {"state": NEW, "selected": SelectionFailure("NoBackupFits", "x"), **BY_SELECTOR}, steps.Conclude),
    ("selector, not looked", {"state": NEW, **BY_SELECTOR}, steps.Wait),
    ("selector, resolved", {"state": replace(NEW, resolved=RESOLVED), "found": found_backup(), **BY_SELECTOR}, r.PinBackup),
    ("selector, resolved and deleted since", {"state": replace(NEW, resolved=RESOLVED), **BY_SELECTOR}, steps.Conclude),
    ("dry run", {"state": NEW, "found": found_backup(), "survey": SURVEY, **DRY}, r.PinBackup),
    ("dry run, planned", {"state": restore_state(plan=PLAN), **DRY}, steps.Conclude),
    ("dry run, plan lost", {"state": restore_state(), **DRY}, steps.Conclude),
    ("dry run, ended, onDelete Delete", {"state": restore_state(plan=PLAN, outcome=replace(COMPLETED, final=True)), "identity": identity(has_finalizer=False), "request": restore_request(dry_run=True, on_delete=OnDelete.DELETE)}, steps.Idle),
    ("Qcow2 asked for and full", {"state": NEW, "found": found_backup(), "request": restore_request(transport=Transport.QCOW2)}, steps.Conclude),
    ("Qcow2 asked for, full, larger volume", {"state": NEW, "found": found_backup(), "request": restore_request(transport=Transport.QCOW2, size_gib=2)}, r.PinBackup),
    ("Raw asked for, a disk image inside", {"state": NEW, "found": found_backup(content_format="vmdk"), "request": restore_request(transport=Transport.RAW)}, steps.Conclude),
    ("full, a disk image inside", {"state": NEW, "found": found_backup(content_format="vmdk")}, steps.Conclude),
    ("full, a disk image inside, larger volume", {"state": NEW, "found": found_backup(content_format="vmdk"), "request": restore_request(size_gib=2)}, steps.Conclude),
    ("full, a disk image inside, larger volume, asked for", {"state": NEW, "found": found_backup(content_format="vmdk"), "request": restore_request(size_gib=2, transport=Transport.QCOW2)}, r.PinBackup),
    ("full, LUKS inside", {"state": NEW, "found": found_backup(content_format="luks")}, r.PinBackup),
    ("finalizer taken off", {"identity": identity(has_finalizer=False)}, steps.AddFinalizer),
    ("not pinned", {"state": replace(restore_state(), intents=())}, r.PinReader),
    ("pin without an answer", {"state": replace(restore_state(), intents=(intent("pin"),))}, r.PinReader),
    ("nothing yet", {}, r.CreateImage),
    ("image asked for", {"state": restore_state(intent("image", at=JUST_NOW))}, steps.Wait),
    ("image never came", {"state": restore_state(intent("image"))}, r.CreateImage),
    ("image vanished", {"state": restore_state(seen("image"))}, r.CreateImage),
    ("image vanished too often", {"state": restore_state(seen("image", tries=4))}, steps.Conclude),
    ("image queued", {"state": restore_state(seen("image")), "images": [image("queued")]}, r.StartTransfer),
    ("transfer runs", {"state": restore_state(seen("image")), "images": [image("saving")], "transfer": RUNNING}, steps.Wait),
    ("image saving, nobody sends", {"state": restore_state(seen("image")), "images": [image("saving")]}, steps.Wait),
    ("image saving, nobody sends for long", {"state": restore_state(seen("image"), intent("busy", at=START - timedelta(hours=1))), "images": [image("saving")]}, steps.DeleteImage),
    ("image killed", {"state": restore_state(seen("image")), "images": [image("killed")]}, steps.DeleteImage),
    ("image active, not proven", {"state": restore_state(seen("image")), "images": [image()]}, r.StartTransfer),
    ("image active and empty", {"state": restore_state(seen("image")), "images": [image(size_bytes=0)]}, steps.DeleteImage),
    ("image active and empty too often", {"state": restore_state(seen("image", tries=4)), "images": [image(size_bytes=0)]}, steps.Conclude),
    ("transfer succeeded", {"state": restore_state(seen("image"), STARTED), "images": [image()], "transfer": SUCCEEDED}, r.ProveImage),
    ("transfer succeeded, of another image", {"state": restore_state(seen("image"), intent("transfer", resource_id="other")), "images": [image()], "transfer": SUCCEEDED}, steps.CancelTransfer),
    ("transfer succeeded, other content", {"state": restore_state(seen("image"), STARTED), "images": [image()], "transfer": replace(SUCCEEDED, content_hash="x")}, steps.Conclude),
    ("transfer succeeded, image queued", {"state": restore_state(seen("image"), STARTED), "images": [image("queued")], "transfer": SUCCEEDED}, steps.ForgetTransfer),
    ("transfer failed", {"state": restore_state(seen("image")), "images": [image("queued")], "transfer": JobFailed("X", "x", True)}, steps.ForgetTransfer),
    ("transfer failed, image active", {"state": restore_state(seen("image")), "images": [image()], "transfer": JobFailed("X", "x", True)}, steps.DeleteImage),
    ("qcow2 image active, not proven", {"state": restore_state(seen("image"), **QCOW2), "images": [qcow2()]}, r.StartTransfer),
    ("qcow2 image active and empty", {"state": restore_state(seen("image"), **QCOW2), "images": [qcow2(size_bytes=0)]}, steps.DeleteImage),
    ("qcow2 image of another disk", {"state": restore_state(seen("image"), **QCOW2), "images": [qcow2(virtual_size_bytes=1)]}, steps.DeleteImage),
    ("qcow2 refused by Glance", {"state": restore_state(seen("image"), **QCOW2), "images": [qcow2("queued")], "transfer": CONTENT_REFUSED}, steps.FallBack),
    ("qcow2 refused by Glance, asked for", {"state": restore_state(seen("image"), **QCOW2), "images": [qcow2("queued")], "transfer": CONTENT_REFUSED, **ASKED}, steps.Conclude),
    ("raw refused by Glance", {"state": restore_state(seen("image")), "images": [image("queued")], "transfer": CONTENT_REFUSED}, steps.Conclude),
    ("qcow2 left from before, proven", {"state": restore_state(seen("image", tries=0), image_proven="image"), "images": [qcow2()]}, steps.DeleteImage),
    ("qcow2 left from before", {"state": restore_state(seen("image", tries=0)), "images": [qcow2("queued")]}, steps.DeleteImage),
    ("qcow2 left from before is gone", {"state": restore_state(seen("image", tries=0))}, r.CreateImage),
    ("qcow2 is all that this cloud makes", {"state": restore_state(seen("image", tries=4)), "images": [qcow2("queued")]}, steps.Conclude),
    ("bank away, image active", {"state": restore_state(seen("image")), "images": [image()], "transfer": JobFailed("BankUnavailable", "x", True)}, steps.ForgetTransfer),
    ("proven", PROVEN, r.CreateVolume),
    ("volume asked for", {**PROVEN, "state": restore_state(intent("volume", at=JUST_NOW), image_proven="image")}, steps.Wait),
    ("volume downloading", with_volume(made("downloading")), steps.Wait),
    ("volume downloading for ever", with_volume(made("downloading"), state=restore_state(seen("volume", at=START - timedelta(hours=9)))), steps.Conclude),
    ("volume failed", with_volume(made("error")), steps.DeleteVolume),
    ("volume not made of qcow2", with_volume(made("error"), messages=[NOT_CONVERTED], **AS_QCOW2), steps.FallBack),
    ("volume not made of qcow2, asked for", with_volume(made("error"), messages=[NOT_CONVERTED], **AS_QCOW2, **ASKED), steps.DeleteVolume),
    ("volume not made of qcow2, falling back", with_volume(made("error"), messages=[NOT_CONVERTED], state=restore_state(seen("volume", tries=0))), steps.DeleteVolume),
    ("volume found no host", with_volume(made("error"), messages=[NO_HOST], **AS_QCOW2), steps.DeleteVolume),
    ("volume failed too often", with_volume(made("error"), state=restore_state(seen("volume", tries=4))), steps.Conclude),
    ("volume vanished", {**PROVEN, "state": restore_state(seen("volume"), image_proven="image")}, r.CreateVolume),
    ("volume bootable, source not", with_volume(made(bootable=True)), SetBootable),
    ("volume not bootable, asked for", with_volume(made(), request=restore_request(bootable=True)), SetBootable),
    ("bootable cannot be set", with_volume(made(bootable=True), state=restore_state(intent("bootable", tries=4))), NoteLosses),
    ("volume has the image's metadata", with_volume(made(image_metadata={"image_id": "x"})), DeleteImageMetadata),
    ("volume has not what the old one had", with_volume(made(), **HAD), SetImageMetadata),
    ("volume has another value", with_volume(made(image_metadata={"os_type": "x"}), **HAD), SetImageMetadata),
    ("volume has both", with_volume(made(image_metadata={"os_type": "x", "image_id": "y"}), **HAD), DeleteImageMetadata),
    ("volume has what the old one had", with_volume(made(image_metadata={"os_type": "linux"}), **HAD), steps.Conclude),
    ("image metadata cannot be set", with_volume(made(), state=restore_state(intent("set-image-metadata", tries=4), source=LINUX)), NoteLosses),
    ("volume ready", with_volume(made()), steps.Conclude),
    ("volume attached at once", with_volume(made("in-use")), steps.Conclude),
]  # fmt: skip


@pytest.mark.parametrize(("observed", "step"), [row[1:] for row in ROWS], ids=[r[0] for r in ROWS])
def test_rule(observed: dict[str, Any], step: type[steps.Step]) -> None:
    assert type(next_step(restore_observed(**observed))) is step


def created(**changes: Any) -> r.CreateVolume:
    step = next_step(restore_observed(**{**PROVEN, **changes}))
    assert isinstance(step, r.CreateVolume)
    return step


LOST = LostRanges(2, 8192, ((0, 4095), (12288, 16383)))


def test_what_was_salvaged_is_remembered_and_told() -> None:
    proving = restore_observed(
        request=restore_request(salvage=True),
        state=restore_state(seen("image"), STARTED),
        images=[image()],
        transfer=replace(SUCCEEDED, lost=LOST),
    )
    assert next_step(proving) == r.ProveImage(image().id, LOST)
    unasked = next_step(replace(proving, request=restore_request()))
    assert isinstance(unasked, steps.Conclude)
    assert unasked.outcome.phase is Phase.FAILED
    done = next_step(restore_observed(state=restore_state(seen("image"), lost=LOST), volumes=[made()]))
    assert isinstance(done, steps.Conclude)
    assert done.outcome.reason == "Salvaged"
    assert "8192 bytes in 2 ranges" in done.outcome.message


@pytest.mark.parametrize("salvage", [True, False])
def test_the_transfer_is_told_whether_to_salvage(salvage: bool) -> None:
    step = next_step(
        restore_observed(
            request=restore_request(salvage=salvage), state=restore_state(seen("image")), images=[image("queued")]
        )
    )
    assert isinstance(step, r.StartTransfer)
    assert step.salvage is salvage


LINE = {
    "cinderbank.io/restored-backup-id": restore_request().backup_id,
    "cinderbank.io/restored-from": "source",
    "cinderbank.io/restored-from-backup": restore_request().backup_id,
    "cinderbank.io/origin": "source",
    "cinderbank.io/restored-at": "2026-11-22T12:00:00Z",
}


def test_the_new_volume_is_like_the_old_one() -> None:
    source = volume(
        description="shop database",
        metadata={
            "app": "shop",
            BACKUP_TAG: "01",
            "cinderbank.io/x": "y",
            "attached_mode": "rw",
            "cinder.csi.openstack.org/cluster": "old",
            "csi.storage.k8s.io/pvc/name": "data",
            "readonly": "False",
        },
    )
    step = created(
        state=restore_state(
            image_proven="image",
            source=source,
            size_bytes=3 * GIB,
            placement=VolumePlacement("ssd", PlacementReason.SAME_NAME, None, PlacementReason.DEFAULT),
        ),
        images=[image(size_bytes=3 * GIB)],
    )
    assert (step.name, step.description, step.size_gib) == ("db", "shop database", 3)
    assert (step.volume_type, step.availability_zone) == ("ssd", None)
    assert step.metadata == {"app": "shop", RESTORE_TAG: "uid-1", **LINE}


def test_a_salvaged_volume_is_not_marked_with_its_backup() -> None:
    placed = VolumePlacement(None, PlacementReason.DEFAULT, None, PlacementReason.DEFAULT)
    step = created(request=restore_request(salvage=True), state=restore_state(image_proven="image", placement=placed))
    assert LINE.keys() - step.metadata.keys() == {"cinderbank.io/restored-backup-id"}


def test_what_was_asked_for_wins() -> None:
    asked = restore_request(
        volume_name="db-copy",
        description="",
        wanted=PlacementRequest("nvme", "az2"),
        size_gib=9,
        metadata={"app": "drill", RESTORE_TAG: "forged"},
    )
    placed = VolumePlacement("nvme", PlacementReason.REQUESTED, "az2", PlacementReason.REQUESTED)
    step = created(request=asked, state=restore_state(image_proven="image", placement=placed))
    assert (step.name, step.description, step.size_gib) == ("db-copy", "", 9)
    assert (step.volume_type, step.availability_zone) == ("nvme", "az2")
    assert step.metadata == {"app": "drill", RESTORE_TAG: "uid-1", **LINE}


def test_a_dry_run_tells_what_it_found() -> None:
    short = PreflightFacts(FreeQuota(0, 0), ChunkPresence(256, 256, 3))
    look = restore_observed(state=NEW, found=found_backup(data_bytes=4096), survey=short, **DRY)
    pinned = next_step(look)
    assert isinstance(pinned, r.PinBackup) and pinned.plan is not None
    assert pinned.plan.bytes_to_move == 4096
    told = [warned.reason for warned in pinned.plan.warnings]
    assert told == ["VolumeTypeSubstituted", "QuotaTooSmall", "BackupDamaged"]
    done = next_step(replace(look, state=restore_state(plan=pinned.plan)))
    assert isinstance(done, steps.Conclude)
    assert (done.outcome.phase, done.outcome.reason) == (Phase.COMPLETED, "DryRun")
    assert "3 of 256 checked chunks" in done.outcome.message


def test_what_could_not_be_put_back_is_told() -> None:
    tried = (intent("set-image-metadata", tries=4), intent("bootable", tries=4))
    done = next_step(restore_observed(**with_volume(made(bootable=True), state=restore_state(*tried, source=LINUX))))
    assert isinstance(done, NoteLosses)
    assert re.fullmatch(r"bootable[^;]*false; image metadata[^;]*\(os_type\)", done.message)


def test_what_both_have_stays() -> None:
    """Cinder says of every volume of an image whether it has verified a signature."""
    said = {"signature_verified": "False"}
    known = restore_state(source=volume(image_metadata=said))
    look = restore_observed(**with_volume(made(image_metadata=said), state=known))
    assert isinstance(next_step(look), steps.Conclude)
    other = restore_observed(**with_volume(made(image_metadata={"signature_verified": "x"})))
    assert isinstance(next_step(other), DeleteImageMetadata)


@pytest.mark.parametrize(
    "key", ["cinder_encryption_key_id", "os_glance_x", "img_signature", "signature_verified", "bad,key"]
)
def test_keys_that_are_never_put_back(key: str) -> None:
    known = restore_state(source=volume(image_metadata={key: "x"}))
    step = next_step(restore_observed(**with_volume(made(), state=known)))
    assert isinstance(step, steps.Conclude) if key == "signature_verified" else f"omitted ({key})" in step.message


def test_the_new_volume_is_known_from_the_first_sight() -> None:
    assert with_updated_state(restore_observed(**with_volume(made("creating")))).state.created_volume_id == "new"
    assert with_updated_state(restore_observed(**with_volume(made("error")))).state.created_volume_id is None


VOLUMES = ("creating", "downloading", "available", "in-use", "error", "error_deleting", "deleting")
IMAGES = ("queued", "saving", "active", "killed", "deactivated", "pending_delete", "importing")
TRANSFERS = (JobAbsent(), RUNNING, SUCCEEDED, JobFailed("X", "x", True), CONTENT_REFUSED)
STATES = (
    NEW,
    restore_state(),
    restore_state(seen("image"), STARTED),
    restore_state(seen("image"), STARTED, image_proven="image"),
    restore_state(seen("image"), seen("volume"), image_proven="image"),
    restore_state(seen("image", tries=9), seen("volume", tries=9)),
    restore_state(seen("image"), STARTED, image_proven="image", **QCOW2),
    restore_state(outcome=COMPLETED),
    restore_state(outcome=FAILED),
    restore_state(outcome=replace(COMPLETED, final=True)),
)


def test_every_combination_has_a_safe_step() -> None:
    for mem, volume_status, image_status, transfer, leaving in itertools.product(
        STATES, (None, *VOLUMES), (None, *IMAGES), TRANSFERS, (False, True)
    ):
        look = restore_observed(
            state=mem,
            identity=identity(deleting=leaving),
            request=restore_request(cancel=leaving),
            volumes=() if volume_status is None else (made(volume_status),),
            images=() if image_status is None else (image(image_status),),
            transfer=transfer,
            found=found_backup(),
        )
        assert_safe(look, next_step(look), leaving)


def test_no_combination_lets_a_dry_run_make_anything() -> None:
    for mem, plan, has_finalizer in itertools.product(STATES, (None, PLAN), (False, True)):
        look = restore_observed(
            state=replace(mem, plan=plan),
            identity=identity(has_finalizer=has_finalizer),
            request=restore_request(dry_run=True),
            found=found_backup(),
            survey=SURVEY,
        )
        step = next_step(look)
        assert not isinstance(step, steps.Effect) or isinstance(step, r.UnpinReader), step


def assert_safe(o: r.RestoreObserved, step: steps.Step, leaving: bool) -> None:
    outcome = o.state.outcome
    creates = (r.PinReader, r.CreateImage, r.StartTransfer, r.CreateVolume)
    if outcome is not None or leaving:
        assert not isinstance(step, creates)
    match step:
        case r.CreateImage():
            assert not existing_images(o.images)
        case r.StartTransfer():
            assert isinstance(o.transfer, JobAbsent)
        case r.CreateVolume():
            assert not o.volumes and o.state.image_proven == step.image_id
        case steps.DeleteVolume():
            failed = o.volumes[0].status.startswith("error")
            assert failed or (outcome is not None and outcome.phase is not Phase.COMPLETED)
        case steps.DeleteImage():
            proven = o.state.image_proven == step.resource_id
            assert outcome is not None or not proven or o.images[0].status != "active"
        case steps.Finish():
            assert outcome is not None and not existing_images(o.images)
            assert outcome.phase is Phase.COMPLETED or not o.volumes
        case steps.Wait():
            assert 0 < step.seconds <= 300 and step.reason and step.message
        case _:
            pass
