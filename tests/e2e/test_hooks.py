"""The hooks of the sample in real Pods, with real snapshots."""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from cinderbank.kube.hooks import ANNOTATION
from tests.e2e.conftest import Running
from tests.e2e.test_policy import children, policy
from tests.environment.node import PAUSE_IMAGE
from tests.fixtures.cloud import until
from tests.fixtures.databases import Database, allow_hooks, database, sample_hooks
from tests.fixtures.devices import nodes
from tests.fixtures.namespace import Namespace, Object, Refused, condition
from tests.fixtures.site import OPERATOR_NAMESPACE, RealSites, backup

pytestmark = [pytest.mark.timeout(2400), pytest.mark.alone, pytest.mark.nightly]

PAUSE = {
    "name": "pause",
    "podSelector": {"matchLabels": {"app": "shop"}},
    "before": "touch /tmp/paused; until rm /tmp/go; do sleep 1; done; rm /tmp/paused",
    "timeout": "10m",
    "maxFreeze": "10m",
}
"""As the last hook, it keeps the others frozen until the test lets it go."""


@pytest.fixture(scope="module")
def volumes(stage: RealSites, a: Running) -> Iterator[list[str]]:
    a.site.namespace(OPERATOR_NAMESPACE).run("scale", "deployment", "--all", "--replicas=0")
    found = [a.site.cloud.make_blank_volume(f"hooks-{number}", 1) for number in range(3)]
    with nodes(stage):
        yield found
    assert a.site.cloud.temporaries() == []
    for each in found:
        a.site.cloud.delete_volume(each)


@pytest.fixture
def home(a: Running, volumes: list[str]) -> Iterator[Namespace]:
    prefix = f"hooks-{os.urandom(4).hex()}"
    found = a.namespace(prefix)
    a.site.furnish(found, prefix=prefix, maintenance={"suspend": True})
    yield found
    found.run("delete", "vbp,vbk", "--all")
    found.delete("namespace", found.name)


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    with (tmp_path / "disk").open("wb") as file:
        file.truncate(256 << 20)
    yield tmp_path / "disk"
    shutil.rmtree(tmp_path)


def wait_until_paused(db: Database) -> None:
    def is_paused() -> bool:
        assert "Failed" not in (table := db.home.run("get", "vbk", "-o", "wide")), table
        return "paused" in db.run("ls", "/tmp")

    until(is_paused, 600, "the freeze")


def start(home: Namespace, name: str, volume_id: str, *hooks: Object) -> None:
    home.apply(backup(name, source={"volumeID": volume_id}, hooks=hooks))


def add_crashing_replica(home: Namespace) -> None:
    metadata = {"name": "replica", "labels": {"app": "shop"}, "annotations": {ANNOTATION: "db"}}
    containers = [{"name": "db", "image": PAUSE_IMAGE, "command": ["/missing"]}]
    spec = {"containers": containers, "automountServiceAccountToken": False}
    home.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    home.run("wait", "pod/replica", "--for=jsonpath={.status.phase}=Running", "--timeout=300s")


def failure(home: Namespace, name: str) -> str:
    return "{reason}: {message}".format(**condition(home.wait_phase("vbk", name, "Failed", seconds=600), "Ready"))


def test_postgresql_under_load_and_an_operator_that_is_killed_in_the_freeze(
    stage: RealSites, a: Running, home: Namespace, volumes: list[str], disk: Path
) -> None:
    allow_hooks(home)
    run = policy(volumes[0], "now")
    run["spec"]["selector"]["volumeIDs"] = volumes
    run["spec"]["template"]["spec"]["hooks"] = [*sample_hooks("postgresql", "fsfreeze", maxFreeze="10m"), PAUSE]
    with database(stage.test_env, home, "postgresql", disk) as db:
        with db.load():
            home.apply(run)
            wait_until_paused(db)
            a.operator.kill()
            copy = shutil.copy(disk, disk.with_name("copy"))
            a.operator.start()
            committed = db.committed
            db.run("touch", "/tmp/go")
            until(lambda: db.committed > committed + 100, 600, "commits after the thaw")
        for name in children(home):
            done = home.wait_phase("vbk", name, "Completed", seconds=900)
            assert [condition(done, each)["status"] for each in ("Together", "Consistent")] == ["True", "True"]
            print(name, done["status"]["snapshotTime"])
        assert len(children(home)) == len(volumes)
    with database(stage.test_env, home, "postgresql", copy) as db:
        assert db.rows()[:committed] == [*range(1, committed + 1)]


def test_the_pod_thaws_without_the_operator(
    stage: RealSites, a: Running, home: Namespace, volumes: list[str], disk: Path
) -> None:
    with database(stage.test_env, home, "postgresql", disk) as db:
        start(home, "no-right", volumes[0], *sample_hooks("fsfreeze"))
        assert failure(home, "no-right").startswith("HookNotAllowed")
        allow_hooks(home)
        start(home, "slow", volumes[0], *sample_hooks("postgresql", before="sleep 600 | cat", timeout="2s"))
        assert failure(home, "slow").startswith("HookTimeout")
        assert "reinitializing" not in home.run("logs", db.kind), "PostgreSQL has reaped a process that we killed"
        home.run("delete", "vbk", "--all")

        start(home, "alone", volumes[0], *sample_hooks("fsfreeze", maxFreeze="30s"), PAUSE)
        wait_until_paused(db)
        a.operator.kill()
        db.sql("INSERT INTO orders VALUES (1)")  # it returns after the thaw
        db.run("touch", "/tmp/go")
        a.operator.start()
        assert failure(home, "alone").startswith("FreezeExpired")


@pytest.mark.parametrize("kind", ["mysql", "mariadb"])
def test_a_database_holds_its_lock(
    stage: RealSites, home: Namespace, volumes: list[str], disk: Path, kind: str
) -> None:
    allow_hooks(home)
    write = "SET lock_wait_timeout = 1; INSERT INTO orders VALUES (1)"
    with database(stage.test_env, home, kind, disk) as db:
        add_crashing_replica(home)
        start(home, "locked", volumes[0], *sample_hooks(f"{kind}-quiet", kind), PAUSE)
        until(lambda: "Pod replica" in condition(home.get("vbk", "locked"), "Ready")["message"], 300, "the check")
        db.sql("SET lock_wait_timeout = 1; INSERT INTO orders VALUES (0)")
        home.run("delete", "pod", "replica")
        wait_until_paused(db)
        with pytest.raises(Refused, match="Lock wait timeout"):
            db.sql(write)
        db.run("touch", "/tmp/go")
        assert condition(home.wait_phase("vbk", "locked", "Completed", seconds=900), "Consistent")["status"] == "True"
        db.sql(write)

        start(home, "lost", volumes[0], *sample_hooks(kind), PAUSE)
        wait_until_paused(db)
        db.sql("KILL " + db.sql("SELECT id FROM information_schema.processlist WHERE command = 'Sleep'"))
        db.run("touch", "/tmp/go")
        assert failure(home, "lost").startswith("HookFailed")
