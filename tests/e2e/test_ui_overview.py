"""The overview of the web UI in Chromium, while a real operator works, is stopped, and has its S3 key refused.

It saves each situation at the size of a desktop and of a phone, in the folder `pictures` of the test environment."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.conftest import Running
from tests.e2e.test_ui import browser  # noqa: F401
from tests.fixtures.cloud import Content, until
from tests.fixtures.namespace import phase_of
from tests.fixtures.person import Person
from tests.ui.browser import Browser
from tests.ui.command import command, user

pytestmark = pytest.mark.nightly


class Overview:
    """Three volumes of one project, and two namespaces that use it. Other tests may share the project and cluster."""

    def __init__(self, chromium: Browser, running: Running, folder: Path) -> None:
        self.browser = chromium
        self.running = running
        self.suffix = os.urandom(3).hex()
        self.shop = Person(running.site, running.namespace(f"shop-{self.suffix}"), folder / "shop")
        self.blog = Person(running.site, running.namespace(f"blog-{self.suffix}"), folder / "blog")
        self.ids = {
            name: running.site.make_volume(f"{name}-{self.suffix}", Content(size_gib=1, used_mib=2))
            for name in ("db", "logs", "uploads")
        }

    def save(self, name: str) -> None:
        self.browser.save_at_both_sizes(self.running.site.stage.test_env.state / "pictures" / f"overview-{name}")

    def wait_for_states(self, **states: str) -> None:
        """Wait until the list of volumes has exactly one row for each of the three, with this state."""
        wanted = sorted([f"{name}-{self.suffix}", state] for name, state in states.items())
        self.browser.driver.find_element("link text", "Volumes").click()
        self.browser.wait("Volumes", "#volumes:only-child")
        self.browser.driver.find_element("id", "search").send_keys(self.suffix)
        cells = "row => [row.querySelector('b')?.innerText, row.querySelector('[data-label=State] .badge')?.innerText]"
        rows = f"[...document.querySelectorAll('#volumes tbody tr')].map({cells})"
        try:
            until(lambda: sorted(self.browser.value(rows), key=str) == wanted, 120, f"the states {wanted}")
        finally:
            print(self.browser.text())
        self.browser.driver.find_element("link text", "Overview").click()
        self.browser.wait("At risk", ".tiles")

    def run_policy(self) -> None:
        self.browser.click("Run now policy nightly")
        self.browser.click("Run policy")
        self.browser.wait("Requested a run", "#done")

    def wait_for_backups(self, count: int) -> None:
        def have_ended() -> bool:
            return list(map(phase_of, self.shop.namespace.items("vbk"))) == ["Completed"] * count

        until(have_ended, 240, f"{count} completed backups")


@pytest.fixture
def overview(browser: Browser, a: Running, tmp_path: Path) -> Iterator[Overview]:  # noqa: F811
    found = Overview(browser, a, tmp_path)
    yield found
    for each in (found.shop, found.blog):
        each.namespace.run("delete", "namespace", each.namespace.name, "--ignore-not-found", "--wait=false")
    for each in found.ids.values():
        a.site.cloud.delete_volume(each)


def test_the_overview_tells_the_truth(overview: Overview) -> None:
    shop = overview.shop
    shop.inits()
    a_reader_is_told_that_the_volumes_are_unknown(overview)
    with command(shop.kubeconfig, "-n", shop.namespace.name) as ui:
        overview.browser.driver.get(ui.link())
        after_init_each_volume_is_at_risk(overview)
        a_volume_is_protected_and_drilled(overview)
        without_the_operator_nothing_is_green(overview)
        assert overview.browser.complaints() == []
        overview.browser.driver.get("about:blank")
    two_namespaces_share_each_row(overview)
    with command(shop.kubeconfig, "-n", shop.namespace.name) as ui:
        overview.browser.driver.get(ui.link())
        with_a_refused_key_nothing_is_green(overview)


def a_reader_is_told_that_the_volumes_are_unknown(overview: Overview) -> None:
    page = overview.browser
    with command(user(overview.running.site.cluster, overview.shop.namespace.name, "cinderbank-view")) as ui:
        page.driver.get(ui.link())
        page.wait("Unknown At risk", ".tiles")
        page.wait("Volumes Unknown", "#volumes")
        page.wait("Some buttons are disabled", "#refusals")
        assert page.enabled_actions() == []
        overview.save("after-init-as-reader")
        page.driver.get("about:blank")


def after_init_each_volume_is_at_risk(overview: Overview) -> None:
    overview.wait_for_states(db="No backup", logs="No backup", uploads="No backup")
    at_risk = overview.browser.text("[data-key='At risk'] b")
    assert int(at_risk) >= 3, at_risk
    assert "NoPolicy" in overview.browser.text("#problems")
    overview.save("after-init")


def a_volume_is_protected_and_drilled(overview: Overview) -> None:
    page = overview.browser
    overview.shop.runs("schedule", overview.ids["db"], "--name=nightly", "--cron=@yearly", "--keep-daily=7")
    overview.run_policy()
    overview.wait_for_backups(1)
    overview.wait_for_states(db="Protected", logs="No backup", uploads="No backup")
    page.wait("1 Volume protected", ".tiles")
    overview.save("protected")

    page.driver.find_element("link text", "Backups").click()
    page.click(f"Drill db-{overview.suffix}")
    page.click("Start drill")
    page.wait("Completed", "#activity")
    page.driver.find_element("link text", "Backups").click()
    page.wait("drill passed", "#backups")
    page.driver.find_element("link text", "Overview").click()
    page.wait("1 Volume protected", ".tiles")


def without_the_operator_nothing_is_green(overview: Overview) -> None:
    page = overview.browser
    overview.running.operator.stop()
    try:
        overview.run_policy()
        page.wait("NotSeen", "#problems")
        page.wait("0 Volumes protected", ".tiles")
        assert page.green() == []
        overview.save("operator-stopped")
    finally:
        overview.running.operator.start()
    overview.wait_for_backups(2)
    page.wait("1 Volume protected", ".tiles")
    assert "NotSeen" not in page.text("#problems")


def two_namespaces_share_each_row(overview: Overview) -> None:
    blog = overview.blog
    blog.inits()
    blog.runs("schedule", overview.ids["logs"], "--name=nightly", "--cron=@yearly", "--keep-daily=7")
    blog.items("backup", overview.ids["logs"], "--wait")
    blog.namespace.wait("vbp", "nightly", lambda found: found["status"].get("unprotected"), seconds=120)
    with command(blog.kubeconfig) as ui:
        overview.browser.driver.get(ui.link())
        overview.browser.wait("all namespaces", "#scope")
        overview.wait_for_states(db="Protected", logs="Protected", uploads="No backup")
        overview.save("two-namespaces")
        overview.browser.driver.get("about:blank")


def with_a_refused_key_nothing_is_green(overview: Overview) -> None:
    page = overview.browser
    namespace = overview.shop.namespace
    page.wait("1 Volume protected", ".tiles")
    # Without a validation, only the run can tell that the key is refused.
    namespace.patch("bank", "main", {"spec": {"validation": {"interval": "1h"}}})
    namespace.wait(
        "bank", "main", lambda it: it["status"]["observedGeneration"] == it["metadata"]["generation"], seconds=120
    )
    namespace.secret("main-s3", {"secret-access-key": "rotated"})
    try:
        overview.run_policy()
        page.wait("BankCredentialsRefused", "#problems")
        assert "BankCredentialsRefused" in page.text("#banks")
        assert page.green() == []
        overview.save("wrong-key")
    finally:
        folder = overview.shop.folder  # the backup must end, or its snapshot would keep the volume
        keys = [f"--{each}-file={folder / each}" for each in ("access-key-id", "secret-access-key")]
        overview.shop.runs("init", *keys)
    overview.wait_for_backups(3)
    page.wait("1 Volume protected", ".tiles")
