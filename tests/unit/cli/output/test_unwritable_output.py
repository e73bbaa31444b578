"""Output that cannot be written neither stops a command nor hides its failure, and a lost result is no exit code 0."""

import gzip
import json
import os
import pty
import signal
import subprocess
import sys
import tarfile
import threading
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from itertools import cycle
from pathlib import Path
from typing import NamedTuple

import pytest

from cinderbank import cli
from cinderbank.api.suspension import SUSPEND_ANNOTATION, annotated_site
from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.cli import registry
from cinderbank.kube.paths import namespace_path, object_path
from cinderbank.text.mappings import deep_merge
from tests.fakes.backups import READER, SITE, bank_on
from tests.fakes.kube_server import WatchedKube, serving
from tests.fakes.s3_server import error
from tests.fixtures.backed_up import back_up_image
from tests.ui import samples
from tests.unit.cli.conftest import VOLUME
from tests.unit.cli.forked import closed, ended, full, hurry, started, without_reader

GONE = "22222222-2222-4333-8444-555555555555"
DATA = b"the data"
DENIED = error(403, "AccessDenied")
LOCAL, CLUSTER = "--bank bank.yaml", "-n shop --kubeconfig kubeconfig"


class Kube(WatchedKube):
    def create(self, path, body):
        name = body["metadata"].get("name") or f"{body['metadata']['generateName']}{len(self.objects)}"
        return super().create(path, deep_merge(body, {"metadata": {"name": name, "namespace": "shop"}}))


class CommandTargets:
    """A cloud, a bank with two backups, and a cluster without an operator."""

    def __init__(self, cloud, s3, kube):
        self.cloud, self.s3, self.store, self.kube = cloud, s3, s3.store, kube
        Path("bank.yaml").write_text(f"{s3.bank_file}site: {SITE}\n")
        Path("other.yaml").write_text(f"{s3.bank_file}site: {SITE}\nprefix: other\n")
        Path("image").write_bytes(DATA)
        self.names = {"old": self.back_up("db", days_ago=9), "new": self.back_up("db", days_ago=8), "s3": s3.url}
        for name, raw in (
            ("main", deep_merge(samples.bank(), {"spec": {"accessMode": "ReadWrite"}})),
            ("done", samples.made("db", 2)),
            ("running", samples.running("logs", 50)),
            ("failed", samples.backup("web", 1, fault="SnapshotFailed")),
        ):
            kube.put(object_path(raw["kind"], "shop", name), deep_merge(raw, {"metadata": {"name": name, "uid": name}}))

    def back_up(self, name, days_ago):
        moment = datetime.now(UTC) - timedelta(days_ago)
        return back_up_image(bank_on(self.store), "image", volume_id=GONE, volume_name=name, snapshot_at=moment)

    def backups(self):
        return {key.backup_id for key in listing.list_backup_keys(self.store)}

    def objects(self, plural):
        return {path.rpartition("/")[2]: raw for path, raw in self.kube.objects.items() if f"/{plural}/" in path}

    def stored(self, part):
        return [key for key in self.store.objects if part.format(**self.names) in key]

    def is_backed_up(self):
        left = [each for things in self.cloud.things.values() for each in things]
        return len(self.backups()) == 3 and left == [VOLUME]

    def has_only_the_new_backup(self):
        return self.backups() == {self.names["new"]}

    def back_up_the_volume(self):
        assert ended(f"backup v0 {LOCAL}")[0] == 0

    def lose_a_copy(self):
        del self.store.objects[layout.manifest(SITE, self.names["old"], GONE)]

    def has_the_copy(self):
        return layout.manifest(SITE, self.names["old"], GONE) in self.store.objects

    def lose_the_chunks(self):
        for key in self.stored("/chunks/"):
            del self.store.objects[key]

    def leave_garbage(self):
        """The chunks of a backup that was deleted while it was being read."""
        bank, old = bank_on(self.store), self.names["old"]
        bank.pin(SITE, old, READER)
        bank.delete(SITE, old)
        bank.unpin(READER)
        assert self.stored("/chunks/{old}")

    def add_namespace(self):
        self.kube.put(
            namespace_path("shop"), {"metadata": {"name": "shop", "annotations": {SUSPEND_ANNOTATION: "far"}}}
        )

    def reserve_a_volume(self):
        spec = {"target": {"persistentVolumeClaim": {"name": "data", "mode": "Reserve"}}}
        status = {"swap": {"stage": "Reserved", "capacityGiB": 2}}
        restore = {"kind": "VolumeRestore", "metadata": {"name": "reserved", "namespace": "shop"}, "spec": spec}
        self.kube.put(object_path("VolumeRestore", "shop", "reserved"), {**restore, "status": status})

    def suspended_site(self):
        return annotated_site(self.kube.get(namespace_path("shop")))

    def add_keys(self):
        self.names |= {name: generate_kek(Path(f"{name}.key")).id for name in "abc"}
        assert cli.main(["bank", "key", "add", "a.key"]) == 0
        Path("bank.yaml").write_text(Path("bank.yaml").read_text() + "keyFiles: [a.key, b.key]\nplainBackups: true\n")
        assert cli.main(["bank", "key", "add", "b.key"]) == 0

    def has_keys(self, names):
        listed = json.loads(ended("bank key list -o json")[1])["dataKeys"]
        return {key for each in listed for key in each["keys"]} == {self.names[each] for each in names}


@pytest.fixture
def world(cloud, s3, monkeypatch):
    monkeypatch.setenv("PATH", "")  # no guestfish, whose virtual machine would take minutes
    with serving(kube := Kube()) as kubeconfig:
        Path("kubeconfig").write_text(json.dumps(kubeconfig))
        yield CommandTargets(cloud, s3, kube)


class Row(NamedTuple):
    arguments: str
    printed: str
    """A part of stdout. Empty if the command prints nothing there."""
    is_done: Callable[[CommandTargets], object] | None = None
    """None if the command changes nothing."""
    before: Callable[[CommandTargets], object] = lambda world: None
    code: int = 0
    """With working streams. A command that needs more than these fakes shows that its failure is not hidden."""
    serves: bool = False
    """True if it runs until it gets a signal."""


ROWS = {
    "init": Row(
        f"--site a --endpoint {{s3}} --bucket b --bank second --clouds-file clouds.yaml {CLUSTER}",
        "",
        lambda world: "second" in world.objects("backupbanks"),
        code=1,
    ),
    "backup": Row(f"v0 {LOCAL}", "Completed", CommandTargets.is_backed_up),
    "restore": Row(
        f"v0 --yes {LOCAL}", "Completed", lambda world: world.cloud.made_of, CommandTargets.back_up_the_volume
    ),
    "move": Row("--from=same --to=same", "", code=64),
    "rollback": Row(f"--undo restore/none --yes {CLUSTER}", "", code=65),
    "files list": Row("db", "", code=64),
    "files get": Row("db /etc/fstab --to -", "", code=64),
    "schedule": Row(
        f"--selector app=db --name nightly {CLUSTER}", "nightly", lambda world: world.objects("volumebackuppolicies")
    ),
    "standby": Row(
        f"--all-volumes --site far {CLUSTER}", "standby/far", lambda world: "far" in world.objects("volumestandbys")
    ),
    "delete": Row(
        f"backup/failed --yes {CLUSTER}", "deleted", lambda world: "failed" not in world.objects("volumebackups")
    ),
    "drill": Row(f"--dry-run {CLUSTER}", "Scope:", code=1),
    "get": Row(f"backups -o json {CLUSTER}", '"running"'),
    "describe": Row(f"backup/done {CLUSTER}", "Completed"),
    "logs": Row(f"backup/done -o json {CLUSTER}", '"lines"'),
    "wait": Row(f"backup/done {CLUSTER}", "Completed"),
    "retry": Row(f"backup/failed {CLUSTER}", "backup/failed-", lambda world: len(world.objects("volumebackups")) == 4),
    "cancel": Row(
        f"backup/running {CLUSTER}", "", lambda world: world.objects("volumebackups")["running"]["spec"]["cancel"]
    ),
    "extend": Row(
        f"restore/reserved --size-gib 2 {CLUSTER}",
        "",
        lambda world: world.objects("volumerestores")["reserved"]["spec"]["extendToGiB"] == 2,
        CommandTargets.reserve_a_volume,
    ),
    "suspend": Row(
        CLUSTER, "", lambda world: world.suspended_site() not in (None, "far"), CommandTargets.add_namespace
    ),
    "resume": Row(CLUSTER, "", lambda world: world.suspended_site() is None, CommandTargets.add_namespace),
    "grant": Row(CLUSTER, "", code=66),
    "doctor": Row(CLUSTER, "PROBLEM", code=1),
    "support-bundle": Row(f"bundle.tgz {CLUSTER}", "bundle.tgz", lambda world: tarfile.is_tarfile("bundle.tgz")),
    "ui": Row(f"--port 0 {CLUSTER}", "http://", serves=True),
    "bank list": Row("", "{new}"),
    "bank show": Row("{new}", "contentHash"),
    "bank stats": Row("", SITE),
    "bank check": Row(
        "", "2 damaged", lambda world: bank_on(world.store).damaged_backups(), CommandTargets.lose_the_chunks, 1
    ),
    "bank repair": Row("--run", "repaired", CommandTargets.has_the_copy, CommandTargets.lose_a_copy),
    "bank history": Row("", "", before=lambda world: world.s3.rules.append(lambda request: DENIED), code=66),
    "bank import": Row("image --name web", "web", lambda world: len(world.backups()) == 3),
    "bank export": Row("{new} -", DATA.decode()),
    "bank serve": Row("{new} --socket disk.sock", "nbd+unix://", serves=True),
    "bank copy": Row(
        "{new} --to other.yaml --create", "{new}", lambda world: world.stored(f"other/sites/{SITE}/seals/")
    ),
    "bank delete": Row("{old} --yes", "{old}", CommandTargets.has_only_the_new_backup),
    "bank prune": Row("--keep-last 1 --adopt --yes", "{old}", CommandTargets.has_only_the_new_backup),
    "bank gc": Row("--run", "deleted", lambda world: not world.stored("/chunks/{old}"), CommandTargets.leave_garbage),
    "bank lock": Row("--run -o json", '"version"'),
    "bank key list": Row("", "{a}", before=CommandTargets.add_keys),
    "bank key generate": Row("new.key", "created", lambda world: Path("new.key").read_bytes()),
    "bank key add": Row("c.key", "{c}", lambda world: world.has_keys("abc"), CommandTargets.add_keys),
    "bank key remove": Row("{a}", "{a}", lambda world: world.has_keys("b"), CommandTargets.add_keys),
    "bank policy": Row("", "s3:GetObject"),
    "bank verify-store": Row("", "readAfterWrite"),
    "completion": Row("bash", "complete"),
    "operator": Row("--listen-port none", "", code=64),
    "job": Row("no-such-file.json", "InvalidJob", code=65),
    "crds": Row("", "CustomResourceDefinition"),
    "version": Row("", "cinderbank"),
}
LOSSES = {"stdout closed": closed(1), "stdout full": full(1), "stderr closed": closed(2), "stderr full": full(2)}


def test_the_table_has_every_command():
    assert ROWS.keys() == registry.COMMANDS.keys() - registry.GROUPS.keys()


def cases():
    """Each command with each loss. The sample has each command once, and the losses alternate."""
    for (name, row), first in zip(ROWS.items(), cycle(LOSSES)):
        yield pytest.param(name, [first], id=f"{name}, {first}")
        others = [each for each in LOSSES if each != first]
        for losses in [[each] for each in others] if row.is_done else [others]:
            yield pytest.param(name, losses, id=", ".join([name, *losses]), marks=pytest.mark.sweep)


@pytest.mark.parametrize(("name", "losses"), list(cases()))
def test_no_command_exits_with_0_without_having_done_its_job(world, name, losses):
    row = ROWS[name]
    row.before(world)
    words = f"{name} {row.arguments.format(**world.names)}"
    for loss in losses:
        waits_for_operator = [hurry(60, hours=1)] * (name == "init")
        with started(words, LOSSES[loss], *waits_for_operator) as command:
            out = command.stdout.readline() if row.serves else command.stdout.read()
            if row.serves and out:
                os.kill(command.pid, signal.SIGTERM)
            code = command.wait()
        said = loss, Path("stderr").read_text()
        if "stderr" in loss or not row.printed:
            assert (code, row.printed.format(**world.names) in out) == (row.code, True), said
        elif name == "job":  # its exit code is not read without its events
            assert code != 0
        else:
            assert code == (row.code or 74), said
        assert row.is_done is None or row.is_done(world), said


def test_a_closed_pipe_stops_no_backup_and_hides_no_damage(world):
    both = without_reader(1), without_reader(2)
    assert ended(f"backup v0 {LOCAL}", *both)[0] == 74
    assert world.is_backed_up()
    world.lose_the_chunks()
    assert ended("bank check", *both)[0] == 1


@pytest.mark.parametrize("words", ["bank list", "bank export {new} -", "bank gc", "--help", "backup --help"])
def test_a_reader_that_has_ended_is_no_success_and_gets_no_message(world, words):
    code, _, err = ended(words.format(**world.names), without_reader(1))
    assert code == 74 and "cinderbank" not in err


def test_a_support_bundle_goes_to_stdout_and_overwrites_nothing(world):
    def redirect():
        os.dup2(os.open("piped", os.O_WRONLY | os.O_CREAT), 1)

    code, _, said = ended(f"support-bundle /dev/fd/1 -o json {CLUSTER}", redirect)
    assert code == 0 and '"members"' in said
    assert ended(f"support-bundle piped {CLUSTER}")[0] == 74
    assert b"cinderbank-support/" in gzip.decompress(Path("piped").read_bytes())


def test_a_closed_stdout_cannot_be_reopened_as_a_target(world):
    assert ended(f"bank export {world.names['new']} /dev/stdout --overwrite -o json", closed(1))[0] == 74


@pytest.mark.parametrize(
    ("redirection", "code"), [(">&-", 74), (">/dev/full", 74), ("<&- 2>&-", 0), ("2>/dev/full", 0)]
)
@pytest.mark.parametrize("unbuffered", ["", pytest.param("1", marks=pytest.mark.sweep)])
def test_the_interpreter_keeps_the_exit_code(tmp_path, redirection, code, unbuffered):
    line = f"'{sys.executable}' -m cinderbank bank key generate new.key {redirection}"
    variables = {"PYTHONPATH": os.pathsep.join(filter(None, sys.path)), "PYTHONUNBUFFERED": unbuffered}
    done = subprocess.run(
        ["/bin/sh", "-c", line], cwd=tmp_path, env=variables, capture_output=True, text=True, check=False
    )
    assert done.returncode == code and (tmp_path / "new.key").exists()
    assert ("its output is lost" in done.stderr) == bool(code) and "Exception" not in done.stderr


@pytest.mark.sweep
def test_a_slow_reader_of_a_non_blocking_pipe_gets_everything(world):
    assert ended("crds", lambda: os.set_blocking(1, False)) == ended("crds")


@pytest.fixture
def terminal():
    """The side of the user, and a change that gives the other side to a command."""
    ours, theirs = pty.openpty()

    def use():
        os.close(ours)
        os.login_tty(theirs)

    with open(ours, "r+b", buffering=0) as user:
        yield user, use
    os.close(theirs)


@pytest.mark.sweep
def test_a_backup_outlives_its_terminal(world, terminal):
    user, use = terminal
    has_hung_up = threading.Event()
    world.s3.rules.append(lambda request: None if "/chunks/" not in request.key or has_hung_up.wait(300) else DENIED)
    with started(f"backup v0 {LOCAL}", use) as command:
        seen = b""
        while b"Transferring" not in seen:
            seen += user.read(4096)
        user.close()  # the kernel sends SIGHUP, and each further write fails with EIO
        has_hung_up.set()
        assert command.wait() == 74
    assert world.is_backed_up()


def test_a_command_that_only_serves_ends_with_its_terminal(world):
    with started(f"bank serve {world.names['new']} --socket disk.sock") as command:
        command.stdout.readline()
        os.kill(command.pid, signal.SIGHUP)
        command.wait()
    assert world.stored("/intents/") == [] and not Path("disk.sock").exists()


@pytest.mark.parametrize(("losses", "code"), [((), 0), ([closed(2)], 1), ([full(2)], 1), ([closed(0)], 1)])
def test_a_question_that_cannot_be_shown_is_not_agreed_to(world, terminal, losses, code):
    user, use = terminal
    user.write(b"yes\n")
    assert ended(f"delete backup/failed {CLUSTER}", use, *losses)[0] == code
    assert ("failed" in world.objects("volumebackups")) == bool(code)


@pytest.mark.parametrize(("words", "hours"), [("retry backup/failed --wait", 1), ("wait backup/running", 25)])
def test_a_command_does_not_wait_for_ever_for_an_operator_that_is_gone(world, words, hours):
    code, _, err = ended(f"{words} {CLUSTER}", hurry(hours * 120, hours))
    assert code == 75 and "Nothing has changed" in err
