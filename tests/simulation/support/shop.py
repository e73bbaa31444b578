"""The site of most scenarios with rollbacks and standbys: an application with two PVCs and their backups."""

import json
import random
from itertools import count

from cinderbank.client.diagnostics.doctor import examine_objects
from cinderbank.client.volumes.objects import to_cached_object
from cinderbank.facts import JobFailed
from cinderbank.kube.paths import object_path
from cinderbank.ui.lists import build_lists
from tests.simulation.support.clock import DAY, MINUTE
from tests.simulation.support.site import SimulatedSite
from tests.simulation.support.team import Team


class SimulatedShop:
    """Two PVCs under one policy. They had the data `first` and `second` in its runs, and have `live` now."""

    def __init__(self, clock, folder):
        self.site = SimulatedSite(clock, random.Random(1), folder)
        self.team, self.kube = Team(self.site, random.Random(1)), self.site.kube
        self.disks = self.team.of("db")
        self.site.cloud.quotas[""]["volumes"] = 100
        for app in ("db", "web", "nightly"):
            rules = {"retention": {"keepLast": 9}, "drill": None}
            self.kube.merge_patch(object_path("VolumeBackupPolicy", "team", app), {"spec": rules})
        for text in ("first", "second"):
            self.write(text)
            self.site.run(DAY, may_doze=True)
        self.write("live")
        self.site.run(16 * MINUTE)

    def write(self, text):
        for disk in self.disks:
            self.team.volume_of(disk).content = f"{disk.name} {text}"

    def has(self, *texts):
        self.site.run(MINUTE)
        expected = [f"{disk.name} {text}" for disk, text in zip(self.disks, texts * 2, strict=False)]
        assert (found := [self.team.volume_of(each).content for each in self.disks]) == expected, found

    def runs(self, words, code=0):
        done = self.site.command(*words.split())
        assert done.code == code, done.text
        print(done.text)
        return done.text

    def restores(self):
        return [each for each in self.site.all("VolumeRestore") if not each["spec"].get("dryRun")]

    def names(self):
        return [f"restore/{each['metadata']['name']}" for each in self.restores()]

    def phases(self):
        return sorted(each["status"]["phase"] for each in self.restores())

    def shown(self):
        """The volumes of the restores on the page, the reasons of their problems there, and what `doctor` finds."""
        restores = json.loads(json.dumps(self.restores()))
        rows = build_lists(map(to_cached_object, restores), self.site.clock.now().timestamp()).rows
        found = [each.level for each in examine_objects(restores)]
        return sorted(it["volume"] for it in rows["activity"]), [it["reason"] for it in rows["problems"]], found

    def restarts(self):
        return self.site.plane.history.count("stop") / 2

    def fail_jobs(self, which):
        for jobs in self.site.jobs.values():
            jobs.failure_of = lambda request: JobFailed("DataCorrupt", "no", False) if which(request) else None

    def lose_the_cluster(self):
        self.team.lose_the_cluster()
        for disk in self.disks:
            del self.site.cloud.volumes[disk.volume.id]
        self.site.run(5 * MINUTE)

    def sync(self):
        self.team.sync(fills=False)
        self.site.run(6 * MINUTE)

    def kill_with_one_member(self, words):
        """Each try begins anew until one has created a member."""
        before = len(self.restores())
        for requests in count():
            assert self.site.command(*words.split(), requests=requests) is None
            if len(self.restores()) > before:
                assert len(self.restores()) == before + 1
                return
