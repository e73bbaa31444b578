"""A ClusterBackupBank in a real browser and a real Prometheus. Its operator serves all namespaces, so these run alone."""

import os
import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.e2e.conftest import Running
from tests.e2e.test_monitoring import CLUSTER_QUERY, NAME, Alert, Monitored, policy
from tests.e2e.test_ui import browser as browser
from tests.environment.up import up
from tests.fixtures.cloud import Content
from tests.fixtures.namespace import Namespace
from tests.fixtures.prometheus import Prometheus
from tests.fixtures.served_namespace import served_namespace
from tests.ui.browser import Browser
from tests.ui.command import command, user

pytestmark = [pytest.mark.nightly, pytest.mark.alone]


@pytest.fixture
def team(b: Running) -> Iterator[Namespace]:
    """A namespace whose PVC `data` has a ClusterBackupBank, but no policy yet."""
    site, home = b.site, b.namespace(f"team-{os.urandom(3).hex()}")
    home.create()
    site.allow_replacing_pvcs()
    volume_id = site.make_volume("orders", Content(size_gib=1, used_mib=2))
    try:
        with served_namespace(site, b.operator, home, volume_id):
            yield home
    finally:
        b.operator.start()
        home.run("delete", "namespace", home.name)
        for each in home.items("pv"):
            if each["spec"].get("claimRef", {}).get("namespace") == home.name:
                home.delete("pv", each["metadata"]["name"])
                site.cloud.delete_volume(each["spec"]["csi"]["volumeHandle"])
        site.cloud.delete_volume(volume_id)


def test_a_cluster_bank_for_its_administrator_and_a_team(
    browser: Browser, b: Running, team: Namespace, tmp_path: Path
) -> None:
    def confirm(planned: str, button: str) -> None:
        browser.click("Show plan")
        browser.wait(planned, "#plan")
        assert not browser.value("document.querySelector('[name=credentials]:not([type=hidden]), [name=volumeType]')")
        browser.driver.save_screenshot(tmp_path / f"{button}.png")
        browser.click(button)

    with command(b.site.cluster.kubeconfig) as ui:
        browser.driver.get(ui.link())
        browser.wait(f"NoPolicy {team.name}/data", "#clusterBanks")
        browser.wait("1 unprotected", "#clusterBanks")
        browser.driver.save_screenshot(tmp_path / "administrator.png")
        team.patch("cbank", "cluster", {"spec": {"policy": {"schedule": "0 0 29 2 *"}}})
        browser.wait("1 pending", "#clusterBanks")
        assert browser.complaints() == []
        browser.driver.get("about:blank")

    with command(user(b.site.cluster, team.name, "edit")) as ui:
        browser.driver.get(ui.link())
        browser.wait("default policy of the cluster", "#policies")
        assert [browser.text(each) for each in ("#notices", "#clusterBanks", "#policies .buttons")] == [
            "",
            "",
            "Run now",
        ]
        browser.click("Back up…")
        browser.wait("Name of the PVC", "dialog")
        browser.fill("volume", "data")
        confirm("PVC data", "Start backup")
        browser.wait("Completed", "#activity")
        for opener, planned, button in (
            ("Restore", "PVC", "Start restore"),
            ("Roll back", "PVCs data, now on", "Roll back and restart"),
        ):
            browser.driver.find_element("link text", "Backups").click()
            browser.click(opener)
            confirm(planned, button)
            browser.wait("Completed", "#activity")
        assert team.get("pvc", "data-restored") and team.get("pvc", "data")["spec"]["volumeName"] != team.name
        browser.driver.find_element("link text", "Overview").click()
        browser.click("Protect…")
        browser.wait("PVC labels", "dialog")
        browser.driver.find_element("name", "atOnce").click()
        confirm("no other policy selects", "Create policy")
        browser.wait("Suspend", "#policies")
        team.wait("vbp", "nightly", lambda found: found["status"].get("volumesSelected") == 2, seconds=120)
        assert browser.complaints() == []
        browser.driver.find_element("link text", "Backups").click()
        browser.wait(f"Files is disabled. Bank {team.name}/cluster belongs to the cluster")
        assert browser.value("document.querySelector('button[data-deed=files]').disabled")
        browser.driver.save_screenshot(tmp_path / "files.png")


def test_the_alert_fires_until_the_pvc_has_a_policy(b: Running, team: Namespace, tmp_path: Path) -> None:
    if shutil.which("prometheus") is None:
        up(only=("promtool",))
    with closing(Prometheus(tmp_path, b.operator.port)) as prometheus:
        prometheus.wait_for_operator()
        alert = Alert("CinderbankClusterUnprotected", Monitored(b.site, b.operator, prometheus, "", []), team)
        alert.fires(showing="NoPolicy", NAME="cluster")
        assert ({"name": "cluster", "state": "unprotected"}, 1) in prometheus.query(CLUSTER_QUERY["expr"])
        team.patch("cbank", "cluster", {"spec": {"policy": {"schedule": "0 0 29 2 *"}}})
        alert.clears()


def test_a_teams_own_bank_and_policy_cause_only_warnings(b: Running, team: Namespace, tmp_path: Path) -> None:
    if shutil.which("prometheus") is None:
        up(only=("promtool",))
    with closing(Prometheus(tmp_path, b.operator.port)) as prometheus:
        prometheus.wait_for_operator()
        monitored = Monitored(b.site, b.operator, prometheus, "", [])
        volume_id = team.get("pv", team.name)["spec"]["csi"]["volumeHandle"]
        team.apply(b.site.bank(NAME, prefix=team.name), policy(volume_id, rpo="1s"))  # neither has its Secret
        for kind, warning, critical, cause in (
            ("vbp", "CinderbankTeamRPONotMet", "CinderbankRPONotMet", "TooOld"),
            ("bank", "CinderbankTeamBankFailing", "CinderbankBankNotReady", "SecretNotFound"),
        ):
            alert = Alert(warning, monitored, team)
            alert.fires(showing=cause)
            assert "firing" not in Alert(critical, monitored, team).states()
            team.delete(kind, NAME)
            alert.clears()
