"""Uses the page of `cinderbank ui` in a real browser. With CINDERBANK_WRITE_PICTURES=1 it writes the pictures of docs/ui.md."""

from __future__ import annotations

import base64
import json
import os
import re
import signal
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from selenium.webdriver.common.keys import Keys

from cinderbank.api.kinds import PLURALS
from cinderbank.kube.paths import object_path
from tests.e2e.conftest import Running
from tests.rig import apt, kubernetes, loopback
from tests.rig.cluster import Cluster
from tests.rig.rig import Rig
from tests.stage.cloud import Content, until
from tests.stage.namespace import GROUP, Namespace, Object
from tests.stage.site import Stage, install
from tests.ui import samples
from tests.ui.browser import PACKAGES, Browser
from tests.ui.command import command, store, user

ETCD, API_SERVER = "cluster-a.etcd", "cluster-a.kube-apiserver"


@pytest.fixture
def browser(stage: Stage) -> Iterator[Browser]:
    apt.ensure(stage.rig, PACKAGES)
    found = Browser()
    found.screen(1060, 965)
    yield found
    found.driver.quit()


@pytest.fixture(scope="module")
def own(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    """An API server without an operator, which the tests may fill and stop."""
    rig = Rig.make(tmp_path_factory.mktemp("ui"))
    kubernetes.before_start(rig)
    try:
        for name in (ETCD, API_SERVER):
            rig.supervisor.start(name)
            rig.wait_ready(name)
        yield rig
    finally:
        for name in (API_SERVER, ETCD):
            rig.supervisor.kill(name)


@pytest.fixture(scope="module")
def cluster(own: Rig) -> Cluster:
    found = kubernetes.cluster(own, "a")
    install(Namespace(found.kubectl, found.kubeconfig, "cinderbank-system"))
    for name in ("shop", "hostile", "large"):
        found.run_kubectl("create", "namespace", name)
    for sample in samples.shop():
        store(found, "shop", sample)
    return found


@pytest.fixture(scope="module")
def made(a: Running) -> Iterator[tuple[str, Object]]:
    """The name of a namespace, which is also the prefix of its bank, and a real backup that its policy has made."""
    namespace = a.namespace("ui")
    a.site.furnish(namespace, prefix=namespace.name)
    volume_id = a.site.make_volume("orders-db", Content(size_gib=1, used_mib=16))
    spec = samples.policy({})["spec"] | {"schedule": "@yearly", "selector": {"volumeIDs": [volume_id]}, "trigger": "1"}
    namespace.apply({"apiVersion": GROUP, "kind": "VolumeBackupPolicy", "metadata": {"name": "db"}, "spec": spec})
    namespace.wait("vbp", "db", lambda found: found["status"].get("lastTrigger"), seconds=600)
    name = namespace.run("get", "vbk", "-o", "jsonpath={.items[0].metadata.name}")
    namespace.wait_phase("vbk", name, "Completed", seconds=600)
    yield namespace.name, a.site.cluster.request("GET", object_path("VolumeBackup", namespace.name, name))
    namespace.run("delete", "namespace", namespace.name)
    a.site.cloud.delete_volume(volume_id)


@pytest.mark.nightly
def test_a_reader_of_one_namespace_sees_its_state_change(browser: Browser, cluster: Cluster) -> None:
    with command(user(cluster, "shop", "cinderbank-view")) as ui:
        browser.driver.get(link := ui.link())
        browser.wait("3 Volumes protected 2 At risk 2 Running 1 Problem")
        assert re.search("invoices .* No backup .* search-index .* Too old 2 days ago", browser.text("#volumes"))
        assert "What to do: Free or raise the quota" in browser.text("#problems")
        assert "code=" not in browser.driver.current_url
        browser.picture("overview")

        browser.tab_to("Restore")
        focused = browser.value("document.activeElement.ariaLabel")
        store(cluster, "shop", samples.backup("new", 1, fault="VolumeBusy"))  # moves the rows down
        further = samples.running("uploads", 81)
        path = object_path("VolumeBackup", "shop", further["metadata"]["name"])
        cluster.request("PATCH", f"{path}/status", {"status": further["status"]})
        browser.wait("81 %")
        assert sorted(browser.value("[...document.querySelectorAll('progress')].map(bar => bar.value)")) == [64, 81]
        assert browser.value("document.activeElement.ariaLabel") == focused

        browser.press(Keys.ENTER)
        browser.wait("You may not create restores in namespace shop", "dialog")
        browser.press(Keys.ESCAPE)
        browser.screen(375, 640, "dark")
        browser.driver.find_element("link text", "Volumes").click()
        until(lambda: not browser.text("#problems"), 60, "the list of volumes")
        browser.picture("phone")
        assert browser.complaints() == []

        browser.value("localStorage.clear()")
        browser.driver.get("about:blank")
        browser.driver.get(link)
        browser.wait("Each link works once")
        assert browser.text("main") == ""
        browser.driver.get(ui.link())
        browser.wait("orders-db")


@pytest.mark.nightly
def test_hostile_texts_are_only_text_and_fit_on_a_phone(browser: Browser, cluster: Cluster) -> None:
    store(cluster, "hostile", samples.point(samples.HOSTILE, 5, site="elsewhere"))
    store(cluster, "hostile", samples.backup(samples.HOSTILE, 1, fault="VolumeBusy", text=samples.HOSTILE))
    browser.screen(320, 640)
    with command(cluster.kubeconfig, "-n", "hostile") as ui:
        browser.driver.get(ui.link())
        for view in ("volumes", "activity", "problems", "backups"):
            browser.choose(view.title())
            browser.wait(samples.HOSTILE.replace("\u202e", "\ufffd"), f"#{view}:only-child")
            assert browser.value("document.documentElement.scrollWidth") == 320
        browser.choose("Restore")
        browser.wait("Show plan", "dialog")
        assert browser.value("document.querySelectorAll('img, script').length") == 2
        assert browser.complaints() == []


@pytest.mark.nightly
def test_the_page_says_when_it_is_outdated(browser: Browser, cluster: Cluster, own: Rig) -> None:
    with command(cluster.kubeconfig) as ui:
        browser.driver.get(ui.link())
        browser.wait("orders-db", "#volumes")
        assert "all namespaces" in browser.text()
        os.kill(own.supervisor.pid(API_SERVER), signal.SIGSTOP)  # silence is harder to notice than a refusal
        browser.wait("The API server cannot be read. This is the state of")
        assert "orders-db" in browser.text("#volumes")
        own.supervisor.kill(API_SERVER)
        own.supervisor.restart(API_SERVER)
        store(cluster, "shop", samples.running("after-the-outage", 5))
        browser.wait("after-the-outage")
        until(lambda: not browser.text("#notices"), 120, "the end of the notice")
    browser.wait("cinderbank ui does not answer")


def test_a_restore_by_keyboard_at_a_site_with_only_the_bank(
    browser: Browser, made: tuple[str, Object], a: Running, b: Running
) -> None:
    prefix, original = made
    with command(a.site.cluster.kubeconfig, "-n", prefix) as ui:
        browser.driver.get(ui.link())
        browser.wait("1 Volume protected")
        assert "No problem is reported" in browser.text("#problems")
        browser.driver.get("about:blank")

    namespace = b.namespace(prefix)
    b.site.furnish(namespace, prefix=prefix, accessMode="ReadOnly")
    browser.screen(900, 640)
    with command(user(b.site.cluster, namespace.name, "cinderbank-view", "cinderbank-edit")) as ui:
        browser.driver.get(ui.link())
        browser.wait("Other site", "#volumes")
        browser.choose("Restore")
        browser.wait("Show plan", "dialog")
        browser.choose("More options")
        browser.press(Keys.TAB, "gold", Keys.ENTER)
        browser.wait("VolumeTypeNotFound", "dialog")
        assert "Start restore" not in browser.text("dialog")

        browser.press(Keys.ESCAPE, Keys.ENTER)
        browser.wait("Show plan", "dialog")
        browser.press("orders-db-2", Keys.ENTER)
        browser.wait("New volume orders-db-2 · 1 GiB", "dialog")
        browser.picture("restore")
        browser.choose("Start restore")
        browser.wait("Completed", "#activity")
        assert browser.complaints() == []

        [restore] = json.loads(namespace.run("get", "vrs", "-o", "json"))["items"]
        name, volume_id = restore["metadata"]["name"], restore["status"]["volumeID"]
        assert volume_id in browser.text("#activity")
        assert ui.call("start", restore=name) == {"restore": name}
        assert len(namespace.run("get", "vrs", "-o", "name").split()) == 1
    assert b.site.cloud.volume(volume_id).name == "orders-db-2"
    assert b.site.volume_sha256(volume_id) == a.site.volume_sha256(original["spec"]["source"]["volumeID"])
    namespace.run("delete", "namespace", namespace.name)
    b.site.cloud.delete_volume(volume_id)


def put_into_etcd(cluster: Cluster, objects: list[Object]) -> None:
    """Through the API server, 10,000 objects with a status would take minutes."""

    def put(raw: Object) -> Object:
        metadata = {**raw["metadata"], "namespace": "large", "uid": str(uuid.uuid4()), "resourceVersion": ""}
        key = f"/registry/cinderbank.io/{PLURALS[raw['kind']]}/large/{metadata['name']}"
        pair = {"key": key, "value": json.dumps({**raw, "metadata": metadata})}
        return {"requestPut": {name: base64.b64encode(text.encode()).decode() for name, text in pair.items()}}

    url = f"http://127.0.0.1:{cluster.port('etcd-client')}/v3/kv/txn"
    assert loopback.request("POST", url, body=json.dumps({"success": list(map(put, objects))}).encode()).status == 200


@pytest.mark.nightly
def test_10000_backups(browser: Browser, cluster: Cluster, made: tuple[str, Object]) -> None:
    """Prints the times of docs/sizing.md. The objects are as large as a real one."""
    real = made[1]
    for volume in (f"volume-{number:03}" for number in range(500)):
        backups = [samples.backup(volume, 1 + 24 * day, conditions=real["status"]["conditions"]) for day in range(20)]
        whole = [each | {part: real[part] | each[part] for part in ("metadata", "status")} for each in backups]
        put_into_etcd(cluster, [*whole, samples.point(volume, 1), samples.point(volume, 25)])
    last = object_path("VolumeBackup", "large", backups[-1]["metadata"]["name"])
    cached = f"{cluster.server}{last}?resourceVersion=0"
    until(lambda: loopback.answers(cached, cluster.admin_context()), 600, "the cache of the API server")
    print(f"\n{len(json.dumps(real))} bytes for each backup; load {os.getloadavg()[0]:.1f}")
    times = [time.monotonic()]

    def measure(what: str, text: str, selector: str) -> None:
        browser.wait(text, selector)
        times.append(time.monotonic())
        print(f"{times[-1] - times[-2]:6.2f} s  {what}")

    with command(cluster.kubeconfig, "-n", "large") as ui:
        browser.driver.get(ui.link())
        browser.driver.find_element("link text", "Backups").click()
        measure("from the start of the command to the first rows", "volume-", "#backups")
        measure("until all are read", "Backups 10,000", "#backups")
        ticks = Path(f"/proc/{ui.process.pid}/stat").read_text().split()[13:15]
        print(f"{sum(map(int, ticks)) / os.sysconf('SC_CLK_TCK'):6.2f} s  CPU of the command so far")
        browser.driver.refresh()
        measure("reload", "Backups 10,000", "#backups")
        browser.driver.find_element("link text", "Next").click()
        measure("next page", "51–100", "#backups")
        assert browser.value("document.querySelectorAll('tbody tr').length") == 50
        browser.press("/", "volume-499")
        measure("search", "Backups 20 ", "#backups")
        cluster.request("DELETE", last)
        measure("a change in the cluster", "Backups 19 ", "#backups")
        print(re.findall("VmHWM.*", Path(f"/proc/{ui.process.pid}/status").read_text())[0])
