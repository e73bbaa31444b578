"""Tests each rule of a backup, then every combination of statuses and flags."""

import itertools
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from cinderbank.backup import steps as b
from cinderbank.backup.rules import next_step, with_updated_state
from cinderbank.backup.steps import BackupState, DeletionPolicy, Incremental
from cinderbank.facts import (
    GIB,
    BankFacts,
    JobAbsent,
    JobFailed,
    JobRunning,
    TransferProgress,
    TransferSucceeded,
    UserMessage,
    VolumeId,
)
from cinderbank.runs import steps
from cinderbank.runs.rules import existing_images
from cinderbank.runs.state import Phase, RecordedError, RunOutcome, RunState, Transport
from cinderbank.runs.steps import ChooseTransport
from cinderbank.runs.transport.glance import UploadToImage
from tests.builders import (
    BACKUP_ID,
    LONG_AGO,
    backup_observed,
    backup_request,
    identity,
    image,
    intent,
    seen,
    snapshot,
    snapshotted,
    state,
    temporary_volume,
    volume,
)
from tests.fakes.clock import START
from tests.sweeps import sample_and_all

COMMITTED = BankFacts(manifest=True, committed=True)
PLANTED = "the manifest is not encrypted, and this bank has a key"
PLANTED_AND_COMMITTED = BankFacts(True, True, committed=True, not_ours=PLANTED)
COMPLETED = RunOutcome(Phase.COMPLETED, "Committed", "", LONG_AGO)
FAILED = RunOutcome(Phase.FAILED, "VolumeFailed", "", LONG_AGO)
RUNNING = JobRunning(None, moved_at=START)
SUCCEEDED = TransferSucceeded(TransferProgress(GIB, GIB), "abc")
JUST_NOW = START - timedelta(seconds=3)
NEW = BackupState()


def final(outcome: RunOutcome) -> RunOutcome:
    return replace(outcome, final=True)


def request(**changes: Any) -> dict[str, Any]:
    return {"request": backup_request(**changes)}


VDI = {"transport": Transport.VDI}
ASKED = request(transport=Transport.VDI)


def vdi(status: str = "active", **changes: Any) -> Any:
    sizes = {"size_bytes": 1 << 20, "virtual_size_bytes": GIB} if status == "active" else {}
    return image(status, **{"disk_format": "vdi", **sizes, **changes})


ROWS: list[tuple[str, dict[str, Any], type[steps.Step]]] = [
    # ended
    ("done", {"state": state(outcome=final(COMPLETED)), "identity": identity(has_finalizer=False)}, steps.Idle),
    ("done, Retain", {"state": state(outcome=final(COMPLETED))}, steps.RemoveFinalizer),
    (
        "done, Delete",
        {"state": state(outcome=final(COMPLETED)), **request(deletion_policy=DeletionPolicy.DELETE)},
        steps.Idle,
    ),
    (
        "done, policy changed to Delete",
        {
            "state": state(outcome=final(COMPLETED)),
            "identity": identity(has_finalizer=False),
            **request(deletion_policy=DeletionPolicy.DELETE),
        },
        steps.AddFinalizer,
    ),
    (
        "deleted, Delete",
        {
            "state": state(outcome=final(COMPLETED)),
            "identity": identity(deleting=True),
            **request(deletion_policy=DeletionPolicy.DELETE),
        },
        b.DeleteFromBank,
    ),
    (
        "deleted, Delete, freed",
        {
            "state": state(seen("free"), outcome=final(COMPLETED)),
            "identity": identity(deleting=True),
            **request(deletion_policy=DeletionPolicy.DELETE),
        },
        steps.RemoveFinalizer,
    ),
    (
        "deleted, Delete, held",
        {
            "state": state(outcome=final(COMPLETED)),
            "identity": identity(deleting=True),
            **request(deletion_policy=DeletionPolicy.DELETE, hold=True),
        },
        steps.Wait,
    ),
    (
        "deleted, Retain",
        {"state": state(outcome=final(COMPLETED)), "identity": identity(deleting=True)},
        steps.RemoveFinalizer,
    ),
    (
        "failed, Delete: nothing is in the bank",
        {"state": state(outcome=final(FAILED)), **request(deletion_policy=DeletionPolicy.DELETE)},
        steps.RemoveFinalizer,
    ),
    # untouched
    (
        "deleted before it began",
        {"state": NEW, "identity": identity(deleting=True, has_finalizer=False)},
        steps.Idle,
    ),
    # committed and ending
    ("sealed", {"bank": COMMITTED}, steps.Conclude),
    ("sealed while failing", {"bank": COMMITTED, "state": state(outcome=FAILED)}, steps.Conclude),
    ("sealed while canceled", {"bank": COMMITTED, **request(cancel=True)}, steps.Conclude),
    (
        "failed, somebody else's seal is left as it is",
        {"bank": PLANTED_AND_COMMITTED, "state": state(seen("session"), outcome=FAILED)},
        steps.Finish,
    ),
    (
        "failed, somebody else's manifest goes with our session",
        {
            "bank": BankFacts(True, True, not_ours=PLANTED),
            "state": state(seen("session"), outcome=FAILED),
        },
        b.DiscardSession,
    ),
    ("committed, transfer known", {"state": state(outcome=COMPLETED), "transfer": SUCCEEDED}, steps.CancelTransfer),
    ("committed, image left", {"state": state(outcome=COMPLETED), "images": [image()], "volumes": [temporary_volume()]}, steps.DeleteImage),
    ("committed, volume left", {"state": state(outcome=COMPLETED), "volumes": [temporary_volume()], "snapshots": [snapshot()]}, steps.DeleteVolume),
    ("committed, volume goes", {"state": state(outcome=COMPLETED), "volumes": [temporary_volume("deleting")], "snapshots": [snapshot()]}, steps.Wait),
    ("committed, snapshot left", {"state": state(outcome=COMPLETED), "snapshots": [snapshot()]}, steps.DeleteSnapshot),
    (
        "committed, snapshot deleted a moment ago",
        {
            "state": state(intent("delete-snapshot", at=JUST_NOW, resource_id="snap"), outcome=COMPLETED),
            "snapshots": [snapshot()],
        },
        steps.Wait,
    ),
    (
        "committed, snapshot came back",
        {
            "state": state(intent("delete-snapshot", resource_id="snap"), outcome=COMPLETED),
            "snapshots": [snapshot()],
        },
        steps.DeleteSnapshot,
    ),
    ("committed, image is pending_delete", {"state": state(outcome=COMPLETED), "images": [image("pending_delete")]}, steps.Finish),
    ("committed, nothing left", {"state": state(outcome=COMPLETED)}, steps.Finish),
    ("committed, an image may turn up", {"state": state(intent("image", at=JUST_NOW), outcome=COMPLETED)}, steps.Wait),
    ("committed, bank away", {"state": state(outcome=COMPLETED), "bank": None}, steps.Finish),
    ("failing, transfer runs", {"state": state(outcome=FAILED), "transfer": RUNNING}, steps.CancelTransfer),
    ("failing, cloud clean", {"state": state(outcome=FAILED)}, b.DiscardSession),
    ("failing, a seal may go through", {"state": state(intent("seal", at=JUST_NOW), outcome=FAILED)}, steps.Wait),
    ("failing, bank away", {"state": state(outcome=FAILED), "bank": None}, steps.BackOff),
    ("failing, all clean", {"state": state(seen("discard"), outcome=FAILED), "bank": BankFacts()}, steps.Finish),
    ("failing, nothing ever", {"state": replace(NEW, outcome=FAILED)}, steps.Finish),
    # canceled
    ("canceled", request(cancel=True), steps.Conclude),
    ("deleted under way", {"identity": identity(deleting=True)}, steps.Conclude),
    ("canceled, sealed or not unknown", {"bank": None, "state": state(intent("seal")), **request(cancel=True)}, steps.BackOff),
    # source
    ("new", {"state": NEW, "identity": identity(has_finalizer=False)}, steps.AddFinalizer),
    ("new, guarded", {"state": NEW}, b.PinSource),
    ("no volume", {"state": NEW, "source": None}, steps.Conclude),
    ("two volumes", {"state": NEW, "source": None, "source_ids": (VolumeId("1"), VolumeId("2"))}, steps.Conclude),
    ("encrypted", {"state": NEW, "source": volume(encrypted=True)}, steps.Conclude),
    ("finalizer taken off", {"identity": identity(has_finalizer=False)}, steps.AddFinalizer),
    # session
    ("no session", {"state": replace(state(), intents=()), "bank": BankFacts()}, b.OpenSession),
    ("session swept", {"bank": BankFacts()}, steps.Conclude),
    # transport
    ("not chosen", {"state": state(transport=None)}, ChooseTransport),
    ("not chosen, no session", {"state": replace(state(transport=None), intents=()), "bank": BankFacts()}, b.OpenSession),
    # snapshot
    ("nothing yet", {}, b.CreateSnapshot),
    ("source available", {"source": volume(status="available")}, b.CreateSnapshot),
    ("source busy", {"source": volume(status="extending")}, steps.Wait),
    ("source busy for long", {"source": volume(status="extending"), "state": state(intent("busy", at=START - timedelta(hours=1)))}, steps.Conclude),
    ("source in error", {"source": volume(status="error_restoring")}, steps.Conclude),
    ("source gone", {"source": None}, steps.Conclude),
    ("snapshot asked for", {"state": state(intent("snapshot", at=JUST_NOW))}, steps.Wait),
    ("snapshot never came", {"state": state(intent("snapshot"))}, b.CreateSnapshot),
    ("snapshot creating", {"state": state(seen("snapshot")), "snapshots": [snapshot("creating")]}, steps.Wait),
    ("snapshot creating for long", {"state": state(seen("snapshot", at=START - timedelta(hours=1))), "snapshots": [snapshot("creating")]}, steps.Conclude),
    ("snapshot failed", {"state": state(seen("snapshot")), "snapshots": [snapshot("error")]}, steps.DeleteSnapshot),
    ("snapshot failed too often", {"state": state(seen("snapshot", tries=4)), "snapshots": [snapshot("error")]}, steps.Conclude),
    ("snapshot lost", {"state": snapshotted()}, steps.Conclude),
    # volume
    ("snapshot available", {"state": snapshotted(), "snapshots": [snapshot()]}, b.CreateVolume),
    ("volume asked for", {"state": snapshotted(intent("volume", at=JUST_NOW)), "snapshots": [snapshot()]}, steps.Wait),
    ("volume never came", {"state": snapshotted(intent("volume")), "snapshots": [snapshot()]}, b.CreateVolume),
    ("volume creating", {"state": snapshotted(seen("volume")), "snapshots": [snapshot()], "volumes": [temporary_volume("creating")]}, steps.Wait),
    ("volume creating for long", {"state": snapshotted(seen("volume", at=START - timedelta(hours=2))), "volumes": [temporary_volume("creating")]}, steps.Conclude),
    ("volume failed", {"state": snapshotted(seen("volume")), "snapshots": [snapshot()], "volumes": [temporary_volume("error")]}, steps.DeleteVolume),
    ("volume failed too often", {"state": snapshotted(seen("volume", tries=4)), "snapshots": [snapshot()], "volumes": [temporary_volume("error")]}, steps.Conclude),
    ("volume vanished", {"state": snapshotted(seen("volume")), "snapshots": [snapshot()]}, b.CreateVolume),
    ("volume vanished, snapshot too", {"state": snapshotted(seen("volume"))}, steps.Conclude),
    # image
    ("volume available", {"state": snapshotted(seen("volume")), "volumes": [temporary_volume()]}, UploadToImage),
    ("volume available, snapshot gone", {"state": snapshotted(seen("volume")), "volumes": [temporary_volume()], "snapshots": []}, UploadToImage),
    ("upload asked for", {"state": snapshotted(seen("volume"), intent("image", at=JUST_NOW)), "volumes": [temporary_volume()]}, steps.Wait),
    ("upload under way, no image seen", {"state": snapshotted(seen("volume"), intent("image")), "volumes": [temporary_volume("uploading")]}, steps.Wait),
    ("image saving", {"state": snapshotted(seen("volume"), seen("image")), "volumes": [temporary_volume("uploading")], "images": [image("saving")]}, steps.Wait),
    ("image queued for ever", {"state": snapshotted(seen("volume"), seen("image", at=START - timedelta(hours=7))), "volumes": [temporary_volume("uploading")], "images": [image("queued")]}, steps.Conclude),
    ("image abandoned", {"state": snapshotted(seen("volume"), seen("image")), "volumes": [temporary_volume()], "images": [image("queued")]}, steps.DeleteImage),
    ("image killed", {"state": snapshotted(seen("volume"), seen("image")), "volumes": [temporary_volume()], "images": [image("killed")]}, steps.DeleteImage),
    ("image deactivated", {"state": snapshotted(seen("volume"), seen("image")), "volumes": [temporary_volume()], "images": [image("deactivated")]}, steps.Conclude),
    ("upload failed", {"state": snapshotted(seen("volume"), seen("image")), "volumes": [temporary_volume()]}, UploadToImage),
    ("upload failed a moment ago", {"state": snapshotted(seen("volume"), seen("image", at=JUST_NOW)), "volumes": [temporary_volume()]}, steps.Wait),
    ("upload failed too often", {"state": snapshotted(seen("volume"), seen("image", tries=4)), "volumes": [temporary_volume()]}, steps.Conclude),
    ("image of another size", {"state": snapshotted(seen("image")), "images": [image(size_bytes=GIB - 1)]}, steps.Conclude),
    ("image active, unknown of a snapshot", {"state": state(seen("image")), "images": [image()]}, steps.Conclude),
    # a VDI image that Auto has chosen
    ("vdi upload failed", {"state": snapshotted(seen("volume"), seen("image"), **VDI), "volumes": [temporary_volume()]}, steps.FallBack),
    ("vdi upload asked for", {"state": snapshotted(seen("volume"), intent("image", at=JUST_NOW), **VDI), "volumes": [temporary_volume()]}, steps.Wait),
    ("vdi upload never came", {"state": snapshotted(seen("volume"), intent("image"), **VDI), "volumes": [temporary_volume()]}, UploadToImage),
    ("vdi upload failed, asked for", {"state": snapshotted(seen("volume"), seen("image"), **VDI), "volumes": [temporary_volume()], **ASKED}, UploadToImage),
    ("vdi upload failed too often, asked for", {"state": snapshotted(seen("volume"), seen("image", tries=4), **VDI), "volumes": [temporary_volume()], **ASKED}, steps.Conclude),
    ("vdi image vanished, was good before", {"state": snapshotted(seen("volume"), seen("image"), intent("transfer"), **VDI), "volumes": [temporary_volume()]}, UploadToImage),
    ("vdi image killed", {"state": snapshotted(seen("volume"), seen("image"), **VDI), "volumes": [temporary_volume()], "images": [vdi("killed")]}, steps.FallBack),
    ("vdi image abandoned", {"state": snapshotted(seen("volume"), seen("image"), **VDI), "volumes": [temporary_volume()], "images": [vdi("queued")]}, steps.FallBack),
    ("vdi image grew with the volume", {"state": snapshotted(seen("measured"), seen("extension"), seen("image"), **VDI), "images": [vdi(virtual_size_bytes=2 * GIB)]}, b.StartTransfer),
    ("vdi image did not grow", {"state": snapshotted(seen("measured"), seen("extension"), seen("image"), **VDI), "images": [vdi()]}, steps.FallBack),
    ("vdi image active, asked for", {"state": snapshotted(seen("image"), **VDI), "images": [vdi()], **ASKED}, b.StartTransfer),
    ("vdi image active, not looked into", {"state": snapshotted(seen("image"), **VDI), "images": [vdi(virtual_size_bytes=None)]}, steps.FallBack),
    ("vdi image of another disk", {"state": snapshotted(seen("image"), **VDI), "images": [vdi(virtual_size_bytes=GIB // 2)]}, steps.FallBack),
    ("vdi image of another disk, asked for", {"state": snapshotted(seen("image"), **VDI), "images": [vdi(virtual_size_bytes=GIB // 2)], **ASKED}, steps.Conclude),
    ("vdi asked for, raw made", {"state": snapshotted(seen("image"), **VDI), "images": [image()]}, b.StartTransfer),
    ("vdi left from before", {"state": snapshotted(seen("volume"), seen("image", tries=0)), "volumes": [temporary_volume()], "images": [vdi()]}, steps.DeleteImage),
    ("vdi left from before, at the last try", {"state": snapshotted(seen("volume"), seen("image", tries=0)), "volumes": [temporary_volume()], "images": [vdi()], **request(retry_limit=0)}, steps.DeleteImage),
    ("vdi is all that this cloud makes", {"state": snapshotted(seen("volume"), seen("image", tries=4)), "volumes": [temporary_volume()], "images": [vdi()]}, steps.Conclude),
    ("vdi left from before is gone", {"state": snapshotted(seen("volume"), seen("image", tries=0)), "volumes": [temporary_volume()]}, UploadToImage),
    ("transfer found another disk", {"state": snapshotted(**VDI), "transfer": JobFailed("ImageSizeMismatch", "x", False)}, steps.FallBack),
    ("transfer cannot read it", {"state": snapshotted(**VDI), "transfer": JobFailed("ImageUnsupported", "x", False)}, steps.FallBack),
    ("transfer cannot read it, asked for", {"state": snapshotted(**VDI), "transfer": JobFailed("ImageUnsupported", "x", False), **ASKED}, steps.Conclude),
    ("transfer found another disk in a raw image", {"state": snapshotted(), "transfer": JobFailed("ImageSizeMismatch", "x", False)}, steps.Conclude),
    # transfer
    ("image active", {"state": snapshotted(seen("image")), "images": [image()]}, b.StartTransfer),
    ("transfer runs", {"state": snapshotted(seen("image")), "images": [image()], "transfer": RUNNING}, steps.Wait),
    ("transfer stands still", {"state": snapshotted(), "transfer": JobRunning(None, START - timedelta(hours=1))}, steps.ForgetTransfer),
    ("transfer failed", {"state": snapshotted(), "transfer": JobFailed("X", "x", True)}, steps.ForgetTransfer),
    ("transfer failed too often", {"state": snapshotted(intent("transfer-errors", tries=3)), "transfer": JobFailed("X", "x", True)}, steps.Conclude),
    ("bank away for the 99th time", {"state": snapshotted(intent("transfer-errors", tries=3)), "transfer": JobFailed("BankUnavailable", "x", True)}, steps.ForgetTransfer),
    ("Pod evicted for the 99th time", {"state": snapshotted(intent("transfer-errors", tries=3)), "transfer": JobFailed("PodLost", "x", True)}, steps.ForgetTransfer),
    ("transfer failed for good", {"state": snapshotted(), "transfer": JobFailed("X", "x", False)}, steps.Conclude),
    ("transfer succeeded, no manifest", {"state": snapshotted(seen("image")), "images": [image()], "transfer": SUCCEEDED}, steps.ForgetTransfer),
    # committing
    ("manifest", {"state": snapshotted(), "bank": BankFacts(intent=True, manifest=True, size_bytes=GIB), "transfer": SUCCEEDED}, b.Commit),
    ("manifest, operator restarted", {"state": snapshotted(), "bank": BankFacts(intent=True, manifest=True)}, b.Commit),
    ("manifest of another size", {"state": snapshotted(), "bank": BankFacts(intent=True, manifest=True, size_bytes=1)}, steps.Conclude),
    # back-off
    ("backing off", {"state": state(next_try_at=START + timedelta(seconds=9), last_error=RecordedError("Unavailable", "", START, True))}, steps.Wait),
    ("backed off", {"state": state(next_try_at=START)}, b.CreateSnapshot),
    ("canceled while backing off", {"state": state(next_try_at=START + timedelta(seconds=9)), **request(cancel=True)}, steps.Conclude),
]  # fmt: skip


@pytest.mark.parametrize(("observed", "step"), [row[1:] for row in ROWS], ids=[r[0] for r in ROWS])
def test_rule(observed: dict[str, Any], step: type[steps.Step]) -> None:
    assert type(next_step(backup_observed(**observed))) is step


@pytest.mark.parametrize("choice", Incremental)
def test_a_full_backup_is_asked_for_when_the_session_is_opened(choice: Incremental) -> None:
    observed = backup_observed(
        request=backup_request(incremental=choice), state=replace(state(), intents=()), bank=BankFacts()
    )
    step = next_step(observed)
    assert isinstance(step, b.OpenSession)
    assert step.incremental is (choice is Incremental.AUTO)


def test_the_base_is_remembered_from_manifest_or_commit_record() -> None:
    seen_once = with_updated_state(backup_observed(bank=BankFacts(intent=True, base_id=BACKUP_ID)))
    assert seen_once.state.base_id == BACKUP_ID
    assert with_updated_state(replace(seen_once, bank=BankFacts(intent=True))).state.base_id == BACKUP_ID


def test_what_is_known_of_the_content_is_remembered() -> None:
    bank = BankFacts(intent=True, manifest=True, content_format="luks")
    look = with_updated_state(backup_observed(bank=bank))
    assert look.state.content_format == "luks"
    assert with_updated_state(replace(look, bank=COMMITTED)).state.content_format == "luks"


@pytest.mark.parametrize(("transport", "disk_format"), [(Transport.RAW, "raw"), (Transport.VDI, "vdi")])
def test_the_upload_asks_for_what_was_chosen(transport: Transport, disk_format: str) -> None:
    known = snapshotted(seen("volume"), transport=transport)
    step = next_step(backup_observed(state=known, volumes=[temporary_volume()]))
    assert isinstance(step, UploadToImage)
    assert step.upload.transport.disk_format == disk_format


FALLBACKS: list[tuple[str, dict[str, Any]]] = [
    ("ConversionFailed", {"state": snapshotted(seen("volume"), seen("image"), **VDI), "volumes": [temporary_volume()]}),
    ("ContentIsImage", {"state": snapshotted(seen("image"), **VDI), "images": [vdi(virtual_size_bytes=1)]}),
    ("ContentIsImage", {"state": snapshotted(**VDI), "transfer": JobFailed("ImageSizeMismatch", "x", False)}),
    ("ConversionFailed", {"state": snapshotted(**VDI), "transfer": JobFailed("ImageUnsupported", "x", False)}),
]  # fmt: skip


@pytest.mark.parametrize(("reason", "observed"), FALLBACKS)
def test_a_fallback_is_told_and_the_users_choice_is_never_changed(reason: str, observed: dict[str, Any]) -> None:
    step = next_step(backup_observed(**observed))
    assert isinstance(step, steps.FallBack)
    assert (step.choice.transport, step.choice.reason) == (Transport.RAW, reason)
    asked = backup_observed(**{**observed, **request(transport=Transport.VDI, retry_limit=0)})
    refused = next_step(asked)
    assert isinstance(refused, steps.Conclude)
    assert refused.outcome.phase is Phase.FAILED
    assert "transport Raw or Auto" in refused.outcome.message


REASONS: list[tuple[str, dict[str, Any]]] = [
    ("SnapshotLost", {"state": snapshotted()}),
    ("SessionBroken", {"bank": BankFacts()}),
    ("EncryptedVolume", {"state": NEW, "source": volume(encrypted=True)}),
    ("VolumeNotFound", {"state": NEW, "source": None}),
    ("ManifestSizeMismatch", {"state": snapshotted(), "bank": BankFacts(True, True, size_bytes=1)}),
    ("ManifestNotEncrypted", {"state": snapshotted(), "bank": BankFacts(True, True, not_ours=PLANTED)}),
    ("ManifestNotEncrypted", {"state": snapshotted(), "bank": PLANTED_AND_COMMITTED}),
    ("ImageSizeMismatch", {"state": snapshotted(), "images": [image(size_bytes=1)]}),
    ("Canceled", request(cancel=True)),
]


@pytest.mark.parametrize(("reason", "observed"), REASONS)
def test_conclusion(reason: str, observed: dict[str, Any]) -> None:
    step = next_step(backup_observed(**observed))
    assert isinstance(step, steps.Conclude)
    assert step.outcome.reason == reason
    assert not step.outcome.final
    assert len(step.outcome.message) > 30


def test_cinders_own_words_are_told() -> None:
    said = UserMessage("VOLUME_VOLUME_003_004", "Failed to upload.", "temp", START, "req-7")
    noise = UserMessage("VOLUME_VOLUME_001_003", "something else", "temp", START)
    step = next_step(
        backup_observed(
            state=snapshotted(seen("volume"), seen("image", tries=4)),
            volumes=[temporary_volume()],
            messages=[noise, said],
        )
    )
    assert isinstance(step, steps.Conclude)
    assert '"Failed to upload."' in step.outcome.message
    assert "image_size_cap" in step.outcome.message


def test_the_snapshot_says_when_and_how_large() -> None:
    taken = snapshot(size_gib=2)
    look = with_updated_state(backup_observed(state=state(intent("snapshot")), snapshots=[taken]))
    assert look.state.snapshot_taken_at == taken.created_at
    assert look.state.size_bytes == 2 * GIB
    assert look.state.source is not None and look.state.source.size_gib == 2
    again = replace(look, snapshots=[snapshot(size_gib=5, created_at=START)])
    assert with_updated_state(again).state.size_bytes == 2 * GIB, "said once"


VOLUMES = ("creating", "available", "uploading", "in-use", "error", "error_deleting", "deleting", "maintenance")
SNAPSHOTS = ("creating", "available", "error", "error_deleting", "deleting")
IMAGES = ("queued", "saving", "active", "killed", "deactivated", "pending_delete")
BANKS = (
    BankFacts(),
    BankFacts(intent=True),
    BankFacts(intent=True, manifest=True, size_bytes=GIB),
    BankFacts(manifest=True, committed=True),
    None,
)
TRANSFERS = (JobAbsent(), RUNNING, SUCCEEDED, JobFailed("X", "x", True), JobFailed("ImageSizeMismatch", "x", False))
STATES = (
    NEW,
    state(),
    state(seen("snapshot")),
    snapshotted(seen("volume")),
    snapshotted(seen("volume"), intent("image", at=JUST_NOW)),
    snapshotted(seen("volume"), seen("image")),
    snapshotted(seen("volume"), seen("image", tries=9)),
    snapshotted(seen("volume"), seen("image"), **VDI),
    snapshotted(outcome=COMPLETED),
    snapshotted(outcome=FAILED),
    snapshotted(outcome=final(FAILED)),
)  # fmt: skip


@pytest.mark.parametrize("mem", STATES, ids=range(len(STATES)))
@pytest.mark.parametrize("stride", sample_and_all(23, 1))
def test_every_combination_has_a_safe_step(mem: RunState, stride: int) -> None:
    """Total; creates only what is not there; before the outcome is known it deletes only what failed."""
    count = 0
    combinations = itertools.product((None, *VOLUMES), (None, *SNAPSHOTS), IMAGE_LISTS, BANKS, TRANSFERS)
    for volume_status, snapshot_status, image_status, bank, transfer in itertools.islice(combinations, 0, None, stride):
        for cancel, deleting in ((False, False), (True, True)):
            look = backup_observed(
                state=mem,
                identity=FLAGS[deleting],
                request=REQUESTS[cancel],
                volumes=VOLUME_LISTS[volume_status],
                snapshots=SNAPSHOT_LISTS[snapshot_status],
                images=IMAGE_LISTS[image_status],
                bank=bank,
                transfer=transfer,
            )
            assert_safe(look, next_step(look))
            count += 1
    assert count * stride > 10_000


FLAGS = {deleting: identity(deleting=deleting) for deleting in (False, True)}
REQUESTS = {cancel: backup_request(cancel=cancel) for cancel in (False, True)}
VOLUME_LISTS: dict[str | None, Any] = {None: (), **{status: (temporary_volume(status),) for status in VOLUMES}}
SNAPSHOT_LISTS: dict[str | None, Any] = {None: (), **{status: (snapshot(status),) for status in SNAPSHOTS}}
IMAGE_LISTS: dict[str | None, Any] = {
    None: (),
    **{status: (image(status),) for status in IMAGES},
    "vdi": (vdi(),),
    "of another disk": (vdi(virtual_size_bytes=1),),
}
CREATES = (b.OpenSession, b.CreateSnapshot, b.CreateVolume, UploadToImage, b.StartTransfer)


def assert_safe(o: b.BackupObserved, step: steps.Step) -> None:  # noqa: C901  one arm per step
    outcome = o.state.outcome
    if outcome is not None and outcome.final:
        assert isinstance(step, (steps.Idle, steps.RemoveFinalizer))
    leaving = o.request.cancel or o.identity.deleting
    if outcome is not None or leaving:
        assert not isinstance(step, (*CREATES, b.Commit))
    match step:
        case b.CreateSnapshot():
            assert not o.snapshots and o.state.snapshot_taken_at is None
        case b.CreateVolume():
            assert not any(v.status == "available" for v in o.volumes)
        case UploadToImage():
            assert not [i for i in o.images if i.status != "pending_delete"]
        case b.StartTransfer():
            assert isinstance(o.transfer, JobAbsent)
            assert GIB in (step.image.size_bytes, step.image.virtual_size_bytes)
        case steps.FallBack():
            assert o.state.transport is Transport.VDI and outcome is None and not leaving
        case b.OpenSession():
            assert o.bank is not None and not o.bank.intent and not o.bank.committed
        case b.Commit():
            assert o.bank is not None and o.bank.manifest and not o.bank.committed
        case b.DiscardSession():
            assert o.bank is not None and not o.bank.committed
            assert outcome is not None and outcome.phase is not Phase.COMPLETED
            assert not (existing_images(o.images) or o.volumes or o.snapshots)
        case b.DeleteFromBank():
            raise AssertionError("nobody asked for that")
        case steps.DeleteSnapshot():
            assert outcome is not None or o.snapshots[0].status.startswith("error")
            assert outcome is None or not o.volumes
        case steps.DeleteVolume():
            assert outcome is not None or o.volumes[0].status.startswith("error")
            assert outcome is None or not existing_images(o.images)
        case steps.DeleteImage():
            unwanted = o.state.transport is Transport.RAW and o.images[0].disk_format == "vdi"
            assert outcome is not None or unwanted or o.images[0].status != "active"
        case steps.Finish():
            assert outcome is not None and not outcome.final
            assert not (existing_images(o.images) or o.volumes or o.snapshots)
            assert isinstance(o.transfer, JobAbsent)
        case steps.Wait():
            assert 0 < step.seconds <= 300 and step.reason and step.message
        case _:
            pass
