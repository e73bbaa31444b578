"""PostgreSQL, MySQL and MariaDB in Pods on a real node, with the hooks of deploy/samples/hooks/policy.yaml.

A Pod runs the machine's Debian programs. It mounts its disk through a loop device at /data, in its own mount namespace,
so that fsfreeze can never reach a file system of the machine.
"""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import yaml

from cinderbank.kube.hooks import ANNOTATION
from tests.rig import apt, conda
from tests.rig.node import PAUSE_IMAGE
from tests.rig.rig import Rig
from tests.stage.cloud import until
from tests.stage.namespace import Namespace, Object, Refused
from tests.stage.operator_process import ROOT

OF_MACHINE = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/passwd", "/etc/group", "/etc/alternatives")
MOUNT = """
mkdir -pm 1777 /tmp /data /var/run/postgresql /run/mysqld
for n in $(seq 0 63); do [ -e /dev/loop$n ] || mknod /dev/loop$n b 7 $n; done
blkid -p /disk || mkfs.ext4 -qF -E nodiscard,lazy_journal_init=1 /disk 256M
mount -o loop /disk /data
"""
SERVER = {
    "postgresql": """
install -d -m 700 -o postgres /data/db
postgres="setpriv --reuid postgres --regid postgres --clear-groups $(ls -d /usr/lib/postgresql/*/bin | tail -1)"
[ -e /data/db/PG_VERSION ] || $postgres/initdb --no-sync -A trust /data/db
exec $postgres/postgres -D /data/db -c listen_addresses=
""",
    "mariadb": """
options="--no-defaults --user=root --datadir=/data/db --innodb-log-file-size=8M"
[ -e /data/db ] || mariadb-install-db $options --force
exec mariadbd $options --skip-networking
""",
    "mysql": """
options="--no-defaults --user=root --basedir=/mysql --datadir=/data/db --innodb-redo-log-capacity=8M"
[ -e /data/db ] || /mysql/bin/mysqld $options --initialize-insecure
echo 'CREATE DATABASE IF NOT EXISTS test;' > /tmp/init.sql
exec /mysql/bin/mysqld $options --skip-networking --init-file=/tmp/init.sql
""",
}
CLIENT = {
    "postgresql": ("psql", "-U", "postgres", "-qAtc"),
    "mariadb": ("mariadb", "test", "-Ne"),
    "mysql": ("mysql", "test", "-Ne"),
}


def sample_hooks(*names: str, **changes: str) -> list[Object]:
    """These hooks of the sample, for spec.hooks."""
    policy = yaml.safe_load((ROOT / "deploy/samples/hooks/policy.yaml").read_text())
    return [each | changes for each in policy["spec"]["template"]["spec"]["hooks"] if each["name"] in names]


def allow_hooks(home: Namespace) -> None:
    home.run("apply", "-f", str(ROOT / "deploy/hooks.yaml"))


class Database:
    """Has the table `orders`, with the rows 1, 2, 3, ..."""

    def __init__(self, home: Namespace, kind: str, pod: str | None = None) -> None:
        self.home, self.kind, self.pod = home, kind, pod or kind
        self.committed = 0
        """The last row whose commit `load` has seen confirmed."""
        self.confirmed_at: dict[int, datetime] = {}
        """For each value that `committed` has had."""

    def run(self, *command: str) -> str:
        return self.home.run("exec", self.pod, "--", *command).strip()

    def sql(self, statement: str) -> str:
        return self.run(*CLIENT[self.kind], statement)

    def rows(self) -> list[int]:
        return [int(each) for each in self.sql("SELECT n FROM orders ORDER BY n").split()]

    @contextmanager
    def load(self) -> Iterator[None]:
        """Commits one transaction of 100 rows after the other. The first one is done when the block begins."""
        stop = threading.Event()

        def commit() -> None:
            self.sql("INSERT INTO orders VALUES " + ",".join(f"({self.committed + n})" for n in range(1, 101)))
            self.committed += 100
            self.confirmed_at[self.committed] = datetime.now(UTC)

        def write() -> None:
            while not stop.wait(0.2):
                commit()

        commit()
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                stop.set()
            writer.result()

    def is_up(self) -> bool:
        pod = self.home.get("pod", self.pod) or {}
        assert pod["status"]["phase"] != "Failed", f"{pod['status']}\n{self.home.run('logs', self.pod)}"
        try:
            self.sql("CREATE TABLE IF NOT EXISTS orders (n integer PRIMARY KEY)")
        except Refused:
            return False
        return True


@contextmanager
def database(rig: Rig, home: Namespace, kind: str, disk: Path) -> Iterator[Database]:
    """Runs the server as PID 1 of a Pod. `disk` is a file or a block device on the node, of 256 MiB or more. A blank
    one gets a file system and a new database."""
    apt.ensure(rig, ("postgresql", "e2fsprogs"))
    mounts = [*zip(OF_MACHINE, OF_MACHINE, strict=True), (str(disk), "/disk")]
    if kind == "mysql":  # Debian has only MariaDB
        mounts.append((str(conda.install(conda.MYSQL, rig.cache, rig.say).parent), "/mysql"))
    container = {
        "name": kind,
        "image": PAUSE_IMAGE,
        "command": ["/bin/sh", "-ec", MOUNT + SERVER[kind]],
        "env": [{"name": "PATH", "value": "/mysql/bin:/usr/sbin:/usr/bin:/sbin:/bin"}],
        "securityContext": {"privileged": True},
        "volumeMounts": [
            {"name": f"v{n}", "mountPath": inside, "readOnly": inside != "/disk"}
            for n, (_, inside) in enumerate(mounts)
        ],
    }
    spec = {
        "containers": [container],
        "volumes": [{"name": f"v{n}", "hostPath": {"path": path}} for n, (path, _) in enumerate(mounts)],
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
    }
    metadata = {"name": kind, "labels": {"app": "shop", "database": kind}, "annotations": {ANNOTATION: kind}}
    until(lambda: home.get("serviceaccount", "default"), 120, "the ServiceAccount of the namespace")
    home.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    try:
        found = Database(home, kind)
        until(found.is_up, 600, f"the start of {kind}")
        yield found
    finally:
        home.run("delete", "pod", kind, "--timeout=300s")
