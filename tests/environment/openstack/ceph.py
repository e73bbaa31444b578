"""Starts a small Ceph cluster with cephx, for volumes on RBD and for the S3 server radosgw."""

import json
import re
import shutil
import uuid
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.environment import namespace
from tests.environment.commands import CommandFailed, run
from tests.environment.files import write_atomically
from tests.environment.openstack.databases import answers
from tests.environment.openstack.template import render
from tests.environment.part import Environment, Part
from tests.environment.service import Service, ServiceFailed

if TYPE_CHECKING:
    from tests.environment.real_environment import RealEnvironment

OSD_BYTES = 32 * 1024**3
"""The benchmarks hold up to 19 GiB at once. The file is sparse, but never shrinks, so it may take this much disk."""
RADOSGW = "ceph-radosgw"
RADOSGW_USER = "bank"


def wanted(test_env: RealEnvironment) -> bool:
    """Whether a site of this test environment has its volumes on Ceph."""
    return "rbd" in [test_env.backend(site) for site in ("a", "b")]


def folder(test_env: RealEnvironment) -> Path:
    return test_env.state / "ceph"


def settings(test_env: RealEnvironment) -> Path:
    """The ceph.conf that every client names: there is none in the machine's /etc/ceph."""
    return folder(test_env) / "ceph.conf"


def variables(test_env: RealEnvironment) -> dict[str, str]:
    """For every Ceph program. Some ignore --conf, and without `mon host` they look for monitors in DNS."""
    return {"CEPH_CONF": str(settings(test_env))}


def _run(test_env: RealEnvironment, *words: str | Path | int, timeout_seconds: float = 600) -> str:
    return run(*words, env=variables(test_env), timeout_seconds=timeout_seconds)


def pool(site: str) -> str:
    return f"volumes-{site}"


def image_pool(site: str) -> str:
    """Glance's pool, which `images_on_ceph` creates."""
    return f"images-{site}"


def client_files(test_env: RealEnvironment, site: str) -> dict[str, str]:
    """The Secret of the Ceph transport for the site with this letter. Its keys have the least capabilities."""
    reads = ", ".join(f"profile rbd-read-only pool={name}" for name in (pool(site), image_pool(site)))
    return {
        "ceph.conf": f"[global]\nmon_host = {_monitor_addresses(test_env)}\n",
        "read.keyring": _keyring(test_env, f"client.cinderbank-read-{site}", "allow r", reads),
        "write.keyring": _keyring(
            test_env, f"client.cinderbank-write-{site}", "profile rbd", f"profile rbd pool={pool(site)}"
        ),
    }


def admin_secret(test_env: RealEnvironment) -> tuple[str, str]:
    """Return the cluster's ID and the key of client.admin, as a hypervisor needs them."""
    return _kept_uuid(test_env, "fsid"), _admin_keyring(test_env).read_text().partition("key = ")[2].split()[0]


def services(test_env: RealEnvironment) -> list[Service]:
    if not wanted(test_env):
        return []
    return [_monitor(test_env), _daemon(test_env, "mgr", "a"), _daemon(test_env, "osd", "0")]


def ceph(test_env: RealEnvironment, *words: object) -> str:
    """Runs `ceph WORDS`; needs the monitor up, else it ends after the connect timeout."""
    return _run(
        test_env, "ceph", "--conf", settings(test_env), "--connect-timeout", 60, *map(str, words),
        timeout_seconds=180,
    )  # fmt: skip


def before_start(test_env: RealEnvironment) -> None:
    if not wanted(test_env):
        return
    if (folder(test_env) / "mon.made").exists() and not _admin_keyring(test_env).exists():
        raise ServiceFailed("this rig's Ceph was created without cephx; run `make down` first")
    for name in ("run", "log", "rgw"):
        (folder(test_env) / name).mkdir(parents=True, exist_ok=True)
    render(
        "ceph.conf", settings(test_env), FOLDER=folder(test_env), FSID=_kept_uuid(test_env, "fsid"),
        OSD_BYTES=OSD_BYTES,
        MON_V2_PORT=test_env.ports["ceph-mon-v2"], MON_V1_PORT=test_env.ports["ceph-mon-v1"],
        BIND_FIRST_PORT=test_env.ports["ceph-osd-first"], BIND_LAST_PORT=test_env.ports["ceph-osd-last"],
        RADOSGW_PORT=test_env.ports["ceph-radosgw"],
    )  # fmt: skip
    _make_monitor(test_env)
    _fill_etc_ceph(test_env)


def start(test_env: RealEnvironment) -> None:
    """Starts the monitor first: the manager and the OSD are made with its help."""
    if not wanted(test_env):
        return
    test_env.supervisor.start("ceph-mon")
    test_env.wait_ready("ceph-mon")
    _keep_daemon_keyring(test_env, "mgr.a", folder(test_env) / "mgr" / "keyring")
    test_env.supervisor.start("ceph-mgr")
    _make_osd(test_env)
    test_env.supervisor.start("ceph-osd")
    test_env.wait_ready("ceph-osd")
    _make_pools(test_env)


def _make_pools(test_env: RealEnvironment) -> None:
    made = folder(test_env) / "pools.made"
    if made.exists():
        return
    for site in ("a", "b"):
        make_pool(test_env, pool(site))
    made.touch()


def make_pool(test_env: RealEnvironment, name: str) -> None:
    """A pool for RBD images; no error when it is there."""
    ceph(test_env, "osd", "pool", "create", name, 8, 8)
    ceph(test_env, "osd", "pool", "application", "enable", name, "rbd")


def rbd_parent(test_env: RealEnvironment, pool_name: str, image: str) -> str:
    """`pool/image@snapshot`, or nothing. CommandFailed without such an image."""
    said = _run(
        test_env, "rbd", "--conf", settings(test_env), "info", "--format", "json", f"{pool_name}/{image}",
        timeout_seconds=60,
    )  # fmt: skip
    parent = json.loads(said).get("parent")
    return "{pool}/{image}@{snapshot}".format(**parent) if parent else ""


def pool_contents(test_env: RealEnvironment, pool_name: str) -> set[str]:
    """The images and snapshots of `rbd ls -l`, and the images of `rbd trash ls`."""
    listed = _rbd_json(test_env, "ls", "-l", pool_name)
    trashed = _rbd_json(test_env, "trash", "ls", "--all", pool_name)
    names = {f"{each['image']}@{each.get('snapshot', '')}" for each in listed}
    return names | {f"trash/{each['name']}" for each in trashed}


def all_snapshots(test_env: RealEnvironment, pool_name: str) -> set[str]:
    """Unlike `pool_contents`, this includes the deleted snapshots that Ceph keeps for a clone."""
    found = set()
    for image in _rbd_json(test_env, "ls", pool_name):
        found |= {
            f"{image}@{each['name']}" for each in _rbd_json(test_env, "snap", "ls", "--all", f"{pool_name}/{image}")
        }
    return found


def _rbd_json(test_env: RealEnvironment, *words: str) -> Any:
    quiet = ("--log-to-stderr=false", "--err-to-stderr=false")
    return json.loads(_run(test_env, "rbd", "--conf", settings(test_env), "--format=json", *quiet, *words))


def empty_trash(test_env: RealEnvironment, pool_name: str) -> None:
    """CommandFailed when an image in it still has clones."""
    _run(test_env, "rbd", "--conf", settings(test_env), "trash", "purge", pool_name, timeout_seconds=180)


def start_radosgw(test_env: RealEnvironment, access_key: str, secret_key: str) -> str:
    """Starts Ceph's S3 beside the test environment's own and returns its address. Needs the part `ceph` up."""
    if not wanted(test_env):
        raise ServiceFailed("no site of this rig has Ceph, so there is no radosgw")
    _keep_daemon_keyring(test_env, "client.rgw.a", folder(test_env) / "client.rgw.a.keyring")
    test_env.supervisor.add(_radosgw(test_env))
    test_env.supervisor.start(RADOSGW)
    test_env.wait_ready(RADOSGW)
    try:
        _run(
            test_env,
            "radosgw-admin",
            "--conf",
            settings(test_env),
            "user",
            "info",
            "--uid",
            RADOSGW_USER,
            timeout_seconds=240,
        )
    except CommandFailed:
        add_radosgw_user(test_env, RADOSGW_USER, access_key, secret_key)
    return f"http://127.0.0.1:{test_env.ports['ceph-radosgw']}"


def add_radosgw_user(test_env: RealEnvironment, name: str, access_key: str, secret_key: str) -> None:
    _run(
        test_env, "radosgw-admin", "--conf", settings(test_env), "user", "create", "--uid", name, "--display-name", name,
        "--access-key", access_key, "--secret-key", secret_key, timeout_seconds=60,
    )  # fmt: skip


def _fill_etc_ceph(test_env: RealEnvironment) -> None:
    """os-brick takes settings and keyring from /etc/ceph when it attaches a volume."""
    etc = namespace.etc_ceph(test_env)
    etc.mkdir(parents=True, exist_ok=True)
    shutil.copy(settings(test_env), etc / "ceph.conf")
    shutil.copy(_admin_keyring(test_env), etc / "ceph.client.admin.keyring")


def _admin_keyring(test_env: RealEnvironment) -> Path:
    return folder(test_env) / "client.admin.keyring"


def _keyring(test_env: RealEnvironment, name: str, mon: str, osd: str, *more: str) -> str:
    """Creates a key with these capabilities unless it exists, and returns the text of its keyring."""
    said = ceph(test_env, "auth", "get-or-create", name, "mon", mon, "osd", osd, *more)
    # Warnings of the command are in the same output.
    [key] = re.findall(r"key = (\S+)", said)
    return f"[{name}]\n\tkey = {key}\n"


def _keep_daemon_keyring(test_env: RealEnvironment, name: str, path: Path) -> None:
    if path.exists():
        return
    path.parent.mkdir(exist_ok=True)
    write_atomically(path, _keyring(test_env, name, "allow *", "allow *", "mgr", "allow *"))


def _monitor_addresses(test_env: RealEnvironment) -> str:
    return f"[v2:127.0.0.1:{test_env.ports['ceph-mon-v2']},v1:127.0.0.1:{test_env.ports['ceph-mon-v1']}]"


def _kept_uuid(test_env: RealEnvironment, name: str) -> str:
    """An id that stays the same when an interrupted `up` is run again."""
    path = folder(test_env) / name
    if not path.exists() or not path.read_text():
        path.write_text(str(uuid.uuid4()))
    return path.read_text()


def _make_monitor(test_env: RealEnvironment) -> None:
    data = folder(test_env) / "mon"
    made = folder(test_env) / "mon.made"
    if made.exists():
        return
    shutil.rmtree(data, ignore_errors=True)
    data.mkdir()
    keyring = folder(test_env) / "mon.keyring"
    # os-brick pastes the administrator's keyring into a ceph.conf, so only the monitor's copy has the capabilities.
    _run(test_env, "ceph-authtool", "--create-keyring", _admin_keyring(test_env), "--gen-key", "--name", "client.admin")
    capabilities = "".join(f'caps {kind} = "allow *"\n' for kind in ("mon", "osd", "mgr"))
    keyring.write_text(_admin_keyring(test_env).read_text() + capabilities)
    _run(test_env, "ceph-authtool", keyring, "--gen-key", "--name", "mon.", "--cap", "mon", "allow *")
    monmap = folder(test_env) / "monmap"
    _run(
        test_env, "monmaptool", "--create", "--clobber", "--addv", "a", _monitor_addresses(test_env),
        "--fsid", _kept_uuid(test_env, "fsid"), monmap,
    )  # fmt: skip
    _run(
        test_env, "ceph-mon", "--conf", settings(test_env), "--mkfs", "--id", "a",
        "--monmap", monmap, "--keyring", keyring,
    )  # fmt: skip
    made.touch()


def _make_osd(test_env: RealEnvironment) -> None:
    data = folder(test_env) / "osd"
    made = folder(test_env) / "osd.made"
    if made.exists():
        return
    shutil.rmtree(data, ignore_errors=True)
    data.mkdir()
    osd_uuid = _kept_uuid(test_env, "osd.uuid")
    ceph(test_env, "osd", "new", osd_uuid, 0)  # the same id again is no error
    _keep_daemon_keyring(test_env, "osd.0", data / "keyring")
    _run(test_env, "ceph-osd", "--conf", settings(test_env), "--id", 0, "--mkfs", "--osd-uuid", osd_uuid)
    made.touch()


def _monitor(test_env: RealEnvironment) -> Service:
    port = test_env.ports["ceph-mon-v2"]

    def in_quorum() -> bool:
        # Asking no monitor takes `ceph` its whole timeout: look at the port first.
        if answers(port) is None:
            return False
        try:
            ceph(test_env, "mon", "stat")
            return True
        except CommandFailed:
            return False

    return Service(
        name="ceph-mon",
        argv=("ceph-mon", "--conf", str(settings(test_env)), "-f", "--id", "a"),
        cwd=folder(test_env),
        env=variables(test_env),
        log=test_env.log("ceph-mon"),
        ports=(port, test_env.ports["ceph-mon-v1"]),
        ready=in_quorum,
    )


def _daemon(test_env: RealEnvironment, kind: str, name: str) -> Service:
    def up() -> bool:
        if kind != "osd":
            return True
        if answers(test_env.ports["ceph-mon-v2"]) is None:
            return False
        try:
            return "1 up" in ceph(test_env, "osd", "stat") and _osd_asked(test_env)
        except CommandFailed:
            return False

    return Service(
        name=f"ceph-{kind}",
        argv=(f"ceph-{kind}", "--conf", str(settings(test_env)), "-f", "--id", name),
        cwd=folder(test_env),
        env=variables(test_env),
        log=test_env.log(f"ceph-{kind}"),
        ready=up,
        stop_timeout_seconds=20,  # an OSD writes out what it holds: up to 15 s
    )


def _osd_asked(test_env: RealEnvironment) -> bool:
    """Whether the OSD process answers: the monitor calls a killed one up for some time more."""
    try:
        said = _run(
            test_env, "ceph", "--admin-daemon", folder(test_env) / "run" / "osd.0.asok", "status",
            timeout_seconds=60,
        )  # fmt: skip
    except CommandFailed:
        return False
    return '"active"' in said


def _radosgw(test_env: RealEnvironment) -> Service:
    port = test_env.ports["ceph-radosgw"]
    return Service(
        name=RADOSGW,
        argv=("radosgw", "--conf", str(settings(test_env)), "--name", "client.rgw.a", "-f"),
        cwd=folder(test_env),
        env=variables(test_env),
        log=test_env.log(RADOSGW),
        ports=(port,),
        ready=lambda: answers(port) is not None,
        ready_timeout_seconds=600,  # the first start makes its pools
    )


def _environment(test_env: RealEnvironment) -> Environment:
    return {name: (value, "") for name, value in variables(test_env).items()} if wanted(test_env) else {}


def part() -> Part:
    return Part(
        "ceph", needs=("packages", "namespace"), services=services, before_start=before_start,
        start=start, environment=_environment,
    )  # fmt: skip
