"""Two clusters with their own clouds and one bucket, which work at the same time. Commands reach both by context."""

import io
import json
import math
from urllib.parse import urlsplit

import requests
import urllib3

from cinderbank.api.suspension import annotated_site
from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from cinderbank.kube.hooks import ANNOTATION
from cinderbank.kube.paths import GROUP_VERSION_PATH, namespace_path, object_path, pvc_path
from cinderbank.text.mappings import deep_merge
from tests.fakes.ceph import configured_cluster
from tests.fakes.cinder import FakeCinder
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.cluster import Killed, serve
from tests.simulation.support.control_plane import STATEFUL_SETS
from tests.simulation.support.recovery_site import DirectJobs
from tests.simulation.support.serial_executor import SerialExecutor
from tests.simulation.support.shared_cluster import SECRETS, SPEC, SharedCluster
from tests.simulation.support.site import KEYSTONE, SETTINGS
from tests.unit.openstack.cloud import PROJECT, REQUEST_ID, Answer, Request, ScriptedCloud

DB = f"{STATEFUL_SETS}/db"


class CinderApi(ScriptedCloud):
    """Answers the reads of the CLI from a fake cloud, without a socket."""

    def __init__(self, cloud, url):
        super().__init__()
        self._server.server_close()
        self.url, self.fake = url, FakeCinder(cloud)

    def answer_to(self, request):
        match request.path.partition(f"/{PROJECT}/")[2].split("/"):
            case ["volumes", "detail"]:
                return Answer(body={"volumes": [*map(self._volume, self.fake.volumes())]})
            case ["volumes", volume_id] if volume := self.fake.find_volume(volume_id):
                return Answer(body={"volume": self._volume(volume)})
            case ["types"]:
                return Answer(
                    body={"volume_types": [{"id": it.id, "name": it.name} for it in self.fake.volume_types()]}
                )
            case ["os-availability-zone"]:
                return Answer(
                    body={"availabilityZoneInfo": [{"zoneName": it} for it in self.fake.availability_zones()]}
                )
            case ["os-quota-sets", _]:
                limits, used = {"gigabytes": -1} | self.fake.cloud.quotas.get("", {}), self.fake.quota.used()
                return Answer(body={"quota_set": {it: {"limit": limits[it], "in_use": used[it]} for it in limits}})
        return super().answer_to(request)

    def respond(self, adapter, request):
        """Takes the place of `HTTPAdapter.send`."""
        sent = (request.body or "").encode()
        answer = self.answer_to(Request(request.method, urlsplit(request.url).path, {}, {}, sent))
        headers = {"Content-Type": "application/json", "x-openstack-request-id": REQUEST_ID} | answer.headers
        body = io.BytesIO(json.dumps(answer.body).encode())
        return adapter.build_response(
            request, urllib3.HTTPResponse(body, headers, answer.status, preload_content=False)
        )

    @staticmethod
    def _volume(facts):
        names = ("id", "name", "status", "volume_type", "availability_zone", "metadata", "updated_at")
        attachments = [{"attachment_id": each} for each in facts.attachment_ids]
        return {name: getattr(facts, name) for name in names} | {"size": facts.size_gib, "attachments": attachments}


class OneOfTwo(SharedCluster):
    """The namespace `team` has a StatefulSet and a policy with hooks. Other namespaces have only PVCs."""

    def __init__(self, clock, folder, letter):
        super().__init__(clock, folder, seed=ord(letter))
        self.letter, self.name, self.violations = letter, f"site-{letter}", []
        self.kube.put(GROUP_VERSION_PATH, {"metadata": {}})
        self.api = CinderApi(self.cloud, f"https://cloud-{letter}.invalid")
        clouds = {"clouds": {"openstack": self.api.clouds_yaml()["clouds"]["here"]}}
        self.secrets = SECRETS | {"openstack": {"clouds.yaml": json.dumps(clouds).encode()}}
        self.add_secret(self.operator_namespace, "openstack", self.secrets["openstack"])

    def work(self, may_doze):
        self.cloud.settle()
        return min(self.operator.work(may_doze), self.plane.work(), self.watches.due_at())

    def require(self, holds, violation):
        self.violations += [] if holds else [violation]

    def use_ceph(self):
        """From now on, restores can clone volumes and take those of a standby. The fake jobs cannot back up so."""
        directory = configured_cluster(self.folder / f"ceph-{self.letter}", KEYSTONE).directory
        ceph = {
            "name": "main",
            "authURL": KEYSTONE,
            "namespaces": ["shop", "team", self.operator_namespace],
            "directory": str(directory),
            "allowHTTP": True,
        }
        self.settings = SETTINGS | {"CINDERBANK_CEPH_CLUSTERS": json.dumps([ceph])}
        self.job_runner, self.job_seconds = DirectJobs, 4
        self.jobs.clear()
        self.restart()

    def add_own_bank(self, namespace):
        for name, data in self.secrets.items():
            self.add_secret(namespace, name, data)
        changes = {"site": self.name, "s3": {"prefix": f"own/{namespace}"}}
        self.create("BackupBank", namespace, "main", deep_merge(SPEC["bank"], changes))

    def deploy(self):
        self.add_pvc("team", "data", labels={"app": "db"})
        self.add_pvc("team", "wal", labels={"app": "db"}, volumeMode="Block")
        volumes = [{"persistentVolumeClaim": {"claimName": each}} for each in ("data", "wal")]
        metadata = {"labels": {"app": "db"}, "annotations": {ANNOTATION: "db"}}
        pod = {"metadata": metadata, "spec": {"containers": [{"name": "db"}], "volumes": volumes}}
        spec = {"replicas": 1, "template": pod, "volumeClaimTemplates": []}
        self.kube.create(STATEFUL_SETS, {"metadata": {"name": "db"}, "spec": spec})
        hook = {"name": "db", "podSelector": {"matchLabels": {"app": "db"}}, "before": "lock", "after": "unlock"}
        template = {"bankRef": {"name": "cluster"}, "cloudCredentialsRef": {"clusterBank": "cluster"}, "hooks": [hook]}
        selector = {"persistentVolumeClaims": {"matchLabels": {"app": "db"}}}
        policy = {"schedule": "@daily", "selector": selector, "template": {"spec": template}}
        self.create("VolumeBackupPolicy", "team", "db", policy | {"retention": {"keepLast": 2}})

    def scale(self, replicas):
        self.kube.merge_patch(DB, {"spec": {"replicas": replicas}})

    def trigger(self):
        for raw in self.all("VolumeBackupPolicy"):
            path = object_path(raw["kind"], raw["metadata"]["namespace"], raw["metadata"]["name"])
            self.kube.merge_patch(path, {"spec": {"trigger": str(self.clock.seconds)}})

    def data(self, namespace=None):
        """The content of the bound PVCs, by NAMESPACE/NAME."""
        pvcs = self.kube.stored(pvc_path(namespace) if namespace else self.plane.pvcs_path)
        keys = [
            (it["metadata"]["namespace"], it["metadata"]["name"]) for it in pvcs if it["status"]["phase"] == "Bound"
        ]
        return {"/".join(key): self.volume(*key).content for key in keys}

    def write(self, text, namespace=None):
        """A volume that no Pod has mounted is attached for a moment."""
        for label in self.data(namespace):
            volume = self.volume(*label.split("/"))
            before = volume.status
            volume.status = "in-use"
            volume.content = f"{label} {text}"
            volume.status = before

    def is_suspended(self, namespace):
        return annotated_site(self.kube.get(namespace_path(namespace))) == self.name

    def restores(self):
        return [each for each in self.all("VolumeRestore") if not each["spec"].get("dryRun")]

    def final_backups(self):
        return [each for each in self.all("VolumeBackup") if each["spec"].get("description", "").startswith("Final")]


class TwoSites:
    def __init__(self, clock, folder):
        EXECUTOR_FACTORY.set(lambda _: SerialExecutor())
        self.clock = clock
        self.a, self.b = (OneOfTwo(clock, folder, letter) for letter in "ab")
        self.b.stores, self.a.beside = self.a.stores, [self.b]
        self.requests, self.requests_left = [], math.inf
        self.before_request = lambda letter, verb, path: None
        serve(self)
        kubeconfig = {
            "current-context": "a",
            "contexts": [{"name": it, "context": {"cluster": it, "namespace": "team"}} for it in "ab"],
            "clusters": [{"name": it, "cluster": {"server": f"http://life.invalid/{it}"}} for it in "ab"],
        }
        (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
        requests.adapters.HTTPAdapter.send = lambda adapter, request, **_: self._answer_as_cloud(adapter, request)

    def answer(self, verb, path, query, body):
        letter, path = path[1], path[2:]
        self._count(letter, verb, path)
        return getattr(self, letter).kube.answer(verb, path, query, body)

    def _answer_as_cloud(self, adapter, request):
        url = urlsplit(request.url)
        [site] = (each for each in (self.a, self.b) if request.url.startswith(each.api.url))
        self._count(site.letter, request.method, url.path)
        return site.api.respond(adapter, request)

    def _count(self, letter, verb, path):
        self.requests_left -= 1
        if self.requests_left < 0:
            raise Killed
        self.before_request(letter, verb, path)
        self.requests.append((self.a.kube._version, self.b.kube._version))

    def run(self, seconds=MINUTE, may_doze=False):
        self.a.run(seconds, may_doze)

    def command(self, words, requests=math.inf):
        """Returns None if it was killed. `self.requests` has the versions of both clusters before each request."""
        self.requests, self.requests_left = [], requests
        self.clock.on_sleep = self.a.run
        return self.a.command(*words.split())

    def runs(self, words, *says, code=0):
        done = self.command(words)
        assert done.code == code and all(each in done.text.partition("\n")[2] for each in says), done.text
        print(done.text)
        return done

    def when(self, holds, act):
        """Calls `act` once, before the first request of a command at which `holds` is true."""

        def check(*_):
            if holds():
                self.before_request = lambda *_: None
                act()

        self.before_request = check

    def back_up(self, *sites):
        for each in sites:
            each.trigger()
        self.run(4 * MINUTE)

    def scale(self, replicas, *sites):
        for each in sites:
            each.scale(replicas)
        self.run(40)
