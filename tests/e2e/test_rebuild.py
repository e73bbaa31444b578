"""An application from Helm comes back at another site with its data, and goes back in time. On real nodes."""

import os
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.e2e.conftest import Running
from tests.e2e.test_pvc_lifecycle import nodes  # noqa: F401  a fixture
from tests.e2e.test_pvcs import STORAGE_CLASS, gone_from_cinder
from tests.fixtures import devices
from tests.fixtures.cloud import until
from tests.fixtures.docs import blocks, cli_program, shell
from tests.fixtures.namespace import Namespace, Object, condition
from tests.fixtures.person import Command, Person
from tests.fixtures.shop import LIMIT_SECONDS, Shop, delete_with_volumes, wait_for_backups
from tests.fixtures.site import OPERATOR_NAMESPACE, RealSite, RealSites

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.alone,
    pytest.mark.disaster,
    pytest.mark.nightly,
    pytest.mark.usefixtures("nodes"),
]

LATE = STORAGE_CLASS | {"metadata": {"name": "cinder-late"}, "volumeBindingMode": "WaitForFirstConsumer"}
TABLE = "CREATE TABLE orders (n integer PRIMARY KEY)"


@contextmanager
def serving(site: RealSite, *names: str, attaches: bool = False) -> Iterator[Running]:
    """An operator for these new namespaces. Each has a bank, on the prefix of its name."""
    site.install()
    site.namespace(OPERATOR_NAMESPACE).run("scale", "deployment", "--all", "--replicas=0")
    site.install_persistent_volumes()
    site.allow_replacing_pvcs()
    site.namespace("default").apply(STORAGE_CLASS, LATE)
    settings = {
        "CINDERBANK_NAMESPACES": ",".join(names),
        "CINDERBANK_CSI_AUTH_URLS": site.stage.test_env.site(site.letter).auth_url,
        "CINDERBANK_MAX_CONCURRENT_TRANSFERS": "4",
    }
    operator = site.operator(settings | (devices.enable(site) if attaches else {}))
    operator.log = site.stage.test_env.log(f"operator-{site.letter}-{names[0]}")
    with ExitStack() as at_end:
        at_end.callback(operator.stop)
        for home in map(site.namespace, names):
            site.furnish(home, prefix=home.name, maintenance={"suspend": True})
            at_end.callback(delete_with_volumes, home)
        operator.start()
        try:
            yield Running(site, operator)
        finally:
            for home in map(site.namespace, names):
                print(home.run("get", "pod,pvc,vbp,vbk,vrs", "-o", "wide"))
            if operator.process.poll() is not None:
                operator.start()


def bank_id(home: Namespace) -> str:
    ready = home.wait("bank", "main", lambda it: condition(it, "Ready").get("status") == "True", seconds=LIMIT_SECONDS)
    return str(ready["status"]["bankID"])


def test_the_same_chart_at_b_finds_the_data_of_a(stage: RealSites, tmp_path: Path) -> None:
    """In two namespaces side by side: one has its volumes reserved, the PVCs of the other have a dataSourceRef."""
    a, b = stage.site("a"), stage.site("b")
    reserved, filled = names = [f"{each}-{os.urandom(3).hex()}" for each in ("reserved", "filled")]
    with serving(a, *names) as at_a:
        ids = {reserved: "", filled: bank_id(a.namespace(filled))}
        lost, rebuilt = ({n: Shop(site, site.namespace(n), bank_id=ids[n]) for n in names} for site in (a, b))
        for shop in lost.values():
            shop.helm("install")
        files, rows = {}, {}
        for name, shop in lost.items():
            shop.wait_until_up()
            [db] = shop.databases
            db.sql(TABLE)
            files[name] = shop.in_web("head -c 3M /dev/urandom > /data/logo; sync -f /data; sha256sum /data/logo")
            with db.load():
                until(lambda db=db: db.committed >= 500, LIMIT_SECONDS, "five commits")
                shop.start_run("first")
                taken = shop.snapshot_time("data-db-0")
            rows[name] = max(row for row, at in db.confirmed_at.items() if at < taken)
        assert [each["status"].get("empty") for each in lost[filled].home.items("vrs")] == [True, True]
        for shop in lost.values():
            shop.wait_until_protected()
        at_a.operator.kill_and_wait_for_its_children()
        for shop in lost.values():
            shop.home.run("delete", "statefulset,deployment,pvc", "--all", "--wait=false")

        with serving(b, *names):
            rebuilt[filled].helm("install")
            home = rebuilt[reserved].home
            home.run("wait", "bank/main", "--for=jsonpath={.status.catalog.lastSyncTime}", "--timeout=200s")
            Person(b, home, tmp_path / "b").runs("restore", "--all-pvcs", "--site=site-a", "--yes", "--wait")
            assert home.items("pvc") == []
            rebuilt[reserved].helm("install")
            for name, shop in rebuilt.items():
                shop.wait_until_up()
                assert shop.databases[0].rows()[: rows[name]] == [*range(1, rows[name] + 1)]
                assert shop.in_web("sha256sum /data/logo") == files[name]
                shop.start_run("first")
            for shop in rebuilt.values():
                shop.wait_until_protected()
                done = [
                    shop.home.wait_phase("vrs", each, "Completed", seconds=LIMIT_SECONDS) for each in restores(shop)
                ]
                assert sorted(each["status"]["volumeID"] for each in done) == sorted(shop.volumes().values())


def restores(shop: Shop) -> dict[str, Object]:
    """The status of each VolumeRestore that is not a dry run."""
    found = shop.home.items("vrs")
    return {each["metadata"]["name"]: each.get("status", {}) for each in found if not each["spec"].get("dryRun")}


def write(shop: Shop, number: int) -> None:
    """Each PVC gets other data, so that no two volumes can be mixed up."""
    for replica, db in enumerate(shop.databases):
        db.sql(f"INSERT INTO orders VALUES ({replica * 100 + number})")
    shop.in_web(f"echo {number} >> /data/numbers; sync -f /data")


def assert_data(shop: Shop, *, rows: list[int], files: list[int]) -> None:
    assert [db.rows() for db in shop.databases] == [[replica + each for each in rows] for replica in (0, 100, 200)]
    assert shop.in_web("cat /data/numbers").split() == [str(each) for each in files]


@contextmanager
def one_restart(shop: Shop, *parts: str) -> Iterator[None]:
    """In the block each Pod of these parts is replaced once, and none starts before all old ones have ended."""

    def pods() -> dict[str, str]:
        return {each["metadata"]["uid"]: each["metadata"]["labels"]["part"] for each in shop.home.items("pod")}

    before = pods()
    old = {uid for uid, part in before.items() if part in parts}
    with shop.home.watched("pod", "--selector=app=shop") as states:
        until(lambda: states.qsize() >= len(before), LIMIT_SECONDS, "the start of the watch")
        yield
        shop.wait_until_up()
        after, running, started = pods(), set(), set()
        while running != after.keys() or not states.empty():
            pod = states.get(timeout=LIMIT_SECONDS)
            uid, containers = pod["metadata"]["uid"], pod["status"].get("containerStatuses", [])
            assert not any(each["restartCount"] for each in containers)
            if any("running" in each["state"] for each in containers):
                running.add(uid)
                started |= {uid} - before.keys()
            else:
                running.discard(uid)
            assert not (started and running & old), f"{pod['metadata']['name']}: old and new Pods run together"
    assert before.keys() - after.keys() == old
    assert started == after.keys() - before.keys()
    assert Counter(after.values()) == Counter(before.values())


def test_three_replicas_go_back_and_forth(stage: RealSites, tmp_path: Path) -> None:
    site, name = stage.site("a"), f"rollback-{os.urandom(3).hex()}"
    with serving(site, name) as running:
        shop = Shop(site, site.namespace(name), replicas=3)
        person = Person(site, shop.home, tmp_path / "a")
        shop.helm("install")
        shop.wait_until_up()
        for db in shop.databases:
            db.sql(TABLE)
        write(shop, 1)
        shop.start_run("first")
        shop.wait_until_protected()
        write(shop, 2)
        first_volumes = shop.volumes()

        def stages() -> list[str]:
            return [each.get("swap", {}).get("stage", "") for each in restores(shop).values()]

        def wait_for(command: Command, awaited, what: str) -> None:
            def has_happened() -> bool:
                assert command.process.poll() is None, "the command has ended"
                return bool(awaited())

            until(has_happened, LIMIT_SECONDS, what)

        # The last replica does not end until it is told to, so the rollback cannot be over before the last kill.
        rollback = ("rollback", "--statefulset=db", "--yes")
        shop.databases[2].run("touch", "/tmp/linger")
        with one_restart(shop, "db"):
            for what, awaited in {
                "the first restore": stages,
                "a volume that is whole": lambda: any(stages()),
                "the point of no return": lambda: {*stages()} - {"", "Reserved"},
                "the end of two Pods": lambda: stages().count("Stopped") == 2,
            }.items():
                with person.running(*rollback) as command:
                    wait_for(command, awaited, what)
                    running.operator.kill()
                print(f"killed after {what}: {stages()}")
                running.operator.start()
            with person.running(*rollback) as command:
                names = restores(shop)
                wait_for(command, lambda: "it is in progress" in command.log.read_text(), "the command to go on")
                shop.databases[2].run("rm", "/tmp/linger")
                assert command.process.wait(LIMIT_SECONDS) == 0
        assert {each: status["phase"] for each, status in restores(shop).items()} == dict.fromkeys(names, "Completed")
        assert len(names) == 3
        assert_data(shop, rows=[1], files=[1, 2])

        with one_restart(shop, "db"):
            person.runs("rollback", "--statefulset=db", "--undo", "--yes")
        assert_data(shop, rows=[1, 2], files=[1, 2])
        assert shop.volumes() == first_volumes

        def has_run_since_undo() -> bool:
            backed_up = [each["spec"]["source"]["volumeID"] for each in shop.home.items("vbk")]
            return all(backed_up.count(each) > 1 for each in first_volumes.values())

        until(has_run_since_undo, LIMIT_SECONDS, "the run after the undo")
        wait_for_backups(shop.home)  # a trigger would skip the volumes that are still busy
        write(shop, 3)
        shop.start_run("second")
        shop.wait_until_protected()
        write(shop, 4)
        with one_restart(shop, "db", "web"):
            person.runs("rollback", "-l", "app=shop", "--yes")
        assert_data(shop, rows=[1, 2, 3], files=[1, 2, 3])

        volumes = shop.volumes()
        shop.helm("upgrade", version="2")
        assert shop.home.get("pvc", "files")["metadata"]["labels"]["app.kubernetes.io/version"] == "2"
        assert shop.volumes() == volumes
        assert {site.cloud.volume(each).status for each in first_volumes.values()} == {"available"}, "they are kept"


def test_the_rollback_page_as_written(stage: RealSites, tmp_path: Path) -> None:
    preview, roll_back, undo, list_volumes, delete_retained = blocks("docs/rollback.md")
    site, name = stage.site("a"), f"page-{os.urandom(3).hex()}"
    with serving(site, name):
        shop = Shop(site, site.namespace(name))
        person = Person(site, shop.home, tmp_path / "a")
        programs = (cli_program(tmp_path), shop.home.kubectl)

        def follow(block: str, **variables: str) -> str:
            said = shell(
                f"exec 2>&1\n{block}", person.folder, *programs, KUBECONFIG=str(person.kubeconfig), **variables
            )
            print(block, said)
            shop.wait_until_up()
            return said

        shop.helm("install")
        shop.wait_until_up()
        [db] = shop.databases
        db.sql(TABLE)
        write(shop, 1)
        shop.start_run("first")
        shop.wait_until_protected()
        time = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        write(shop, 2)
        first_volumes = shop.volumes()

        assert "data-db-0" in follow(preview, TIME=time)
        assert restores(shop) == {}
        follow(roll_back, TIME=time)
        assert db.rows() == [1]
        restored_pv, restored_id = shop.home.get("pvc", "data-db-0")["spec"]["volumeName"], shop.volumes()["data-db-0"]

        assert restored_pv in follow(undo)
        assert (db.rows(), shop.volumes()) == ([1, 2], first_volumes)

        shop.home.wait("pv", restored_pv, lambda it: it["status"]["phase"] == "Released", seconds=LIMIT_SECONDS)
        assert restored_pv in follow(list_volumes)
        follow(delete_retained, PV=restored_pv)
        shop.home.wait_gone("pv", restored_pv, seconds=LIMIT_SECONDS)
        gone_from_cinder(site, restored_id)
        assert db.rows() == [1, 2]
