"""Uses the page of `cinderbank ui` in a real browser. With CINDERBANK_WRITE_PICTURES=1 it writes the pictures of docs/ui.md."""

import json
import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from selenium.webdriver.common.keys import Keys

from cinderbank.bank.layout import tombstone
from cinderbank.client.cluster import CLOUD_ANNOTATION
from cinderbank.kube.paths import object_path
from tests.e2e.conftest import Running
from tests.environment import apt, kubernetes
from tests.environment.cluster import Cluster
from tests.environment.real_environment import RealEnvironment
from tests.fakes.small_cloud import SmallCloud
from tests.fixtures.bucket import Bucket
from tests.fixtures.cloud import Content, until
from tests.fixtures.namespace import GROUP, Namespace, Object
from tests.fixtures.person import Person
from tests.fixtures.site import RealSites, backup
from tests.ui import samples
from tests.ui.api_server import API_SERVER, api_server
from tests.ui.browser import PACKAGES, Browser
from tests.ui.command import command, store, user


@pytest.fixture
def browser(stage: RealSites) -> Iterator[Browser]:
    apt.ensure(stage.test_env, PACKAGES)
    found = Browser()
    found.screen(1060, 965)
    yield found
    found.driver.quit()


@pytest.fixture(scope="module")
def own(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealEnvironment]:
    with api_server(tmp_path_factory.mktemp("ui")) as test_env:
        yield test_env


@pytest.fixture(scope="module")
def cluster(own: RealEnvironment) -> Cluster:
    found = kubernetes.cluster(own, "a")
    for name in ("shop", "hostile"):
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
def test_an_editor_is_led_through_the_lists_and_forms(browser: Browser, cluster: Cluster) -> None:
    with command(user(cluster, "shop", "cinderbank-view", "cinderbank-edit")) as ui:
        browser.driver.get(ui.link())
        browser.wait("3 Volumes protected")
        browser.picture("overview")
        browser.screen(1060, 720)
        browser.driver.find_element("link text", "shop/data-orders-0").click()
        browser.wait("Files is disabled", "#refusals")
        assert browser.enabled_actions() == ["Back up", "Delete", "Drill", "Restore", "Roll back"]
        browser.picture("volume")
        browser.click("Drill")
        browser.wait("Temporary volume 200 GiB", "dialog")
        browser.driver.back()
        until(lambda: not browser.value("document.querySelector('dialog').open"), 60, "the end of the dialog")
        assert "view=volume&" in browser.driver.current_url and "shop/data-orders-0" in browser.text("#volume")
        browser.driver.back()

        browser.wait("At risk", ".tiles")
        at_risk = browser.text("[data-key='At risk'] b")
        browser.driver.find_element("partial link text", "At risk").click()
        browser.wait(f"Volumes at risk {at_risk} ", "#volumes:only-child")
        assert "invoices" in browser.text("#volumes") and browser.green() == []
        browser.click("Protect invoices")
        browser.wait("Show plan", "dialog")
        for name, wrong, right, label in (
            ("keepDaily", "99999", "7", "Keep daily"),
            ("schedule", "nightly", "@daily", "Schedule"),
            ("timeZone", "Paris", "Europe/Paris ", "Time zone"),
            ("name", "Invoices", "invoices ", "Policy name"),
        ):
            browser.fill(name, wrong)
            browser.click("Show plan")
            browser.wait(f"“{label}” is '{wrong}'", "#plan")
            assert browser.value("document.querySelector('[aria-invalid=true]').name") == name
            browser.fill(name, right)
        assert all("422" in each for each in browser.complaints())
        browser.click("Show plan")
        browser.wait("Policy invoices", "#plan")
        browser.click("Close")

        browser.value("location.hash = 'view=volume&namespace=shop&id=absent'")
        browser.wait("No volume with the ID absent is known in namespace shop", "#volume:only-child")
        browser.screen(375, 640, "dark")
        browser.driver.find_element("link text", "Volumes").click()
        browser.wait("invoices", "#volumes:only-child")
        browser.picture("phone")
        assert browser.complaints() == []


@pytest.mark.nightly
def test_without_a_policy_the_volumes_are_listed_or_unknown(browser: Browser, cluster: Cluster) -> None:
    cluster.run_kubectl("create", "namespace", "new")
    bank = samples.bank()
    bank["metadata"]["annotations"] = {CLOUD_ANNOTATION: "openstack/here"}
    store(cluster, "new", bank)
    with SmallCloud(map(samples.volume_id, ("db", "logs", "web"))) as cloud:
        Namespace(cluster.kubectl, cluster.kubeconfig, "new").secret(
            "openstack", {"clouds.yaml": json.dumps(cloud.clouds_yaml())}
        )
        with command(user(cluster, "new", "cinderbank-view")) as ui:
            browser.driver.get(ui.link())
            browser.wait("0 Volumes protected Unknown At risk 0 Running 1 Problem")
            browser.wait("cannot get resource", "#volumes")
            assert browser.text("#volumes h2") == "Volumes Unknown"
        with command(cluster.kubeconfig) as ui:
            browser.driver.get(ui.link())
            browser.wait("List the volumes of new", "#volumes")
            assert not cloud.requests
            browser.click("List the volumes of new")
            browser.wait("v0", "#volumes")
        with command(cluster.kubeconfig, "-n", "new") as ui:
            browser.driver.get(ui.link())
            browser.wait("0 Volumes protected 3 At risk 0 Running 1 Problem")
            browser.click("Protect… a volume")
            browser.wait("Show plan", "dialog")
            browser.press("v7 ", Keys.ENTER)
            browser.wait("The project has no volume 'v7'", "#plan")


@pytest.mark.nightly
def test_a_reader_of_one_namespace_sees_its_state_change(browser: Browser, cluster: Cluster) -> None:
    with command(user(cluster, "shop", "cinderbank-view")) as ui:
        browser.driver.get(link := ui.link())
        browser.wait("3 Volumes protected 2 At risk 2 Running 1 Problem")
        assert re.search("invoices .* No backup .* search-index .* Too old .* 2 days ago", browser.text("#volumes"))
        assert re.search("Ready 4 of 4 volumes backed up in [0-9]+ hours", browser.text("#policies"))
        assert "What to do: Free or raise the quota" in browser.text("#problems")
        assert "code=" not in browser.driver.current_url
        browser.wait("you lack the permission in namespace shop", "#refusals")
        assert browser.enabled_actions() == []

        browser.tab_to("uploads")
        focused = browser.value("document.activeElement.dataset.key")
        store(cluster, "shop", samples.backup("new", 1, fault="VolumeBusy"))  # moves the rows down
        further = samples.running("uploads", 81)
        path = object_path("VolumeBackup", "shop", further["metadata"]["name"])
        cluster.request("PATCH", f"{path}/status", {"status": further["status"]})
        browser.wait("81 %")
        assert sorted(browser.value("[...document.querySelectorAll('progress')].map(bar => bar.value)")) == [64, 81]
        assert browser.value("document.activeElement.dataset.key") == focused

        browser.driver.find_element("link text", "shop/data-orders-0").click()
        browser.wait("Backups 24 ", "#backups")
        assert browser.text("#backups").count("consistent · partly checked · drill passed") == 1
        counted = "document.querySelectorAll('.history rect.{}').length".format
        marks = ("stored", "made.good", "consistent.good", "checked.good", "checked.partly", "drilled.good")
        assert [browser.value(counted(each)) for each in marks] == [24, 24, 24, 15, 7, 1]
        assert browser.enabled_actions() == []
        assert "Files is disabled" in browser.text("#refusals") and "guestfish" not in browser.text()

        browser.screen(375, 640, "dark")
        browser.driver.find_element("link text", "Volumes").click()
        browser.wait("invoices", "#volumes:only-child")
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
    text, shown = samples.HOSTILE, samples.HOSTILE.replace("\u202e", "\ufffd")
    policy, point = samples.policy({}), samples.point(text, 5, site="elsewhere")
    policy["spec"]["schedule"], point["status"]["claim"] = text[:128], f"hostile/{text}"
    failed = samples.backup(text, 1, fault="VolumeBusy", text=text)
    for each in (samples.bank(), policy, point, samples.made(text, 3), failed, samples.running(text, 5)):
        store(cluster, "hostile", each)
    store(cluster, "hostile", samples.standby("oslo", 3, fault="StandbyInUse", text=text))
    browser.screen(320, 640)

    def is_only_text(selector: str, expected: str = shown) -> None:
        browser.wait(expected, selector)
        assert browser.value("document.querySelectorAll('img, script').length") == 2
        assert browser.value("document.documentElement.scrollWidth") == 320
        assert browser.value("(it => it.scrollWidth - it.clientWidth)(document.querySelector('dialog'))") == 0

    with command(cluster.kubeconfig, "-n", "hostile") as ui:
        browser.driver.get(ui.link())
        is_only_text("#standbys")
        for view, labels in {
            "policies": (),
            "volumes": ("Back up", "Protect"),
            "activity": ("Retry", "Cancel"),
            "problems": (),
            "backups": ("Delete", "Restore", "Roll back"),
        }.items():
            browser.driver.find_element("link text", view.title()).click()
            is_only_text(f"#{view}:only-child", shown[:128] if view == "policies" else shown)
            for label in labels:
                browser.click(label)
                if label == "Protect":
                    browser.click("Show plan")
                is_only_text("#title" if label in ("Restore", "Roll back") else "#plan")
                browser.click("Close")
        browser.driver.find_element("css selector", "#backups a").click()
        is_only_text("#volume")
        assert browser.complaints() == []


@pytest.mark.nightly
def test_standbys_show_their_lag_and_their_problems(browser: Browser, cluster: Cluster) -> None:
    cluster.run_kubectl("create", "namespace", "recovery")
    store(cluster, "recovery", samples.bank())
    with command(user(cluster, "recovery", "cinderbank-view")) as ui:
        browser.driver.get(ui.link())
        browser.wait("main", "#banks")
        assert "Standbys" not in browser.text("main")

        store(cluster, "recovery", samples.standby("db", 3))
        store(cluster, "recovery", samples.standby("new", None, fault="Filling"))
        store(cluster, "recovery", samples.standby("web", 49, fault="StandbyInUse", text="the volume is attached"))
        browser.wait("the volume is attached 1 of 2 ready", "#standbys")
        assert re.search("db .*follows oslo Ready 2 of 2 ready .*3 hours ago .* 2 days ago", browser.text("#standbys"))
        assert "StandbyInUse" in browser.text("#problems")
        assert "Filling" not in browser.text("#problems")
        assert browser.complaints() == []


@pytest.mark.nightly
def test_after_a_failback_each_superseded_volume_has_one_line(browser: Browser, cluster: Cluster) -> None:
    cluster.run_kubectl("create", "namespace", "failback")
    policy = samples.policy({"orders-3": 2, "uploads-3": 2}, volumesCovered=2)
    for each in (samples.bank(), policy, *samples.failback("orders"), *samples.failback("uploads")):
        store(cluster, "failback", each)
    rows = "[...document.querySelectorAll('#volumes tbody tr')].map(row => row.{})".format
    with command(user(cluster, "failback", "cinderbank-view", "cinderbank-edit")) as ui:
        browser.screen(1060, 885)
        browser.driver.get(ui.link())
        browser.wait("2 Volumes protected 0 At risk 0 Running")
        assert [each.split()[0] for each in browser.value(rows("innerText"))] == [
            "shop/orders",
            "shop/uploads",
            *["Superseded"] * 4,
        ]
        browser.picture("failback")

        for each in samples.failback(samples.HOSTILE):
            store(cluster, "failback", each)
        browser.driver.find_element("link text", "Volumes").click()
        browser.wait("Volumes 9", "#volumes:only-child")
        for width in (320, 1060):
            browser.screen(width, 850)
            assert max(browser.value(rows("offsetHeight"))[3:]) < 50
            assert browser.value("document.documentElement.scrollWidth") == width
        assert "Superseded shop/<img src=x" in browser.text("#volumes")
        assert browser.value("document.querySelectorAll('img, script').length") == 2

        browser.driver.find_element("xpath", "//tr[@class='folded']//a[.='shop/orders']").click()
        browser.wait("shop/orders Other site Superseded orders-2", "#volume")
        assert samples.volume_id("orders-3") in browser.text("#volume") and "Restore" in browser.text("#backups")
        assert browser.complaints() == []


@pytest.mark.nightly
def test_the_page_says_when_it_is_outdated(browser: Browser, cluster: Cluster, own: RealEnvironment) -> None:
    with command(cluster.kubeconfig) as ui:
        browser.driver.get(ui.link())
        browser.wait("orders-db", "#volumes")
        assert "all namespaces" in browser.text()
        os.kill(own.supervisor.pid(API_SERVER), signal.SIGSTOP)  # silence is harder to notice than a refusal
        browser.wait("API server cannot be read")
        browser.wait("data shown is from")
        assert "orders-db" in browser.text("#volumes")
        own.supervisor.kill(API_SERVER)
        own.supervisor.restart(API_SERVER)
        store(cluster, "shop", samples.running("after-the-outage", 5))
        browser.wait("after-the-outage")
        until(lambda: not browser.text("#notices"), 120, "the end of the notice")
    browser.wait("cinderbank ui is not responding")


@pytest.mark.nightly
def test_a_team_sees_the_verdicts_of_the_operator(browser: Browser, cluster: Cluster) -> None:
    cluster.run_kubectl("create", "namespace", "team")
    kept = {"namespace": "team", "pvc": "orders", "volumeID": samples.volume_id("old"), "sizeBytes": 200 << 30}
    bank = samples.team_bank(
        samples.verdict("orders"),
        samples.verdict("uploads", "NoBackupYet", hasEarlierBackups=True),
        samples.verdict("cache", "Excluded"),
        {"name": "new", "reason": "Unbound"},
        retained=[kept | {"persistentVolume": "pvc-1"}],
    )
    bank["status"]["size"] = {"currentBytes": 66 << 20, "current": "66 MiB", "measuredTime": samples.ago(3)}
    bank["status"]["counts"] = {"backups": 1, "stored": "4.0 MiB"}
    bank["spec"]["validation"] = {"interval": "6h"}
    path = store(cluster, "team", bank)
    for each in (samples.policy({"orders": 2}, volumesCovered=1), samples.made("orders", 2, pvc="orders")):
        store(cluster, "team", each)
    with command(user(cluster, "team", "cinderbank-view", "cinderbank-edit")) as ui:
        browser.screen(1060, 1250)
        browser.driver.get(ui.link())
        browser.wait("1 Volume protected 1 At risk")
        assert re.search("team/uploads .* May be empty .* rollback -n team --pvc=uploads", browser.text("#volumes"))
        assert re.search("team/orders .* team/cache .* Skipped", browser.text("#volumes"))
        assert re.search("team/orders 200 GiB .* kubectl patch pv pvc-1", browser.text("#retained"))
        assert re.search("team/main .* Bank size 66 MiB.* old versions are not counted", browser.text("#banks"))
        browser.picture("team")
        browser.screen(320, 640)
        assert browser.value("document.documentElement.scrollWidth") == 320

        cluster.request("PATCH", f"{path}/status", {"status": {"lastValidationTime": samples.ago(7)}})
        browser.wait("0 Volumes protected 2 At risk")
        assert "Not confirmed" in browser.text("#volumes") and "NotSeen" in browser.text("#problems")
        assert browser.complaints() == []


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


@pytest.mark.nightly
def test_a_volume_is_backed_up_protected_and_its_backup_deleted(browser: Browser, a: Running) -> None:
    namespace, volume = a.namespace("deeds"), f"ledger-{os.urandom(2).hex()}"
    a.site.furnish(namespace, prefix=namespace.name)
    bucket = Bucket(a.site.stage.environment)
    browser.screen(1060, 880)
    with command(user(a.site.cluster, namespace.name, "cinderbank-view", "cinderbank-edit")) as ui:
        browser.driver.get(ui.link())
        browser.click("Back up…")
        browser.wait("Show plan", "dialog")
        browser.press(volume, Keys.ENTER)
        browser.wait("whether this volume exists", "dialog")
        browser.value("[1, 2].forEach(() => document.querySelector('#start').click())")
        browser.wait("Failed", "#activity")
        assert len(namespace.items("vbk")) == 1

        volume_id = a.site.make_volume(volume, Content(size_gib=1, used_mib=16))
        browser.click("Retry")
        browser.click("Retry backup")
        browser.click("Cancel")
        browser.click("Cancel backup")
        browser.wait("Canceled", "#activity")
        browser.click("Retry")
        browser.click("Retry backup")
        [name] = [it["metadata"]["name"] for it in namespace.items("vbk") if not it["status"].get("outcome")]
        backup_id = namespace.wait_phase("vbk", name, "Completed", seconds=600)["status"]["backupID"]

        browser.driver.find_element("link text", "Volumes").click()
        browser.click(f"Protect {volume}")
        browser.wait("Show plan", "dialog")
        browser.fill("schedule", "30 1 * * *")
        browser.fill("timeZone", "Europe/Paris")
        browser.click("Show plan")
        browser.wait("Keeps 7 daily, 4 weekly, 6 monthly", "dialog")
        browser.picture("protect")
        browser.click("Create policy")
        namespace.wait("vbp", volume, lambda found: found["status"].get("volumesCovered"), seconds=600)
        browser.wait("Ready 1 of 1 volumes backed up in ", "#policies")

        browser.driver.find_element("link text", "Backups").click()
        browser.wait("Backups 2 ", "#backups")
        assert tombstone("site-a", backup_id) not in bucket.keys(namespace.name)
        browser.click(f"Delete backup {name}")
        browser.wait(f"{backup_id} of volume '{volume}'", "dialog")
        browser.wait("bank permanently", "dialog")
        browser.click("Delete backup")
        namespace.wait_gone("vbk", name, seconds=600)
        browser.wait("Backups 1 ", "#backups")
        assert tombstone("site-a", backup_id) in bucket.keys(namespace.name)
        assert browser.complaints() == []
    namespace.run("delete", "namespace", namespace.name)
    a.site.cloud.delete_volume(volume_id)


@pytest.mark.nightly
def test_a_policy_is_changed_and_another_site_plans_from_the_bank(
    browser: Browser, a: Running, b: Running, tmp_path: Path
) -> None:
    here = Person(a.site, a.namespace("policy"), tmp_path / "a")
    there = Person(b.site, b.namespace(prefix := here.namespace.name), tmp_path / "b")
    a.site.furnish(here.namespace, prefix=prefix)
    volume_id = a.site.make_volume("journal", Content(size_gib=1, used_mib=2))
    here.runs("schedule", volume_id, "--name=journal", "--cron=@yearly", "--keep-daily=7")
    [first] = here.items("backup", volume_id, "--wait")
    b.site.furnish(there.namespace, prefix=prefix, accessMode="ReadOnly", catalog={"interval": "24h"})
    until(lambda: there.items("get", "points"), 240, "the first sync")
    roles = "cinderbank-view", "cinderbank-edit"

    with command(user(a.site.cluster, prefix, *roles)) as ui:
        browser.driver.get(ui.link())
        for label in ("Suspend", "Suspend policy", "Edit"):
            browser.click(label)
        browser.wait("Show plan", "dialog")
        for name, text in {"schedule": "0 3 29 2 *", "keepDaily": "", "keepLast": "3"}.items():
            browser.fill(name, text)
        browser.click("Show plan")
        browser.wait("Keeps the last 3 (was: 7 daily)", "dialog")
        browser.click("Save policy")
        browser.wait("on day 29 of February at 03:00", "#policies")
        for label in ("Resume", "Resume policy", "Run now", "Run policy"):
            browser.click(label)
        policy = here.namespace.wait("vbp", "journal", lambda it: it["status"].get("volumesCovered"), seconds=600)
        assert not policy["spec"]["suspend"] and "keepDaily" not in policy["spec"]["retention"]
        assert browser.complaints() == []
        browser.driver.get("about:blank")

    here.runs("delete", f"backup/{first['metadata']['name']}", "--yes")
    here.namespace.wait_gone("vbk", first["metadata"]["name"], seconds=600)
    [second], deleted = here.items("get", "backups"), first["status"]["backupID"]
    assert [each["spec"]["backupID"] for each in there.items("get", "points")] == [deleted]
    with command(user(b.site.cluster, there.namespace.name, *roles)) as ui:
        listed = {"namespace": there.namespace.name, "bank": "main", "site": "site-a", "backupID": deleted}
        form = {"backup": listed, "credentials": ui.call("prepare", **listed)["credentials"]}
        assert ui.call("plan", **form)["problem"]
        planned = ui.call("plan", **form, newestOf=volume_id)
        assert planned["plan"]["backupID"] == second["status"]["backupID"]
        assert "The list showed another backup" in planned["warnings"][-1]

        browser.driver.get(ui.link())
        browser.wait("Backups in the banks as of", "#volumes")
        browser.driver.find_element("link text", "Backups").click()
        browser.wait(second["status"]["backupID"], "#backups")
        assert deleted not in browser.text("#backups")
        [third] = here.items("backup", volume_id, "--wait")
        browser.click("Refresh")
        browser.wait(third["status"]["backupID"], "#backups")
        assert browser.complaints() == []
    for each in (here, there):
        each.namespace.run("delete", "namespace", each.namespace.name)
    a.site.cloud.delete_volume(volume_id)


@pytest.mark.nightly
def test_a_pvc_is_rolled_back(browser: Browser, a: Running) -> None:
    """Its PersistentVolume is written by hand, so that no CSI driver is needed."""
    a.site.install_persistent_volumes()
    a.site.allow_replacing_pvcs()
    namespace = a.namespace("rollback")
    a.site.furnish(namespace, prefix=namespace.name)
    old_id = a.site.make_volume("orders", Content(size_gib=1, used_mib=16))
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    source = {"capacity": {"storage": "1Gi"}, "csi": {"driver": "cinder.csi.openstack.org", "volumeHandle": old_id}}
    wanted = {"volumeName": namespace.name, "resources": {"requests": {"storage": "1Gi"}}}
    namespace.apply(
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": namespace.name}, "spec": common | source},
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": common | wanted},
    )
    namespace.wait("pvc", "data", lambda found: found["status"]["phase"] == "Bound", seconds=240)
    namespace.apply(backup("data", source={"persistentVolumeClaim": {"name": "data"}}))
    namespace.wait_phase("vbk", "data", "Completed", seconds=600)
    backed_up = a.site.volume_sha256(old_id)
    a.site.stage.test_env.site("a").write_volume(old_id, [(0, b"a mistake")])

    browser.screen(900, 640)
    with command(user(a.site.cluster, namespace.name, "view", "cinderbank-view", "cinderbank-edit")) as ui:
        browser.driver.get(ui.link())
        browser.wait(f"{namespace.name}/data", "#volumes")
        browser.driver.find_element("link text", "Backups").click()
        browser.click("Roll back")
        browser.click("Show plan")
        browser.wait(f"PVCs data, now on {namespace.name}", "dialog")
        browser.click("Roll back and restart")
        browser.wait("Completed", "#activity")
        assert browser.complaints() == []
    [restore] = namespace.items("vrs")
    new = namespace.get("pv", namespace.get("pvc", "data")["spec"]["volumeName"])
    new_id = new["spec"]["csi"]["volumeHandle"]
    assert new_id == restore["status"]["volumeID"]
    assert a.site.volume_sha256(new_id) == backed_up != a.site.volume_sha256(old_id)
    namespace.run("delete", "namespace", namespace.name)
    namespace.run("delete", "pv", namespace.name, new["metadata"]["name"])
    for each in (old_id, new_id):
        a.site.cloud.delete_volume(each)
