"""What `restore --all-volumes` needs to work with thousands of volumes."""

import multiprocessing
import resource
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from copy import deepcopy

import pytest

from cinderbank.client import cluster as module
from cinderbank.client.catalog.from_cluster import catalog_warnings
from cinderbank.client.catalog.operator_source import volumes_in_catalog
from cinderbank.client.cluster import Cluster, new_object
from cinderbank.errors import InvalidSpec, SourceGone
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE
from cinderbank.kube.paths import object_path
from cinderbank.local.records import RunFolder
from tests.fakes.kube import FakeKube
from tests.fakes.many_backups import numbered_id
from tests.ui import samples


def cluster_with(count):
    kube, backups = FakeKube(), [samples.backup(f"db-{number}", 1) for number in range(count)]
    for raw in backups:
        kube.put(object_path(VOLUME_BACKUP, "team", raw["metadata"]["name"]), raw)
    return Cluster(kube, "team")


def bank(**catalog):
    return samples.bank(catalog={"lastSyncTime": samples.ago(0), "leftOut": 97_000, **catalog})


def test_older_backups_may_be_left_out_of_the_catalog():
    whole = bank(volumesLeftOut=0)
    assert len(volumes_in_catalog(cluster_with(1), whole, None)) == 1
    assert catalog_warnings(whole, newest_only=True) == []
    assert "it omits backups" in catalog_warnings(whole)[0].message


@pytest.mark.parametrize("catalog", [{}, {"volumesLeftOut": 1}], ids=["an earlier operator", "one volume"])
def test_a_catalog_that_may_lack_volumes_is_refused(catalog):
    with pytest.raises(InvalidSpec, match="may lack volumes"):
        volumes_in_catalog(cluster_with(1), bank(**catalog), None)
    assert catalog_warnings(bank(**catalog), newest_only=True)


def test_many_objects_are_followed_with_one_list(monkeypatch):
    monkeypatch.setattr(module, "POLL_SECONDS", 0)
    cluster = cluster_with(0)
    runs = []
    for number in range(module.MAX_GETS_PER_POLL + 2):
        metadata = {"namespace": "team", "name": f"plan-{number}", "uid": f"uid-{number}"}
        runs.append({"kind": VOLUME_RESTORE, "metadata": metadata, "spec": {}})
        cluster.api.put(cluster.path(runs[-1]), deepcopy(runs[-1]))
    states = cluster.follow(runs)
    next(states)
    cluster.api.merge_patch(cluster.path(runs[7]), {"spec": {"cancel": True}})
    reads, get = [], cluster.api.get
    cluster.api.get = lambda path: reads.append(path) or get(path)
    assert [number for number, raw in enumerate(next(states)) if raw["spec"]] == [7]
    assert (len(cluster.api.lists), reads) == (1, [])
    cluster.api.delete(cluster.path(runs[3]), runs[3]["metadata"]["uid"])
    with pytest.raises(SourceGone, match="plan-3"):
        next(states)


def busy_runs_with_few_files(path):
    specs = [
        {
            "cloudCredentialsRef": {"secretName": "file", "cloudName": "file"},
            "source": {"bank": {"bankRef": {"name": "file"}, "backupID": numbered_id(number)}},
        }
        for number in range(300)
    ]
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    with closing(RunFolder(path)) as folder:
        folder.begin([(spec, new_object(VOLUME_RESTORE, "all", spec)) for spec in specs])
        return [run.is_busy for run in folder.all()]


@pytest.mark.sweep
def test_a_command_takes_more_runs_than_it_may_open_files_at_first(tmp_path):
    """In a new process, like a command: this one has the open files of other tests."""
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        assert pool.submit(busy_runs_with_few_files, tmp_path).result() == [True] * 300
