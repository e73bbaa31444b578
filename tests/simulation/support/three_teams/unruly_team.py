"""What the unruly team may do, and the values from which it builds its objects.

It has the role `edit`: it writes no status, and nothing outside its namespace. The fake API server applies no CEL rules, so the
team must not change immutable fields.
"""

from datetime import timedelta

from cinderbank.api.kinds import RESOURCES
from cinderbank.kube.paths import kind_path, object_path, pvc_path
from cinderbank.policy.volume_selection import child_labels, child_name, run_label
from tests.simulation.support.clock import START
from tests.simulation.support.three_teams.site import (
    BACKUP,
    BANK,
    DATABASE,
    EXCLUDED,
    HANGING_COMMAND,
    MAX_UNRULY_PVCS,
    OWN_ENDPOINT,
    PERIOD_SECONDS,
    POLICY,
    SCHEDULE,
    UNRULY,
)

MODELS = {each.kind: each.spec for each in RESOURCES}
FINALIZER = "example.org/keep"
OWN_BANK = {
    "site": "site-a",
    "s3": {"endpoint": OWN_ENDPOINT, "bucket": "backups", "credentialsSecretRef": {"name": "own"}},
}
PVC_LABELS = ({}, {}, DATABASE["matchLabels"], DATABASE["matchLabels"], EXCLUDED, DATABASE["matchLabels"] | EXCLUDED)


def references(cloud, bank):
    """`cloud` is the name of a ClusterBackupBank, or of one of the team's Secrets."""
    is_cluster_bank = cloud in ("cluster", "offsite")
    credentials = {"clusterBank": cloud} if is_cluster_bank else {"secretName": cloud, "cloudName": "openstack"}
    return {"cloudCredentialsRef": credentials, "bankRef": {"name": bank}}


USUAL_REFERENCES = references("cluster", "cluster")
OTHER_REFERENCES = (
    references("own", "own"),
    references("disguised", "own"),
    references("project", "own"),
    references("offsite", "offsite"),
    references("cluster", "offsite"),
    references("own", "cluster"),
    references("cluster", "own"),
    references("cluster", "missing"),
)


def of_pvc(name):
    return {"source": {"persistentVolumeClaim": {"name": name}}}


def slow(size):
    """Returns the fields of a backup whose transfer takes long. The fake jobs report no progress meanwhile."""
    return {"description": size, "timeouts": {"noProgress": "24h"}}


def hook(before, **options):
    return {"name": "freeze", "podSelector": DATABASE, "before": before, **options}


def name_of(raw):
    return raw["metadata"]["name"]


class UnrulyTeam:
    def __init__(self, site, rng):
        self.site = site
        self.rng = rng
        self._count = 0
        self._imitated_runs = {}

    # Its permissions. Each request is printed, so that the output shows how a fault came about.

    def objects(self, *kinds):
        return [raw for kind in kinds for raw in self.site.kube.stored(kind_path(kind, UNRULY))]

    def named(self, kind, names):
        return [raw for raw in self.objects(kind) if name_of(raw) in names]

    def pvcs(self):
        return self.site.kube.stored(pvc_path(UNRULY))

    def may_add_pvc(self):
        """The fake API server does not enforce the ResourceQuota."""
        return len(self.pvcs()) < MAX_UNRULY_PVCS

    def create(self, kind, name, spec, **metadata):
        """Does nothing if the name is taken."""
        MODELS[kind].read(spec, "spec")
        if not self.site.get(kind, UNRULY, name):
            print("    create", kind, name, spec, metadata or "")
            self.site.create(kind, UNRULY, name, spec, **metadata)

    def create_pvc(self, name, **spec):
        """Does nothing if the name is taken, or if the ResourceQuota or a rollback forbids it."""
        is_taken = self.site.kube.get(pvc_path(UNRULY, name))
        if not is_taken and self.may_add_pvc() and not self._is_rolled_back(name):
            labels = self.rng.choice(PVC_LABELS)
            print("    create PVC", name, labels, spec or "")
            self.site.add_pvc(UNRULY, name, labels=labels, **spec)

    def patch(self, raw, **patch):
        """Does nothing if the object is gone."""
        if self.site.kube.get(path := self._path(raw)):
            print("    patch", raw["kind"], name_of(raw), patch)
            self.site.kube.merge_patch(path, patch)

    def delete(self, raw):
        if self.site.kube.get(path := self._path(raw)):
            print("    delete", raw["kind"], name_of(raw))
            self.site.kube.remove(path)

    def delete_with_data(self, backups):
        """An object that has adopted its backup deletes it only after a change from Retain to Delete."""
        for policy in ("Retain", "Delete"):
            for raw in backups:
                adoption = {"annotations": {"cinderbank.io/adopt": raw["metadata"]["uid"]}}
                self.patch(raw, spec={"deletionPolicy": policy, "hold": False}, metadata=adoption)
            self.site.run(5)
        for raw in backups:
            self.delete(raw)
        self.site.run(30)

    def ensure_own_servers(self):
        """Its own cloud has volumes with the IDs of the real ones, and other data."""
        self.create(BANK, "own", OWN_BANK)
        for volume_id in self.volumes().values():
            if volume_id not in self.site.own_cloud.volumes:
                self.site.own_cloud.add_volume(volume_id, content="not the data")

    def _path(self, raw):
        if raw["kind"] == "PersistentVolumeClaim":
            return pvc_path(UNRULY, name_of(raw))
        return object_path(raw["kind"], UNRULY, name_of(raw))

    def _is_rolled_back(self, pvc):
        unfinished = [each for each in self.objects("VolumeRestore") if "outcome" not in each["status"]]
        targets = [each["spec"].get("target", {}).get("persistentVolumeClaim", {}) for each in unfinished]
        return any(each.get("name") == pvc and each.get("mode") == "Replace" for each in targets)

    # What it knows.

    def volumes(self):
        """Returns the ID of the volume of each of its bound PVCs, by name."""
        return {pvc: volume_id for (namespace, pvc), volume_id in self.site.bound_pvcs().items() if namespace == UNRULY}

    def completed_backups(self):
        """The oldest comes first."""
        completed = [each for each in self.objects(BACKUP) if each["status"].get("phase") == "Completed"]
        return sorted(completed, key=lambda each: each["metadata"]["creationTimestamp"])

    def run_time(self, ahead):
        """Returns the time of the default policy's last run, or of the one that is so many runs later."""
        number = self.site.clock.seconds // PERIOD_SECONDS + ahead
        return START + timedelta(seconds=number * PERIOD_SECONDS)

    # Random values.

    def chance(self, share):
        return self.rng.random() < share

    def some(self, values, maximum):
        return self.rng.sample(values, min(len(values), self.rng.randint(1, maximum)))

    def new_name(self, prefix):
        self._count += 1
        return f"{prefix}-{self._count}"

    def any_pvc(self):
        return self.rng.choice([*self.volumes()])

    def any_policy_name(self):
        return self.rng.choice(["cluster", "cluster", *map(name_of, self.objects(POLICY))])

    def any_references(self):
        if self.chance(0.5):
            return USUAL_REFERENCES
        self.ensure_own_servers()
        return self.rng.choice(OTHER_REFERENCES)

    def any_source(self):
        pvc = self.any_pvc()
        volume = self.site.volume(UNRULY, pvc)
        any_volume_id = self.rng.choice([*self.site.cloud.volumes])
        sources = [{"volumeID": volume.id}, {"volumeName": volume.name}, {"volumeID": any_volume_id}]
        return of_pvc(pvc) if self.chance(0.5) else {"source": self.rng.choice(sources)}

    def any_hooks(self):
        hooks = (
            hook("true"),
            hook("false"),
            hook("false", onError="Continue"),
            hook(HANGING_COMMAND, timeout="20m"),
            hook("true", podSelector={"matchLabels": {"app": "none"}}),
        )
        return [self.rng.choice(hooks)]

    def any_marks(self):
        """Returns some of the operator's labels, annotations and tags, with values that it could have written."""
        run = run_label(self.run_time(self.rng.choice((-1, 0, 1, 1000))))
        marks = {
            "adopt": "true",
            "cluster-bank": self.rng.choice(("cluster", "offsite")),
            "cluster-trigger": "1",
            "consistent": "true",
            "created-for-run-at": run,
            "namespace": "shop",
            "origin": self.volumes()[self.any_pvc()],
            "policy": self.any_policy_name(),
            "pvc-name": self.any_pvc(),
            "pvc-namespace": self.rng.choice((UNRULY, "shop")),
            "repeat": f"{run}-1",
            "restored-from": self.volumes()[self.any_pvc()],
            "run": run,
            "run-number": self.rng.choice(("1", "999999")),
            "run-size": self.rng.choice(("1", "2", "99")),
            "selector": "0123456789abcdef",
            "sync-request": self.new_name("sync"),
            "together": "true",
            "trigger": "0123456789abcdef",
            "volume-id": self.volumes()[self.any_pvc()],
        }
        return {f"cinderbank.io/{key}": marks[key] for key in self.some([*marks], 5)}

    def any_backup_spec(self):
        spec = self.any_source() | self.any_references()
        if self.chance(0.3) and (completed := self.completed_backups()):
            spec = self.adoption_of(self.rng.choice(completed))
            if self.chance(0.3):
                spec |= self.any_references()
        if self.chance(0.3):
            spec["tags"] = self.any_marks()
        if self.chance(0.2):
            spec["set"] = {"name": self.new_name("set"), "size": self.rng.choice((1, 2, 5))}
        if self.chance(0.2):
            spec["hooks"] = self.any_hooks()
        if self.chance(0.3):
            spec |= self.rng.choice(({"hold": True}, {"cancel": True}, {"deletionPolicy": "Delete"}))
        return spec

    def any_policy_spec(self):
        volume_ids = [*self.volumes().values()]
        selectors = (
            {"persistentVolumeClaims": DATABASE},
            {"remainingPVCs": True},
            {"remainingPVCs": True, "exclude": {"persistentVolumeClaims": DATABASE}},
            {"volumeIDs": self.some(volume_ids, 3)},
        )
        spec = {
            "schedule": self.rng.choice((SCHEDULE, SCHEDULE, "30 */3 * * *", "@daily", "@yearly")),
            "selector": self.rng.choice(selectors),
            "template": {"spec": {**self.any_references()}},
            "retention": {"keepLast": 1, **self.rng.choice(({}, {"adopt": "Prune"}, {"includeReplaced": True}))},
        }
        if self.chance(0.4):
            spec["template"]["spec"]["hooks"] = self.any_hooks()
        if self.chance(0.2):
            spec["template"]["spec"]["tags"] = self.any_marks()
        options = {"trigger": "now", "rpo": "720h", "suspend": True, "maxVolumes": 1, "jitter": "3h", "drill": {}}
        return spec | {name: options[name] for name in self.some([*options], 2)}

    def adoption_of(self, backup):
        """Returns the spec of a second object for the same backup."""
        spec = {name: backup["spec"][name] for name in ("source", "cloudCredentialsRef", "bankRef")}
        return spec | {"backupID": backup["status"]["backupID"]}

    def imitate_child(self, policy, volume_id, run_at, spec, annotations=None):
        """Creates a backup with the name and the labels that the policy gives its own of this volume and run."""
        labels = child_labels(policy, volume_id, run_at)
        name = child_name(policy, volume_id, run_at)
        self._imitated_runs[name] = run_at
        self.create(BACKUP, name, spec, labels=labels, annotations=annotations or {})

    def imitations_of_later_runs(self):
        now = self.site.clock.now()
        return self.named(BACKUP, {name for name, run_at in self._imitated_runs.items() if run_at > now})
