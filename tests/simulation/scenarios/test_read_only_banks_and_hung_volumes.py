"""Banks that accept no backups and volumes that hang, with the real operator."""

import random
from functools import partial
from itertools import product

import pytest

from cinderbank.api.view import VolumeBackup, VolumeBackupPolicy
from cinderbank.cli.exit_codes import REFUSED
from cinderbank.errors import AuthRefused, Forbidden, Unavailable
from cinderbank.kube.paths import kind_path, object_path, secret_path
from cinderbank.model import API_VERSION
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.forks import in_fork
from tests.simulation.support.messages import mentions
from tests.simulation.support.site import SimulatedSite
from tests.simulation.support.team import DISKS, Team

BANK, BACKUP, POLICY, RESTORE = "BackupBank", "VolumeBackup", "VolumeBackupPolicy", "VolumeRestore"
CLOUD = {"cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"}}


class ShopWithManualRuns:
    """Each volume has one backup. The policies run only when they are triggered."""

    def __init__(self, clock, folder):
        self.site = SimulatedSite(clock, random.Random(1), folder)
        self.team, self.kube, self.cloud = Team(self.site, random.Random(1)), self.site.kube, self.site.cloud
        self.cloud.quotas[""]["volumes"] = 100
        self.change(BANK, "main", copyTo=None)
        for app in DISKS:
            self.change(POLICY, app, suspend=True, drill=None, retention={"keepLast": 9})
        self.trigger(*DISKS)
        self.site.run(6 * MINUTE)
        assert {each.status.phase for each in self.backups()} == {"Completed"}
        self.first = {each.metadata.name for each in self.backups()}
        self.site.containers.freezes.clear()
        self.cloud.snapshots_made = 0

    def change(self, kind, name, **spec):
        self.kube.merge_patch(object_path(kind, "team", name), {"spec": spec})

    def trigger(self, *apps):
        for app in apps:
            self.change(POLICY, app, trigger=str(self.site.clock.seconds))

    def create(self, kind, name, **spec):
        body = {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": CLOUD | spec}
        self.kube.create(kind_path(kind, "team"), body)

    def back_up(self, name, disk="files", **spec):
        source = {"volumeID": self.team.disks[disk].volume.id}
        self.create(BACKUP, name, source=source, bankRef={"name": "main"}, **spec)

    def back_up_in_every_way(self):
        self.back_up("plain")
        self.back_up("hooked", "wal", hooks=self.team.policy("db")["spec"]["template"]["spec"]["hooks"])
        for disk in DISKS["web"]:
            self.back_up(disk, disk, set={"name": "web", "size": 2})

    def backups(self):
        return [VolumeBackup(each) for each in self.site.all(BACKUP)]

    def new_backups(self):
        return [each for each in self.backups() if each.metadata.name not in self.first]

    def policy(self, name):
        return VolumeBackupPolicy(self.kube.get(object_path(POLICY, "team", name)))

    def runs(self, words, code=0):
        done = self.site.command(*words.split())
        assert done.code == code, done.text
        return done.text

    def make_read_only(self):
        self.change(BANK, "main", accessMode="ReadOnly")

    def refuse_writes(self):
        """As after the permissions of the S3 credentials were reduced."""
        store = self.site.stores["cinderbank"]

        def refuse(*_, **__):
            raise Forbidden("the store answers 403 AccessDenied", reason="BankAccessDenied")

        store.put = store.delete_many = refuse

    def has_left_nothing(self):
        self.cloud.settle()
        assert not self.cloud.snapshots and not self.cloud.images and len(self.cloud.volumes) == len(self.team.disks)
        assert all(each.until <= self.site.clock.now() for each in self.site.containers.freezes.values())

    def begun(self):
        """The numbers of snapshots and of freezes. A thaw without a freeze is "lost"."""
        return self.cloud.snapshots_made, sum(each.problem != "lost" for each in self.site.containers.freezes.values())

    def has_begun_nothing(self):
        assert self.begun() == (0, 0)

    def deletes_new_backups(self, seconds=MINUTE):
        for each in self.new_backups():
            self.kube.remove(object_path(BACKUP, "team", each.metadata.name))
        self.site.run(seconds)
        assert not self.new_backups(), [each.condition("Ready") for each in self.new_backups()]


# Banks that accept no backups.


@pytest.mark.sweep
def test_backups_wait_for_a_read_only_bank_without_snapshot_or_hook(shop):
    shop.make_read_only()
    shop.back_up_in_every_way()
    shop.site.run(20 * MINUTE)
    shop.has_begun_nothing()
    stalled = [each.condition("Stalled") for each in shop.new_backups()]
    assert [(each.status, each.reason) for each in stalled] == [("True", "BankReadOnly")] * 4
    in_fork(shop.deletes_new_backups)

    shop.change(BANK, "main", accessMode="ReadWrite")
    shop.site.run(15 * MINUTE)
    assert [each.status.phase for each in shop.new_backups()] == ["Completed"] * 4


def test_credentials_that_cannot_write_cost_no_snapshot_or_hook(shop):
    shop.refuse_writes()  # the BackupBank is still Ready
    shop.back_up_in_every_way()
    shop.site.run(30)
    assert shop.kube.get(object_path(BANK, "team", "main"))["status"]["conditions"][0]["status"] == "True"
    shop.has_begun_nothing()
    in_fork(shop.deletes_new_backups)

    shop.site.run(30 * MINUTE)
    shop.has_begun_nothing()
    for words in ("backup files", "schedule files"):
        assert "BankNotWritable" in shop.runs(words, REFUSED)
    shop.deletes_new_backups()


@pytest.mark.sweep
def test_a_bank_that_becomes_read_only_at_any_step_ends_its_backups(shop, stride=1):
    def after(reconciliations):
        def count(key):
            nonlocal reconciliations
            reconciliations -= key.kind == BACKUP
            if reconciliations == 0 and not begun:
                shop.make_read_only()
                begun.append(shop.begun())

        begun, shop.site.on_reconciliation = [], count
        shop.back_up_in_every_way()
        shop.site.run(8 * MINUTE)
        if reconciliations > 0:
            return False
        assert [shop.begun()] == begun
        shop.has_left_nothing()
        for each in shop.new_backups():
            assert each.status.phase == "Completed" or each.condition("Stalled").reason == "BankReadOnly", each.status
        shop.deletes_new_backups()
        return True

    reconciliations = stride
    while in_fork(partial(after, reconciliations)):
        reconciliations += (2 + reconciliations // 8) * stride
    assert reconciliations > 50


@pytest.mark.sweep
def test_a_bank_that_becomes_read_only_at_some_steps_ends_its_backups(shop):
    test_a_bank_that_becomes_read_only_at_any_step_ends_its_backups(shop, stride=9)


@pytest.mark.sweep
def test_a_policy_on_a_read_only_bank_says_why_it_makes_and_deletes_nothing(shop):
    shop.trigger("nightly")
    shop.site.run(5 * MINUTE)
    shop.site.clock.advance(49 * HOUR)  # until then, no triggered backup expires
    before, shop.cloud.snapshots_made = len(shop.backups()), 0
    shop.make_read_only()
    shop.change(
        POLICY, "nightly", retention=dict.fromkeys(("keepDaily", "keepWeekly", "keepMonthly")) | {"keepLast": 1}
    )
    for app in DISKS:
        shop.change(POLICY, app, suspend=False, schedule="*/20 * * * *", jitter=None)
    shop.trigger(*DISKS)
    shop.site.run(HOUR)
    shop.has_begun_nothing()
    assert len(shop.backups()) == before and not any(each.is_deleting for each in shop.backups())
    for app in DISKS:
        ready = shop.policy(app).condition("Ready")
        assert (ready.status, ready.reason) == ("False", "BankReadOnly") and "BackupBank main" in ready.message
    assert shop.policy("nightly").condition("RetentionApplied").reason == "BankReadOnly"

    shop.change(BANK, "main", accessMode="ReadWrite")
    shop.site.run(6 * MINUTE)
    assert all(shop.policy(app).holds("Ready") for app in DISKS) and shop.cloud.snapshots_made >= len(shop.team.disks)


def test_a_policy_on_a_read_only_bank_populates_pvcs(shop):
    contents = [each.volume.content for each in shop.team.of("db")]
    shop.make_read_only()
    shop.team.lose_the_cluster()
    shop.team.sync(fills=True)
    shop.site.run(20 * MINUTE)
    assert [shop.team.volume_of(each).content for each in shop.team.of("db")] == contents
    assert shop.policy("db").condition("Ready").reason == "BankReadOnly"
    shop.has_begun_nothing()


def test_commands_refuse_a_read_only_bank(shop):
    shop.back_up("canceled", cancel=True)
    shop.site.run(MINUTE)
    shop.make_read_only()
    before = [(each["metadata"]["name"], each["spec"]) for each in shop.site.all(BACKUP, POLICY)]
    for words in (
        "backup files",
        "backup files --dry-run",
        "backup --pvc wal --wait",
        "backup --all-volumes",
        "backup --server web",
        "backup files --bank offsite --set bankRef.name=main",
        "retry backup/canceled",
        "schedule --selector app=db --name new --now",
        "schedule files --dry-run",
        "schedule --name db --now",
    ):
        assert mentions(shop.runs(words, REFUSED), "bank/main", "read-only"), words
    assert mentions(shop.runs("schedule files -o yaml"), "Warning:", "bank/main", "read-only")
    assert [(each["metadata"]["name"], each["spec"]) for each in shop.site.all(BACKUP, POLICY)] == before
    shop.runs("schedule --name db --set suspend=false --dry-run")
    shop.runs("schedule --name db --bank offsite --now --dry-run")
    shop.runs("backup --pvc wal --bank offsite --set hooks=[]")


@pytest.mark.sweep
def test_what_has_created_nothing_is_canceled_and_deleted_in_any_trouble(shop, stride=1):
    def fail(verb, error):
        shop.site.faults.lasting[verb] = error

    def lose_the_cloud():
        for verb in ("volumes_tagged", "snapshots_tagged", "images_named", "find_volume", "quota_left"):
            fail(verb, partial(AuthRefused, "Keystone answers 401"))

    troubles = (
        shop.make_read_only,
        shop.refuse_writes,
        partial(shop.kube.drop, object_path(BANK, "team", "main")),
        partial(shop.kube.drop, secret_path("team", "bank")),
        partial(shop.kube.drop, secret_path("team", "openstack")),
        partial(shop.change, BANK, "main", encryption={"keySecretRef": {"name": "bank"}}),
        partial(shop.change, BANK, "main", site="other"),
        partial(shop.change, BANK, "main", s3={"bucket": "offsite"}),
        partial(fail, "store", partial(Unavailable, "connection refused", reason="BankUnavailable")),
        lose_the_cloud,
    )

    def ends(trouble, deletes):
        trouble()
        shop.site.restart()
        shop.site.run(MINUTE)
        for kind, name in runs:
            shop.kube.remove(object_path(kind, "team", name)) if deletes else shop.change(kind, name, cancel=True)
        shop.site.run(15 * MINUTE)
        left = [shop.kube.get(object_path(kind, "team", name)) for kind, name in runs]
        phases = [each and each["status"]["phase"] for each in left]
        assert set(phases) <= ({None} if deletes else {"Canceled", "Failed"}), (trouble, deletes, phases)

    # The backups have opened their sessions, and the restore has pinned its backup.
    for verb in ("create_snapshot", "create_image"):
        fail(verb, partial(Forbidden, "the role does not allow it"))
    shop.team.disks["mail"].volume.status = "retyping"
    shop.back_up("refused")
    shop.back_up("busy", "mail")
    source = {"bank": {"bankRef": {"name": "main"}, "backupID": shop.team.disks["files"].backups[0].id}}
    shop.create(RESTORE, "pinned", source=source, target={"name": "again"})
    shop.site.run(MINUTE)
    runs = [(BACKUP, "refused"), (BACKUP, "busy"), (RESTORE, "pinned")]
    for kind, name in runs:
        begun = shop.kube.get(object_path(kind, "team", name))["status"]["intents"]
        assert any(each["step"] in ("session", "pin") and each.get("seen") for each in begun), begun
    for trouble, deletes in [*product(troubles, (False, True))][::stride]:
        in_fork(partial(ends, trouble, deletes))


def test_what_has_created_nothing_is_canceled_and_deleted_in_some_troubles(shop):
    test_what_has_created_nothing_is_canceled_and_deleted_in_any_trouble(shop, stride=7)


# Volumes that hang.


@pytest.mark.sweep
def test_snapshots_that_hang_cost_healthy_volumes_no_backup(shop):
    """The project has a quota of ten snapshots, and Cinder deletes none that is still being created."""
    sick = [shop.cloud.add_volume(shop.cloud.new_id("volume"), metadata={"backup": "nightly"}).id for _ in range(4)]

    def hang(key):
        for each in shop.cloud.snapshots.values():
            if each.volume_id in sick:
                each.next.clear()

    shop.site.on_reconciliation = hang
    for _ in range(4):
        shop.trigger("nightly")
        shop.site.run(HOUR)
    assert [len(shop.team.stored(each)) for each in shop.team.of("nightly")] == [5, 5]
    assert len(shop.cloud.snapshots) == 5 and not shop.policy("nightly").holds("BackupsSucceeded")

    shop.site.on_reconciliation = lambda key: None
    shop.cloud.snapshots.clear()  # by an administrator
    shop.site.run(HOUR)
    shop.trigger("nightly")
    shop.site.run(20 * MINUTE)
    assert shop.policy("nightly").holds("BackupsSucceeded")


prepare = ShopWithManualRuns
