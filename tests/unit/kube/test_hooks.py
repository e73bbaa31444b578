"""Which containers a hook may use, and the real kube/hook.sh with real processes on this machine."""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from cinderbank.api.volume_backup import HookSpec
from cinderbank.backup.sets import HookContainer, HookState, SnapshotProblem
from cinderbank.errors import InvalidSpec
from cinderbank.kube.hooks import FOLDER, PodHooks
from tests.fakes.kube import FakeKube
from tests.fakes.pods import add_pod
from tests.fixtures.cloud import until

SESSION = {"before": "echo before >>ran; echo locked; cat; echo released >>ran", "readyLine": "locked"}


class Container(FakeKube):
    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder, self.pod, self.hooks = folder, add_pod(self, "db-0", "db"), PodHooks(self, "team")
        (folder / "ran").touch()
        self.define()

    def define(self, **changes: Any) -> None:
        usual = {"name": "db", "before": "echo before >>ran", "after": "echo after >>ran", "timeout": "2m"}
        self.hook = HookSpec.read(
            {**usual, "podSelector": {"matchLabels": {"app": "db"}}, **changes}, "hook"
        ).to_domain()

    def execute(self, pod: str, container: str, command: Sequence[str]) -> str:
        shared_memory = self.folder if pod.endswith("/db-0") else self.folder / "other"
        shared_memory.mkdir(exist_ok=True)
        words = [str(shared_memory) if each == FOLDER else each for each in command]
        return subprocess.run(words, cwd=self.folder, capture_output=True, text=True, check=True).stdout

    def ask(self, request: str, token: str = "A") -> HookState:
        return getattr(self.hooks, request)(token, self.hook, [HookContainer("db", "db-0", "db")])[0]

    def result(self, request: str, token: str = "A") -> SnapshotProblem | None:
        until(lambda: self.ask(request, token).is_over, 120, request)
        return self.ask(request, token).problem

    def ran(self) -> list[str]:
        return (self.folder / "ran").read_text().split()


@pytest.fixture
def container(tmp_path: Path) -> Iterator[Container]:
    yield Container(tmp_path)
    for each in tmp_path.rglob("cinderbank-hook.*"):
        (each / "thaw").touch()


@pytest.mark.parametrize(("changes", "ran"), [({}, ["before", "after"]), (SESSION, ["before", "released", "after"])])
def test_each_command_runs_once(container: Container, changes: Any, ran: list[str]) -> None:
    container.define(**changes)
    assert (container.result("freeze"), container.ran()) == (None, ["before"])
    assert (container.result("thaw"), container.ran()) == (None, ran)


def test_the_container_thaws_by_itself_and_says_so(container: Container) -> None:
    container.define(maxFreeze="1s")
    container.ask("freeze")
    until(lambda: "after" in container.ran(), 120, "the thaw")
    assert container.result("thaw").reason == "FreezeExpired"


@pytest.mark.parametrize("changes", [{}, {"readyLine": "locked"}])
def test_after_follows_a_failed_command_whose_output_stays_in_the_container(container: Container, changes: Any) -> None:
    container.define(before="echo s3cret; echo s3cret >&2; (exit 7); echo not reached >>ran", **changes)
    message = container.result("freeze").message
    assert container.result("thaw").message == message
    assert "exited with 7" in message and "s3cret" not in message
    assert container.ran() == ["after"]


@pytest.mark.nightly
def test_a_slow_command_is_killed_with_its_children(container: Container) -> None:
    container.define(before="sh -c 'echo $$ >pid; exec sleep 600' | cat; sleep 600", timeout="3s")
    assert container.result("freeze").reason == container.result("thaw").reason == "HookTimeout"
    assert not Path("/proc", (container.folder / "pid").read_text().strip()).exists()
    assert container.ran() == ["after"]


@pytest.mark.nightly
def test_after_is_tried_three_times(container: Container) -> None:
    container.define(after="echo after >>ran; false")
    container.result("freeze")
    assert (container.result("thaw").reason, container.ran().count("after")) == ("ThawFailed", 3)


@pytest.mark.nightly
def test_a_failed_after_does_not_hide_why_before_failed(container: Container) -> None:
    container.define(before="exit 7", after="exit 8")
    container.result("freeze")
    problem = container.result("thaw")
    assert problem.reason == "HookFailed" and "with 7" in problem.message and "with 8" in problem.message
    assert not container.ask("thaw").has_thawed


def test_a_session_that_ends_early_held_nothing(container: Container) -> None:
    container.define(before="echo $$ >pid; echo locked", readyLine="locked")
    container.result("freeze")
    until(lambda: not Path("/proc", (container.folder / "pid").read_text().strip()).exists(), 120, "its end")
    assert "too early" in container.result("thaw").message


def test_a_command_that_searches_the_processes_does_not_find_its_own_text(container: Container) -> None:
    word = os.urandom(8).hex()
    container.define(before=f"echo {word} >word; grep -lsf word /proc/[0-9]*/cmdline >>ran || true")
    container.ask("freeze")
    until((container.folder / "cinderbank-hook.A.db/frozen").exists, 120, "the freeze")
    assert container.ran() == []


def test_the_watchdog_is_killed(container: Container) -> None:
    container.define(**SESSION)
    container.result("freeze")
    os.kill(int((container.folder / "cinderbank-hook.A.db/watchdog").read_text().split()[0]), signal.SIGKILL)
    until(lambda: "released" in container.ran(), 120, "the end of the session")
    assert (container.result("thaw").reason, container.ran()[-1]) == ("HookInterrupted", "after")


def test_a_freeze_that_arrives_after_the_thaw_does_nothing(container: Container) -> None:
    assert container.result("thaw").reason == container.result("freeze").reason == "HookInterrupted"
    assert container.ran() == []


def test_two_sets_never_freeze_a_pod_at_once(container: Container) -> None:
    container.result("freeze")
    assert not container.ask("freeze", "B").is_over
    container.result("thaw")
    assert (container.result("freeze", "B"), container.ran()) == (None, ["before", "after", "before"])


def test_a_set_that_waits_for_the_first_pod_leaves_the_second_to_the_other_set(container: Container) -> None:
    add_pod(container, "db-1", "db")
    hooks, hook = container.hooks, container.hook
    container.result("freeze")
    assert not any(each.is_over for each in hooks.freeze("B", hook, hooks.targets(hook)))
    until(lambda: hooks.freeze("A", hook, hooks.targets(hook)) == [HookState(True)] * 2, 120, "the freeze of both Pods")


def test_a_pod_that_is_being_deleted_is_thawed_but_not_frozen(container: Container) -> None:
    container.result("freeze")
    container.pod["metadata"]["deletionTimestamp"] = "2026-12-25T04:00:00Z"
    assert container.result("thaw") is None
    assert (container.result("freeze", "B").reason, container.ran()) == ("HookInterrupted", ["before", "after"])


def test_only_containers_that_the_pod_names_are_used(container: Container) -> None:
    add_pod(container, "db-1", "db")["status"]["phase"] = "Pending"
    add_pod(container, "web-0", "web")
    assert container.hooks.targets(container.hook) == [HookContainer("db", "db-0", "db")]
    container.define(container="proxy")
    with pytest.raises(InvalidSpec, match=r'container "proxy".*annotation'):
        container.hooks.targets(container.hook)
    del container.pod["metadata"]["annotations"]
    assert (container.result("freeze").reason, container.ran()) == ("HookNotAllowed", [])


def test_a_check_runs_no_command_and_leaves_nothing(container: Container) -> None:
    assert (container.ask("check"), container.ran(), os.listdir(container.folder)) == (HookState(True), [], ["ran"])
    container.result("freeze")
    assert "another backup" in container.ask("check", "B").problem.message


def test_a_check_finds_missing_programs(container: Container, monkeypatch: pytest.MonkeyPatch) -> None:
    (container.folder / "sh").symlink_to("/bin/sh")
    monkeypatch.setenv("PATH", str(container.folder))
    assert "lacks" in container.ask("check").problem.message


def test_a_check_finds_a_folder_that_cannot_be_written(container: Container) -> None:
    execute, missing = container.execute, str(container.folder / "missing")
    container.execute = lambda pod, name, words: execute(pod, name, [missing if w == FOLDER else w for w in words])
    assert "not writable" in container.ask("check").problem.message


@pytest.mark.parametrize(
    ("changes", "is_watched"),
    [
        ({}, False),
        ({"readyLine": "locked"}, True),
        pytest.param({}, True, marks=pytest.mark.sweep),
        pytest.param({"readyLine": "locked"}, False, marks=pytest.mark.sweep),
    ],
)
def test_a_thaw_ends_a_before_that_still_runs(container: Container, changes: Any, is_watched: bool) -> None:
    after = "grep -qs '(sleep) S' /proc/$(cat pid)/stat || echo after >>ran"
    container.define(before="echo $$ >pid; exec sleep 600", after=after, timeout="10m", **changes)
    container.ask("freeze")
    until((container.folder / "pid").exists, 120, "its start")
    if not is_watched:
        os.kill(int((container.folder / "cinderbank-hook.A.db/watchdog").read_text().split()[0]), signal.SIGKILL)
    assert (container.result("thaw").reason, container.ran()) == ("HookInterrupted", ["after"])
    assert container.ask("thaw").has_thawed


def test_a_hook_runs_again_only_with_a_new_token(container: Container) -> None:
    for token in ("A", "A", "A-1"):
        container.ask("freeze", token)
        until(lambda: "before" in container.ran(), 120, "the freeze")
        container.result("thaw", token)
    assert container.ran().count("after") == 2


def test_a_watchdog_that_is_terminated_thaws_first(container: Container) -> None:
    container.result("freeze")
    os.kill(int((container.folder / "cinderbank-hook.A.db/watchdog").read_text().split()[0]), signal.SIGTERM)
    until(lambda: "after" in container.ran(), 100, "the thaw")
    assert container.result("thaw").reason == "HookInterrupted"


def test_a_request_that_hangs_is_not_waited_for(container: Container) -> None:
    answered = threading.Event()
    container.execute = lambda *_: answered.wait(120) and "ended"
    container.hooks = PodHooks(container, "team", answer_seconds=0.01)
    answer = container.ask("thaw")
    answered.set()
    assert not answer.is_over and answer.problem.reason == "HookUnreachable"
