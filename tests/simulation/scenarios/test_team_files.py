"""Scenarios in which a team with the role `edit` reads files of its backups through a temporary Pod.

The content of a simulated volume is one text. Its Pod sees it as /report and /docs/copy, through the real find and tar.
"""

import json
import os
import re
import shutil
import tarfile
import tempfile
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import count
from pathlib import Path

import pytest
import websocket

from cinderbank.client.files import manifests, temporary_pod
from cinderbank.errors import Forbidden
from cinderbank.facts import JobFailed
from cinderbank.kube.paths import kind_path, namespace_path, object_path, persistent_volume_path, pvc_path
from cinderbank.ports.jobs import RestoreTransfer
from tests.fakes.exec_server import serving_exec
from tests.simulation.support.clock import DAY, HOUR, MINUTE
from tests.simulation.support.control_plane import CLASSES, PODS, SELECTED_NODE, STATEFUL_SETS, name_of
from tests.simulation.support.forks import in_fork
from tests.simulation.support.job_controllers import JOBS, PlaneWithJobs
from tests.simulation.support.messages import mentions
from tests.simulation.support.shared_cluster import SharedCluster

IMAGE = "registry.example.org/cinderbank:1"
RESTORES = kind_path("VolumeRestore", "team")
GET = "files get --pvc data /report --to -"
WORKLOAD = {
    "containers": [
        {"name": "proxy", "image": "proxy", "command": ["sleep"], "securityContext": {"runAsUser": 101}},
        {"name": "db", "image": "db", "volumeMounts": [{"name": "data", "mountPath": "/data"}]},
    ],
    "securityContext": {"runAsUser": 999, "runAsGroup": 998, "fsGroup": 2000},
    "imagePullSecrets": [{"name": "registry"}],
    "tolerations": [{"key": "team", "operator": "Exists"}],
    "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
}


class RestrictedTeam(SharedCluster):
    """The namespace `team` is `restricted`. Its PVC `data` has the backups "yesterday" and "today"."""

    def __init__(self, clock, folder):
        super().__init__(clock, folder)
        self.plane = PlaneWithJobs(self.kube, self.cloud, self.fate)
        self.is_restricted, self.refusals, self.created = True, {}, []
        self.kube.create = partial(self._admit, self.kube.create)
        self.kube.answer = partial(self._authorize, self.kube.answer)
        template = {"metadata": {}, "template": {"spec": {"containers": [{"name": "job", "image": IMAGE}]}}}
        self.kube.put(f"{namespace_path(self.operator_namespace)}/podtemplates/cinderbank-job", template)
        self.add_pvc("team", "data", "yesterday")
        self.add_pvc("team", "raw", "blocks", volumeMode="Block")
        self.install(bank={"chunkSizeMiB": 1, "maintenance": {"suspend": True}}, policy={"schedule": "0 0 29 2 *"})
        self.back_up_all()
        self.run(DAY, may_doze=True)
        self.volume("team", "data").content = "today"
        self.back_up_all()
        self.volume("team", "data").content = "live"
        self.kube.create(PODS, {"metadata": {"name": "db"}, "spec": WORKLOAD})
        self.run(10)
        self.before = self.inventory()
        self.created.clear()

    def _authorize(self, answer, verb, path, query, body):
        if not path.partition("/namespaces/")[2].startswith("team"):
            raise Forbidden(f"{path} is forbidden for the role edit", status_code=403)
        return answer(verb, path, query, body)

    def _admit(self, create, path, body):
        plural = path.partition("?")[0].rpartition("/")[2]
        if plural in self.refusals:
            raise Forbidden(self.refusals[plural], status_code=403)
        if plural == "pods" and self.is_restricted and body["metadata"]["name"] != "db" and not _is_restricted(body):
            raise Forbidden('violates PodSecurity "restricted:latest"', status_code=403)
        if "dryRun" not in path and not body.get("spec", {}).get("dryRun"):
            self.created.append((plural, body))
        return create(path, body)

    def inventory(self):
        collections = (JOBS, PODS, pvc_path("team"), persistent_volume_path())
        names = [name_of(raw) for each in collections for raw in self.kube.stored(each)]
        names += [name_of(raw) for raw in self.kube.stored(RESTORES) if not raw["spec"].get("dryRun")]
        return sorted([*names, *self.cloud.volumes, *self.cloud.images, *self.cloud.snapshots])

    def last(self, plural):
        return next(body for kind, body in reversed(self.created) if kind == plural)

    @property
    def pod_spec(self):
        return self.last("jobs")["spec"]["template"]["spec"]

    def runs(self, line, code=0, **options):
        """Unless the command is killed, nothing may be left of it soon after."""
        with self._node():
            done = self.command(*line.split(), **options)
        if done is not None:
            assert done.code == code, done.text
            self.run(90)
            assert self.inventory() == self.before, self.inventory()
            assert self.volume("team", "data").content == "live"
        return done

    def fetch(self, options=""):
        """Returns the text of /report."""
        target = Path(tempfile.mkdtemp(dir=self.folder))
        self.runs(f"files get {options or '--pvc data'} /report --to {target}")
        return (target / "report").read_text()

    @contextmanager
    def _node(self):
        with ExitStack() as stack:
            mount = Path(stack.enter_context(tempfile.TemporaryDirectory())).resolve()
            manifests.MOUNT_PATH = temporary_pod.MOUNT_PATH = str(mount)
            kubelet = stack.enter_context(serving_exec())
            kubelet.process_options = partial(self._mount, mount)
            connect = websocket.create_connection
            address = f"127.0.0.1:{kubelet.port}"
            websocket.create_connection = lambda url, *rest, **more: connect(
                url.replace("life.invalid", address), *rest, **more
            )
            stack.callback(setattr, websocket, "create_connection", connect)
            yield

    def _mount(self, mount, pod):
        [volume] = self.plane.mounted[pod]
        (mount / "docs").mkdir(exist_ok=True)
        for name in ("report", "docs/copy"):
            (mount / name).write_text(volume.content)
        return {}

    def slow_down_restores(self, seconds):
        for jobs in self.jobs.values():
            jobs.seconds_of = lambda request: seconds if isinstance(request, RestoreTransfer) else 4

    def kill_when(self, is_time, line=GET):
        def check(key):
            if is_time():
                self.kube.requests_left = 0

        self.on_reconciliation = check
        assert self.runs(line) is None
        self.on_reconciliation = lambda key: None


prepare = RestrictedTeam


def _is_restricted(pod):
    """The checks of k8s.io/pod-security-admission/policy on the fields that the command sets."""
    [container] = pod["spec"]["containers"]
    context = pod["spec"]["securityContext"] | container["securityContext"]
    is_unprivileged = context["capabilities"] == {"drop": ["ALL"]} and context["allowPrivilegeEscalation"] is False
    is_not_root = context["runAsNonRoot"] and context["runAsUser"] != 0
    return is_unprivileged and is_not_root and context["seccompProfile"] == {"type": "RuntimeDefault"}


def _identity(site):
    context = site.pod_spec["securityContext"]
    assert "fsGroup" not in context
    return context["runAsUser"], context["runAsGroup"], context["supplementalGroups"]


def _replace_workload(site, gc=None, body=None):
    site.kube.drop(f"{PODS}/db")
    if gc:
        site.kube.put(f"{gc}/db", {"metadata": {"name": "db", "namespace": "team"}, **body})
    site.before = site.inventory()


@pytest.mark.sweep
def test_a_fifo_that_is_left_out_fails_the_command_until_it_is_accepted(site):
    mount_files = site._mount

    def mount_with_fifo(mount, pod):
        options = mount_files(mount, pod)
        if not (mount / "docs/pipe").exists():
            os.mkfifo(mount / "docs/pipe")
        return options

    site._mount = mount_with_fifo
    for options, code in (("", 1), ("--allow-incomplete", 0)):
        target = Path(tempfile.mkdtemp(dir=site.folder))
        done = site.runs(f"files get --pvc data /docs --to {target} {options}", code)
        assert "docs/pipe" in done.text and (target / "docs/copy").read_text() == "today"


def _with_mode(site, path, mode):
    mount_files = site._mount

    def mount_with_mode(mount, pod):
        options = mount_files(mount, pod)
        (mount / path).chmod(mode)
        return options

    site._mount = mount_with_mode


def test_a_setuid_bit_that_is_left_out_fails_the_command_until_it_is_accepted(site):
    _with_mode(site, "docs/copy", 0o4755)
    for options, code in (("", 1), ("--allow-incomplete", 0)):
        target = Path(tempfile.mkdtemp(dir=site.folder))
        done = site.runs(f"files get --pvc data /docs --to {target} {options}", code)
        assert "Saved without its setuid bit: docs/copy" in done.text
        assert (target / "docs/copy").stat().st_mode & 0o7777 == 0o755
    site.runs(f"files get --pvc data /docs --tar {site.folder}/docs.tar")


def test_the_setgid_bit_that_fs_group_gives_to_directories_is_only_reported(site):
    _with_mode(site, "docs", 0o2775)
    done = site.runs(f"files get --pvc data /docs --to {site.folder}/with-setgid")
    assert "The setgid bit of 1 directory was left out" in done.text


def test_a_team_gets_yesterdays_file_and_directory_as_the_user_of_its_workload(site):
    target = site.folder / "found"
    done = site.runs(f"files get --pvc data /report /docs --as-of 2h --to {target}")
    assert [(target / each).read_text() for each in ("report", "docs/copy")] == ["yesterday"] * 2
    assert all(each in done.text for each in ("of data at site-a", "1 GiB", "2 files")), done.text
    assert "Warning" not in done.text
    assert _identity(site) == (999, 998, [2000])
    spec = site.pod_spec
    assert [spec[each] for each in ("imagePullSecrets", "tolerations")] == [
        WORKLOAD[each] for each in ("imagePullSecrets", "tolerations")
    ]
    assert (spec["containers"][0]["image"], spec["automountServiceAccountToken"]) == (IMAGE, False)
    assert site.last("volumerestores")["spec"]["standby"] == "Never"
    assert "provision" not in site.plane.history[site.plane.history.index("start") :]
    assert not [body for kind, body in site.created if kind == "events" and body.get("reason") == "NotOwner"]


@pytest.mark.sweep
def test_a_listing_and_an_archive_are_as_from_the_bank(site):
    listed = json.loads(site.runs("files list --pvc data / /docs -o json").out)
    assert [(each["path"], each["type"]) for each in listed["files"]] == [
        ("/docs", "folder"),
        ("/report", "file"),
        ("/docs/copy", "file"),
    ]
    site.runs(f"files get --pvc data / --tar {site.folder}/all.tar")
    with tarfile.open(site.folder / "all.tar") as archive:
        assert archive.extractfile(f"{listed['backupID']}/docs/copy").read() == b"today"
    assert "FileNotFound" in site.runs("files list --pvc data /none", 65).text


def test_guestfish_without_the_credentials_changes_nothing_and_any_name_of_a_backup_works(site):
    shutil.copy("/bin/false", site.folder / "guestfish")
    os.environ["PATH"] = f"{site.folder}:{os.environ['PATH']}"
    backups = [raw for raw in site.all("VolumeBackup") if raw["status"]["persistentVolumeClaim"]["name"] == "data"]
    oldest = min(backups, key=lambda raw: raw["status"]["snapshotTime"])
    assert site.fetch("data") == "today"
    assert site.fetch(f"backup/{name_of(oldest)}") == "yesterday"
    assert _identity(site)[0] == 999
    assert "ask an administrator" in site.runs("files list --pvc data --file-systems", 66).text
    (site.folder / "guestfish").unlink()


def test_root_reads_where_the_namespace_allows_it(site):
    site.is_restricted = False
    assert site.fetch() == "today"
    assert _identity(site)[0] == 0
    assert site.pod_spec["containers"][0]["securityContext"]["capabilities"]["add"] == ["DAC_OVERRIDE"]
    site.fetch("--pvc data --user 33 --image debian:13")
    assert (_identity(site), site.pod_spec["containers"][0]["image"]) == ((33, 33, [2000]), "debian:13")


@pytest.mark.sweep
def test_the_user_comes_from_a_stopped_workload_or_from_the_runtime(site):
    stopped = {"spec": {"replicas": 0, "template": {"spec": WORKLOAD}, "volumeClaimTemplates": []}}
    reported = {"name": "db", "user": {"linux": {"uid": 26, "gid": 27, "supplementalGroups": [27, 103]}}}
    site.kube.merge_patch(f"{PODS}/db", {"status": {"containerStatuses": [reported]}})
    site.fetch()
    assert _identity(site) == (26, 27, [27, 103, 2000])
    _replace_workload(site, STATEFUL_SETS, stopped)
    site.fetch()
    assert _identity(site) == (999, 998, [2000])


@pytest.mark.sweep
def test_the_files_of_a_deleted_pvc_come_back_in_the_zone_of_a_node(site):
    site.kube.merge_patch(f"{CLASSES}/fast", {"volumeBindingMode": "WaitForFirstConsumer"})
    _replace_workload(site)
    site.kube.remove(pvc_path("team", "data"))
    site.run(MINUTE)
    site.add_pvc("team", "data", labels={"new": "yes"})
    site.kube.merge_patch(pvc_path("team", "data"), {"metadata": {"annotations": {SELECTED_NODE: "node-1"}}})
    site.run(10)
    site.volume("team", "data").content = "live"
    site.before = site.inventory()
    nodes = []

    def note_node(key):
        for raw in site.kube.stored(RESTORES):
            if not raw["spec"].get("dryRun") and not nodes:
                pvc = site.kube.get(pvc_path("team", raw["spec"]["target"]["persistentVolumeClaim"]["name"]))
                nodes.append(pvc["metadata"]["annotations"].get(SELECTED_NODE))

    site.on_reconciliation = note_node
    assert site.fetch() == "today"
    assert (nodes, _identity(site)) == (["node-1"], (65532, 65532, []))


@pytest.mark.sweep
def test_the_advice_for_a_recreated_pvc_fits_the_command_and_leads_to_its_old_files(site):
    old_volume = site.volume("team", "data").id
    _replace_workload(site)
    site.kube.remove(pvc_path("team", "data"))
    site.run(MINUTE)
    site.add_pvc("team", "data", "live")
    site.back_up_all()
    site.before = site.inventory()
    ambiguous = site.runs(GET, 65).text
    too_early = site.runs(f"{GET} --as-of 30d", 65).text
    assert all(each in ambiguous for each in ("SelectorAmbiguous", old_volume, "the place of --pvc")), ambiguous
    assert "NoBackupFits" in too_early and "get points" in too_early, too_early
    for word in ("VolumeRestore", "spec.", "standby", "bank list"):
        assert word not in ambiguous + too_early, (ambiguous, too_early)
    assert site.fetch(old_volume) == "today"


def test_what_cannot_work_is_refused_before_anything_is_created(site):
    assert mentions(site.runs("files list --pvc raw", 65).text, "FileSystemUnknown", "Block")
    assert "NoBackupFits" in site.runs("files list --pvc none", 65).text
    assert "restricted" in site.runs(f"{GET} --user 0", 66).text
    for plural in ("persistentvolumeclaims", "pods", "jobs"):
        site.refusals = {plural: "exceeded quota: team"}
        assert mentions(site.runs(GET, 66).text, "TemporaryPodRefused", "exceeded quota")
    site.refusals = {}
    site.cloud.quotas[""] = {"volumes": len(site.cloud.volumes)}
    assert "QuotaTooSmall" in site.runs(GET, 66).text
    assert not {kind for kind, _ in site.created} & {"jobs", "pods", "persistentvolumeclaims", "volumerestores"}


def test_a_wrong_image_is_reported_before_the_restore_has_ended(site):
    _replace_workload(site)
    site.slow_down_restores(HOUR)
    site.plane.private_images.add(IMAGE)
    site.plane.images_without_tools.add("busybox")
    for options, words in (("", "cannot be pulled"), ("--image busybox", "GNU tar")):
        assert mentions(site.runs(f"{GET} {options}", 65).text, "TemporaryPodFailed", words)
    assert not any(kind == "persistentvolumes" for kind, _ in site.created)


@pytest.mark.sweep
def test_a_failed_restore_and_an_evicted_pod_end_the_command(site):
    for jobs in site.jobs.values():
        jobs.failure_of = lambda request: JobFailed("DataCorrupt", "a chunk is damaged", False)
    assert "a chunk is damaged" in site.runs(GET, 65).text
    site.slow_down_restores(HOUR)

    def evict(key):
        if any(jobs.running for jobs in site.jobs.values()):
            for pod in site.kube.stored(PODS):
                if name_of(pod) != "db":
                    site.kube.remove(f"{PODS}/{name_of(pod)}")

    site.on_reconciliation = evict
    assert "TemporaryPodFailed" in site.runs(GET, 65).text


@pytest.mark.sweep
def test_an_empty_volume_of_another_provisioner_is_not_read(site):
    provision = site.plane._provision
    site.plane._provision = lambda path, pvc: provision(
        path, pvc | {"spec": {name: value for name, value in pvc["spec"].items() if name != "dataSourceRef"}}
    )
    assert "instead of the restored one" in site.runs("files list --pvc data", 65).text


@pytest.mark.sweep
def test_a_restore_may_take_longer_than_the_deadline(site):
    site.slow_down_restores(25 * MINUTE)
    began = site.clock.seconds
    assert site.fetch() == "today"
    assert site.clock.seconds - began > manifests.DEADLINE_SECONDS


def test_a_killed_command_leaves_nothing_and_its_pvc_is_neither_backed_up_nor_counted(site):
    site.kill_when(lambda: any(plural == "persistentvolumes" for plural, _ in site.created))
    site.run(MINUTE)
    assert len(site.plane.mounted) == 2
    spec = {"schedule": "0 0 29 2 *", "trigger": "now", "template": {"spec": {}}}
    selectors = {
        "labels": {"persistentVolumeClaims": {"matchLabels": {manifests.JOB_LABEL: name_of(site.last("jobs"))}}}
    }
    selectors["names"] = {"volumeNames": ["*"]}
    for name, selector in selectors.items():
        site.create("VolumeBackupPolicy", "team", name, spec | {"selector": selector})
    site.back_up_all()
    backed_up = [body["spec"]["source"]["volumeID"] for plural, body in site.created if plural == "volumebackups"]
    assert set(backed_up) == {site.volume("team", each).id for each in ("data", "raw")}
    counts = site.summary["pvcs"]
    assert counts["protected"] == sum(counts.values()) == 2, counts
    assert "cinderbank-files" not in json.dumps(site.get("BackupBank", "team")["status"])
    listed = site.command("get", "volumes", "-ojson").out
    assert '"data"' in listed and "cinderbank-files" not in listed, listed
    assert "no PVC" in site.command("backup", f"--selector={manifests.JOB_LABEL}").text
    for name in selectors:
        site.kube.remove(object_path("VolumeBackupPolicy", "team", name))
    site.run(manifests.DEADLINE_SECONDS)
    assert site.inventory() == site.before


@pytest.mark.sweep
def test_a_kill_at_any_stage_leaves_nothing_half_an_hour_later(site):
    def is_killed_at(requests):
        done = site.runs("files list --pvc data", requests=requests)
        site.run(HOUR / 2, may_doze=True)
        assert site.inventory() == site.before, (requests, site.inventory())
        return done is None

    killed = next(each for each in count(8, 11) if not in_fork(partial(is_killed_at, each)))
    assert killed > 30


def test_the_advice_for_a_damaged_backup_works(site):
    store = site.stores["backups"]
    earlier = set(store.objects)
    site.volume("team", "data").content = "newest"
    site.back_up_all()
    site.volume("team", "data").content = "live"
    store.delete_many([key for key in store.objects if key not in earlier and "/chunks/" in key])
    said = site.runs(GET, 65).text
    assert "BackupDamaged" in said and "spec.salvage" not in said and "VolumeRestore" not in said
    [salvage] = re.findall("`cinderbank (restore [^`]+)`", said)
    # The only chunk is lost, and with it the superblock, so the restore asks for a raw PVC.
    done = site.command(*salvage.split(), "--set=target.persistentVolumeClaim.volumeMode=Block", "--dry-run")
    assert done.code == 0 and "would be replaced by zeros" in done.text, done.text
