"""Starts MariaDB and RabbitMQ, which all sites share."""

import json
import os
import signal
import socket
from pathlib import Path
from typing import TYPE_CHECKING

from tests.environment.commands import CommandFailed, run, succeeds
from tests.environment.openstack.template import render
from tests.environment.part import Part
from tests.environment.service import Service

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

RABBITMQ_USER = "rig"
RABBITMQ_PASSWORD = "rig"
LOOPBACK = "127.0.0.1"
VHOSTS = ("a", "b", "z")
"""One for each site."""


def services(test_env: RealEnvironment) -> list[Service]:
    return [_mariadb(test_env), _epmd(test_env), _rabbitmq(test_env)]


def database_url(test_env: RealEnvironment, database: str) -> str:
    """How a service of OpenStack reaches a database."""
    port = test_env.ports["mariadb"]
    return f"mysql+pymysql://root@{LOOPBACK}:{port}/{database}?charset=utf8mb4"


def transport_url(test_env: RealEnvironment, site: str) -> str:
    """How a site's Cinder services reach each other."""
    port = test_env.ports["rabbitmq"]
    return f"rabbit://{RABBITMQ_USER}:{RABBITMQ_PASSWORD}@{LOOPBACK}:{port}/{site}"


def sql(test_env: RealEnvironment, statement: str) -> str:
    """Runs a statement as the database's root."""
    return run("mariadb", *_client(test_env), "--execute", statement)


def has_rows(test_env: RealEnvironment, selection: str) -> bool:
    """`selection` is what follows `from`. False also if the database does not answer."""
    try:
        return bool(sql(test_env, f"select 1 from {selection}"))
    except CommandFailed:
        return False


def load(test_env: RealEnvironment, database: str, dump: Path) -> None:
    """Makes the database anew from a dump."""
    make_empty(test_env, database)
    run("mariadb", *_client(test_env), database, stdin=dump)


def make_empty(test_env: RealEnvironment, database: str) -> None:
    sql(test_env, f"drop database if exists {database};create database {database} character set utf8mb4")


def dump(test_env: RealEnvironment, database: str, path: Path) -> None:
    """Writes the database's dump to a new file."""
    # --skip-lock-tables: nothing else writes, and locking costs a second.
    run("mariadb-dump", *_client(test_env), "--skip-lock-tables", f"--result-file={path}", database)


def before_start(test_env: RealEnvironment) -> None:
    _make_mariadb(test_env)
    _write_rabbitmq_settings(test_env)


def _client(test_env: RealEnvironment) -> list[str]:
    return ["--no-defaults", "--user=root", f"--socket={_mariadb_folder(test_env) / 'socket'}"]


def _mariadb_folder(test_env: RealEnvironment) -> Path:
    return test_env.state / "mariadb"


def _make_mariadb(test_env: RealEnvironment) -> None:
    data = _mariadb_folder(test_env) / "data"
    if data.exists():
        return
    # A killed `up` may leave the script's server at work, so never in the same folder again.
    aside = data.with_name(f"data.{os.getpid()}")
    aside.parent.mkdir(parents=True, exist_ok=True)
    run(
        "mariadb-install-db", "--no-defaults", f"--datadir={aside}", "--user=root",
        "--skip-test-db", "--auth-root-authentication-method=normal", "--skip-name-resolve",
    )  # fmt: skip
    aside.rename(data)


def _mariadb(test_env: RealEnvironment) -> Service:
    folder = _mariadb_folder(test_env)
    # The test environment's data is worth nothing after a power cut, so no write waits for the disk.
    unsafe_but_quick = (
        "--innodb-flush-log-at-trx-commit=0",
        "--innodb-flush-method=nosync",
        "--innodb-doublewrite=0",
        "--sync-binlog=0",
    )
    return Service(
        name="mariadb",
        argv=(
            "mariadbd",
            "--no-defaults",
            "--user=root",
            f"--datadir={folder / 'data'}",
            f"--socket={folder / 'socket'}",
            f"--pid-file={folder / 'pid'}",
            f"--bind-address={LOOPBACK}",
            f"--port={test_env.ports['mariadb']}",
            "--skip-name-resolve",
            "--innodb-buffer-pool-size=128M",
            "--max-connections=500",
            "--character-set-server=utf8mb4",
            "--transaction-isolation=REPEATABLE-READ",
            *unsafe_but_quick,
        ),
        cwd=folder,
        log=test_env.log("mariadb"),
        ports=(test_env.ports["mariadb"],),
        ready=lambda: succeeds("mariadb", *_client(test_env), "--execute", "select 1"),
        stop_timeout_seconds=15,
    )


def _rabbitmq_folder(test_env: RealEnvironment) -> Path:
    return test_env.state / "rabbitmq"


def _epmd(test_env: RealEnvironment) -> Service:
    """Erlang's port mapper. RabbitMQ would start one itself, which then belongs to nobody."""
    port = test_env.ports["rabbitmq-epmd"]
    return Service(
        name="rabbitmq-epmd",
        argv=("epmd", "-address", LOOPBACK, "-port", str(port)),
        cwd=_rabbitmq_folder(test_env),
        log=test_env.log("rabbitmq-epmd"),
        ports=(port,),
        ready=lambda: answers(port) is not None,
        ready_timeout_seconds=120,
    )


def _write_rabbitmq_settings(test_env: RealEnvironment) -> None:
    folder = _rabbitmq_folder(test_env)
    folder.mkdir(parents=True, exist_ok=True)
    render("rabbitmq.conf", folder / "rabbitmq.conf", PORT=test_env.ports["rabbitmq"], FOLDER=folder)
    (folder / "plugins").write_text("[].")
    user = {"name": RABBITMQ_USER, "password": RABBITMQ_PASSWORD, "tags": "administrator"}
    everything = {"configure": ".*", "write": ".*", "read": ".*"}
    definitions = {
        "users": [user],
        "vhosts": [{"name": site} for site in VHOSTS],
        "permissions": [{"user": RABBITMQ_USER, "vhost": s, **everything} for s in VHOSTS],
    }
    (folder / "definitions.json").write_text(json.dumps(definitions))


def _rabbitmq(test_env: RealEnvironment) -> Service:
    folder = _rabbitmq_folder(test_env)
    port = test_env.ports["rabbitmq"]
    return Service(
        name="rabbitmq",
        # Debian's wrapper in /usr/sbin changes to the user rabbitmq; this one runs as we do.
        argv=("/usr/lib/rabbitmq/bin/rabbitmq-server",),
        cwd=folder,
        log=test_env.log("rabbitmq"),
        env={
            "HOME": str(folder),
            "RABBITMQ_NODENAME": "rig@localhost",
            "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq"),
            "RABBITMQ_MNESIA_BASE": str(folder / "mnesia"),
            "RABBITMQ_LOG_BASE": str(folder / "log"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "plugins"),
            "RABBITMQ_CONF_ENV_FILE": str(folder / "none"),
            "RABBITMQ_DIST_PORT": str(test_env.ports["rabbitmq-distribution"]),
            "ERL_EPMD_ADDRESS": LOOPBACK,
            "ERL_EPMD_PORT": str(test_env.ports["rabbitmq-epmd"]),
            # One scheduler that does not spin: an idle Erlang otherwise takes a tenth of a core.
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": ("+S 1:1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}"),
        },
        ports=(port, test_env.ports["rabbitmq-distribution"]),
        ready=lambda: bool(answers(port, b"AMQP\x00\x00\x09\x01")),
        stop_signal=signal.SIGTERM,
        stop_timeout_seconds=10,
    )


def answers(port: int, request: bytes = b"") -> bytes | None:
    """What a loopback port says to `request`; b"" when nothing was asked; None when it is shut."""
    try:
        with socket.create_connection((LOOPBACK, port), timeout=10) as connection:
            if not request:
                return b""
            connection.sendall(request)
            return connection.recv(64)
    except OSError:
        return None


def part() -> Part:
    return Part("databases", needs=("packages",), services=services, before_start=before_start)
