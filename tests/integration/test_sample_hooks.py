"""The hooks of the sample with the real hook.sh and real servers on this machine. tests/e2e/test_hooks.py has Pods."""

import os
import signal
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from cinderbank.kube.hooks import FOLDER
from tests.environment import conda
from tests.environment.paths import cache
from tests.fixtures.cloud import until
from tests.fixtures.databases import sample_hooks
from tests.unit.kube.test_hooks import Container

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(900)]

REPORT = "SELECT SLEEP(600) FROM d.report"
QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
only_mysql = pytest.mark.parametrize("db", ["mysql"], indirect=True)


class DatabaseServer:
    def __init__(self, kind):
        self.kind = kind

    def sql(self, text):
        return subprocess.run([self.kind, "-u", "root", "-Ne", text], capture_output=True, text=True, check=False)

    def takes_writes(self, *tables):
        writes = (
            f"SET lock_wait_timeout = 2; INSERT INTO d.{each} VALUES (2)" for each in tables or ("orders", "report")
        )
        return all(self.sql(each).returncode == 0 for each in writes)

    def sessions(self, where):
        return self.sql(f"SELECT id FROM information_schema.processlist WHERE {where}").stdout.split()

    @contextmanager
    def running(self, statement):
        with subprocess.Popen([self.kind, "-u", "root", "-e", statement], **QUIET) as client:
            try:
                until(lambda: self.sessions("state = 'User sleep' AND time > 1"), 120, statement)
                yield client
            finally:
                for each in self.sessions("state = 'User sleep'"):
                    self.sql(f"KILL {each}")


@pytest.fixture(scope="module", params=["mysql", "mariadb"])
def db(request):
    found = DatabaseServer(request.param)
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        Path(folder, "my.cnf").write_text(f"[client]\nsocket={folder}/socket\n")
        patch.setenv("MYSQL_HOME", folder)
        options = ["--no-defaults", "--user=root", f"--datadir={folder}/db"]
        if found.kind == "mysql":
            patch.setenv("PATH", str(conda.install(conda.MYSQL, cache())), prepend=":")
            serve = ["mysqld", *options, "--innodb-redo-log-capacity=8M", "--mysqlx=0"]
            subprocess.run([*serve, "--initialize-insecure"], check=True, **QUIET)
        else:
            serve = ["mariadbd", *options, "--innodb-log-file-size=8M"]
            subprocess.run(["mariadb-install-db", *serve[1:], "--force"], check=True, **QUIET)
        with subprocess.Popen([*serve, "--skip-networking", f"--socket={folder}/socket"], **QUIET) as server:
            try:
                until(lambda: found.sql("SELECT @@datadir").stdout.startswith(folder), 600, "the server")
                found.sql("CREATE DATABASE d; CREATE TABLE d.report (n int); CREATE TABLE d.orders (n int)")
                assert found.takes_writes()
                yield found
            finally:
                server.kill()


@pytest.fixture
def pod(tmp_path):
    yield Container(tmp_path)
    for each in tmp_path.glob("cinderbank-hook.*"):
        (each / "thaw").touch()


def use(pod, name, **changes):
    [hook] = sample_hooks(name, **changes)
    commands = {each: hook.get(each, "true").replace(FOLDER, str(pod.folder)) for each in ("before", "after")}
    pod.define(**hook | commands | {"name": "db"})


def signal_watchdog(pod, number):
    os.kill(int((pod.folder / "cinderbank-hook.A.db/watchdog").read_text().split()[0]), number)


def test_writes_stop_between_before_and_after(db, pod):
    use(pod, db.kind)
    assert pod.result("freeze") is None and not db.takes_writes()
    assert pod.result("thaw") is None and db.takes_writes()


@pytest.mark.parametrize("number", [0, signal.SIGTERM, signal.SIGKILL], ids=["expired", "terminated", "killed"])
def test_the_lock_ends_without_the_operator(db, pod, number):
    use(pod, db.kind, maxFreeze="10m" if number else "1s")
    pod.result("freeze")
    if number:
        signal_watchdog(pod, number)
    until(db.takes_writes, 120, "a write")
    assert pod.result("thaw").reason == ("HookInterrupted" if number else "FreezeExpired")


def test_a_lost_session_is_noticed(db, pod):
    use(pod, db.kind)
    assert pod.result("freeze") is None
    db.sql("KILL " + db.sessions("command = 'Sleep'")[0])
    assert pod.result("thaw").reason == "HookFailed" and db.takes_writes()


def test_a_long_query_runs_on_and_blocks_no_table(db, pod):
    use(pod, db.kind)
    with db.running(REPORT) as report:
        assert (pod.result("freeze") is None) == (db.kind == "mariadb")
        pod.result("thaw")
        assert db.takes_writes() and report.poll() is None


def test_the_lock_is_given_up_behind_a_long_write(db, pod):
    use(pod, db.kind, timeout="10m")
    with db.running("UPDATE d.report SET n = SLEEP(600)") as update:
        assert pod.result("freeze").reason == "HookFailed"
        assert db.takes_writes("orders") and update.poll() is None


@only_mysql
def test_writes_go_on_while_a_long_query_is_waited_for(db, pod):
    use(pod, "mysql-quiet")
    with db.running(REPORT):
        pod.ask("freeze")
        until((pod.folder / "cinderbank-hook.A.db/log").read_text, 120, "the wait")
        assert db.takes_writes() and not pod.ask("freeze").is_over
    assert pod.result("freeze") is None


@only_mysql
@pytest.mark.parametrize("is_canceled", [False, True])
def test_a_query_that_began_too_late_to_be_seen_does_not_keep_its_table_blocked(db, pod, is_canceled):
    use(pod, "mysql", before=sample_hooks("mysql")[0]["before"].replace("info IS NOT NULL", "FALSE"), timeout="10m")
    flushes = db.sql("SHOW GLOBAL STATUS LIKE 'Flush_commands'").stdout
    with db.running(REPORT):
        pod.ask("freeze")
        until(lambda: db.sql("SHOW GLOBAL STATUS LIKE 'Flush_commands'").stdout != flushes, 120, "the FLUSH")
        assert is_canceled or pod.result("freeze").reason == "HookFailed"
        assert pod.result("thaw") is not None and db.takes_writes()


def test_the_lock_is_granted_while_short_transactions_never_pause(db, pod):
    use(pod, db.kind)
    work = "BEGIN; INSERT INTO d.orders VALUES (3); SELECT SLEEP(0.02) FROM d.report LIMIT 1; COMMIT;"
    script = f"until [ -e stop ]; do yes '{work}' | head -50 | {db.kind} -u root; done"
    clients = [subprocess.Popen(["sh", "-ec", script], cwd=pod.folder, **QUIET) for _ in range(4)]
    try:
        until(lambda: db.sessions("state = 'User sleep'"), 120, "the load")
        assert (pod.result("freeze"), pod.result("thaw")) == (None, None)
    finally:
        (pod.folder / "stop").touch()
    assert [each.wait() for each in clients] == [0] * 4
