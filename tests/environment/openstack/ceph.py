"""Starts a small Ceph cluster with cephx, for volumes on RBD and for the S3 server radosgw."""

import json
import re
import shutil
import uuid
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.environment import namespace
from tests.environment.commands import CommandFailed, run
from tests.environment.openstack.databases import answers
from tests.environment.openstack.template import render
from tests.environment.part import Environment, Part
from tests.environment.service import Service, ServiceFailed

if TYPE_CHECKING:
    from tests.environment.rig import Rig

OSD_BYTES = 32 * 1024**3
"""The benchmarks hold up to 19 GiB at once. The file is sparse, but never shrinks, so it may take this much disk."""
RADOSGW = "ceph-radosgw"
RADOSGW_USER = "bank"


def wanted(rig: Rig) -> bool:
    """Whether a site of this rig has its volumes on Ceph."""
    return "rbd" in [rig.backend(site) for site in ("a", "b")]


def folder(rig: Rig) -> Path:
    return rig.state / "ceph"


def settings(rig: Rig) -> Path:
    """The ceph.conf that every client names: there is none in the machine's /etc/ceph."""
    return folder(rig) / "ceph.conf"


def variables(rig: Rig) -> dict[str, str]:
    """For every Ceph program. Some ignore --conf, and without `mon host` they look for monitors in DNS."""
    return {"CEPH_CONF": str(settings(rig))}


def _run(rig: Rig, *words: str | Path | int, timeout_seconds: float = 600) -> str:
    return run(*words, env=variables(rig), timeout_seconds=timeout_seconds)


def pool(site: str) -> str:
    return f"volumes-{site}"


def image_pool(site: str) -> str:
    """Glance's pool, which `images_on_ceph` creates."""
    return f"images-{site}"


def client_files(rig: Rig, site: str) -> dict[str, str]:
    """The Secret of the Ceph transport for the site with this letter. Its keys have the least capabilities."""
    reads = ", ".join(f"profile rbd-read-only pool={name}" for name in (pool(site), image_pool(site)))
    return {
        "ceph.conf": f"[global]\nmon_host = {_monitor_addresses(rig)}\n",
        "read.keyring": _keyring(rig, f"client.cinderbank-read-{site}", "allow r", reads),
        "write.keyring": _keyring(
            rig, f"client.cinderbank-write-{site}", "profile rbd", f"profile rbd pool={pool(site)}"
        ),
    }


def admin_secret(rig: Rig) -> tuple[str, str]:
    """Return the cluster's ID and the key of client.admin, as a hypervisor needs them."""
    return _kept_uuid(rig, "fsid"), _admin_keyring(rig).read_text().partition("key = ")[2].split()[0]


def services(rig: Rig) -> list[Service]:
    if not wanted(rig):
        return []
    return [_monitor(rig), _daemon(rig, "mgr", "a"), _daemon(rig, "osd", "0")]


def ceph(rig: Rig, *words: object) -> str:
    """Runs `ceph WORDS`; needs the monitor up, else it ends after the connect timeout."""
    return _run(
        rig, "ceph", "--conf", settings(rig), "--connect-timeout", 60, *map(str, words),
        timeout_seconds=180,
    )  # fmt: skip


def before_start(rig: Rig) -> None:
    if not wanted(rig):
        return
    if (folder(rig) / "mon.made").exists() and not _admin_keyring(rig).exists():
        raise ServiceFailed("this rig's Ceph was created without cephx; run `make down` first")
    for name in ("run", "log", "rgw"):
        (folder(rig) / name).mkdir(parents=True, exist_ok=True)
    render(
        "ceph.conf", settings(rig), FOLDER=folder(rig), FSID=_kept_uuid(rig, "fsid"),
        OSD_BYTES=OSD_BYTES,
        MON_V2_PORT=rig.ports["ceph-mon-v2"], MON_V1_PORT=rig.ports["ceph-mon-v1"],
        BIND_FIRST_PORT=rig.ports["ceph-osd-first"], BIND_LAST_PORT=rig.ports["ceph-osd-last"],
        RADOSGW_PORT=rig.ports["ceph-radosgw"],
    )  # fmt: skip
    _make_monitor(rig)
    _fill_etc_ceph(rig)


def start(rig: Rig) -> None:
    """Starts the monitor first: the manager and the OSD are made with its help."""
    if not wanted(rig):
        return
    rig.supervisor.start("ceph-mon")
    rig.wait_ready("ceph-mon")
    _keep_daemon_keyring(rig, "mgr.a", folder(rig) / "mgr" / "keyring")
    rig.supervisor.start("ceph-mgr")
    _make_osd(rig)
    rig.supervisor.start("ceph-osd")
    rig.wait_ready("ceph-osd")
    _make_pools(rig)


def _make_pools(rig: Rig) -> None:
    made = folder(rig) / "pools.made"
    if made.exists():
        return
    for site in ("a", "b"):
        make_pool(rig, pool(site))
    made.touch()


def make_pool(rig: Rig, name: str) -> None:
    """A pool for RBD images; no error when it is there."""
    ceph(rig, "osd", "pool", "create", name, 8, 8)
    ceph(rig, "osd", "pool", "application", "enable", name, "rbd")


def rbd_parent(rig: Rig, pool_name: str, image: str) -> str:
    """`pool/image@snapshot`, or nothing. CommandFailed without such an image."""
    said = _run(
        rig, "rbd", "--conf", settings(rig), "info", "--format", "json", f"{pool_name}/{image}",
        timeout_seconds=60,
    )  # fmt: skip
    parent = json.loads(said).get("parent")
    return "{pool}/{image}@{snapshot}".format(**parent) if parent else ""


def pool_contents(rig: Rig, pool_name: str) -> set[str]:
    """The images and snapshots of `rbd ls -l`, and the images of `rbd trash ls`."""
    listed = _rbd_json(rig, "ls", "-l", pool_name)
    trashed = _rbd_json(rig, "trash", "ls", "--all", pool_name)
    names = {f"{each['image']}@{each.get('snapshot', '')}" for each in listed}
    return names | {f"trash/{each['name']}" for each in trashed}


def all_snapshots(rig: Rig, pool_name: str) -> set[str]:
    """Unlike `pool_contents`, this includes the deleted snapshots that Ceph keeps for a clone."""
    found = set()
    for image in _rbd_json(rig, "ls", pool_name):
        found |= {f"{image}@{each['name']}" for each in _rbd_json(rig, "snap", "ls", "--all", f"{pool_name}/{image}")}
    return found


def _rbd_json(rig: Rig, *words: str) -> Any:
    quiet = ("--log-to-stderr=false", "--err-to-stderr=false")
    return json.loads(_run(rig, "rbd", "--conf", settings(rig), "--format=json", *quiet, *words))


def empty_trash(rig: Rig, pool_name: str) -> None:
    """CommandFailed when an image in it still has clones."""
    _run(rig, "rbd", "--conf", settings(rig), "trash", "purge", pool_name, timeout_seconds=180)


def start_radosgw(rig: Rig, access_key: str, secret_key: str) -> str:
    """Starts Ceph's S3 beside the rig's own and returns its address. Needs the part `ceph` up."""
    if not wanted(rig):
        raise ServiceFailed("no site of this rig has Ceph, so there is no radosgw")
    _keep_daemon_keyring(rig, "client.rgw.a", folder(rig) / "client.rgw.a.keyring")
    rig.supervisor.add(_radosgw(rig))
    rig.supervisor.start(RADOSGW)
    rig.wait_ready(RADOSGW)
    try:
        _run(rig, "radosgw-admin", "--conf", settings(rig), "user", "info", "--uid", RADOSGW_USER, timeout_seconds=240)
    except CommandFailed:
        add_radosgw_user(rig, RADOSGW_USER, access_key, secret_key)
    return f"http://127.0.0.1:{rig.ports['ceph-radosgw']}"


def add_radosgw_user(rig: Rig, name: str, access_key: str, secret_key: str) -> None:
    _run(
        rig, "radosgw-admin", "--conf", settings(rig), "user", "create", "--uid", name, "--display-name", name,
        "--access-key", access_key, "--secret-key", secret_key, timeout_seconds=60,
    )  # fmt: skip


def _fill_etc_ceph(rig: Rig) -> None:
    """os-brick takes settings and keyring from /etc/ceph when it attaches a volume."""
    etc = namespace.etc_ceph(rig)
    etc.mkdir(parents=True, exist_ok=True)
    shutil.copy(settings(rig), etc / "ceph.conf")
    shutil.copy(_admin_keyring(rig), etc / "ceph.client.admin.keyring")


def _admin_keyring(rig: Rig) -> Path:
    return folder(rig) / "client.admin.keyring"


def _keyring(rig: Rig, name: str, mon: str, osd: str, *more: str) -> str:
    """Creates a key with these capabilities unless it exists, and returns the text of its keyring."""
    said = ceph(rig, "auth", "get-or-create", name, "mon", mon, "osd", osd, *more)
    # Warnings of the command are in the same output.
    [key] = re.findall(r"key = (\S+)", said)
    return f"[{name}]\n\tkey = {key}\n"


def _keep_daemon_keyring(rig: Rig, name: str, path: Path) -> None:
    if path.exists():
        return
    path.parent.mkdir(exist_ok=True)
    aside = path.with_name(f"{path.name}.{uuid.uuid4()}")  # several tests may start radosgw at once
    aside.write_text(_keyring(rig, name, "allow *", "allow *", "mgr", "allow *"))
    aside.rename(path)


def _monitor_addresses(rig: Rig) -> str:
    return f"[v2:127.0.0.1:{rig.ports['ceph-mon-v2']},v1:127.0.0.1:{rig.ports['ceph-mon-v1']}]"


def _kept_uuid(rig: Rig, name: str) -> str:
    """An id that stays the same when an interrupted `up` is run again."""
    path = folder(rig) / name
    if not path.exists() or not path.read_text():
        path.write_text(str(uuid.uuid4()))
    return path.read_text()


def _make_monitor(rig: Rig) -> None:
    data = folder(rig) / "mon"
    made = folder(rig) / "mon.made"
    if made.exists():
        return
    shutil.rmtree(data, ignore_errors=True)
    data.mkdir()
    keyring = folder(rig) / "mon.keyring"
    # os-brick pastes the administrator's keyring into a ceph.conf, so only the monitor's copy has the capabilities.
    _run(rig, "ceph-authtool", "--create-keyring", _admin_keyring(rig), "--gen-key", "--name", "client.admin")
    capabilities = "".join(f'caps {kind} = "allow *"\n' for kind in ("mon", "osd", "mgr"))
    keyring.write_text(_admin_keyring(rig).read_text() + capabilities)
    _run(rig, "ceph-authtool", keyring, "--gen-key", "--name", "mon.", "--cap", "mon", "allow *")
    monmap = folder(rig) / "monmap"
    _run(
        rig, "monmaptool", "--create", "--clobber", "--addv", "a", _monitor_addresses(rig),
        "--fsid", _kept_uuid(rig, "fsid"), monmap,
    )  # fmt: skip
    _run(
        rig, "ceph-mon", "--conf", settings(rig), "--mkfs", "--id", "a",
        "--monmap", monmap, "--keyring", keyring,
    )  # fmt: skip
    made.touch()


def _make_osd(rig: Rig) -> None:
    data = folder(rig) / "osd"
    made = folder(rig) / "osd.made"
    if made.exists():
        return
    shutil.rmtree(data, ignore_errors=True)
    data.mkdir()
    osd_uuid = _kept_uuid(rig, "osd.uuid")
    ceph(rig, "osd", "new", osd_uuid, 0)  # the same id again is no error
    _keep_daemon_keyring(rig, "osd.0", data / "keyring")
    _run(rig, "ceph-osd", "--conf", settings(rig), "--id", 0, "--mkfs", "--osd-uuid", osd_uuid)
    made.touch()


def _monitor(rig: Rig) -> Service:
    port = rig.ports["ceph-mon-v2"]

    def in_quorum() -> bool:
        # Asking no monitor takes `ceph` its whole timeout: look at the port first.
        if answers(port) is None:
            return False
        try:
            ceph(rig, "mon", "stat")
            return True
        except CommandFailed:
            return False

    return Service(
        name="ceph-mon",
        argv=("ceph-mon", "--conf", str(settings(rig)), "-f", "--id", "a"),
        cwd=folder(rig),
        env=variables(rig),
        log=rig.log("ceph-mon"),
        ports=(port, rig.ports["ceph-mon-v1"]),
        ready=in_quorum,
    )


def _daemon(rig: Rig, kind: str, name: str) -> Service:
    def up() -> bool:
        if kind != "osd":
            return True
        if answers(rig.ports["ceph-mon-v2"]) is None:
            return False
        try:
            return "1 up" in ceph(rig, "osd", "stat") and _osd_asked(rig)
        except CommandFailed:
            return False

    return Service(
        name=f"ceph-{kind}",
        argv=(f"ceph-{kind}", "--conf", str(settings(rig)), "-f", "--id", name),
        cwd=folder(rig),
        env=variables(rig),
        log=rig.log(f"ceph-{kind}"),
        ready=up,
        stop_timeout_seconds=20,  # an OSD writes out what it holds: up to 15 s
    )


def _osd_asked(rig: Rig) -> bool:
    """Whether the OSD process answers: the monitor calls a killed one up for some time more."""
    try:
        said = _run(
            rig, "ceph", "--admin-daemon", folder(rig) / "run" / "osd.0.asok", "status",
            timeout_seconds=60,
        )  # fmt: skip
    except CommandFailed:
        return False
    return '"active"' in said


def _radosgw(rig: Rig) -> Service:
    port = rig.ports["ceph-radosgw"]
    return Service(
        name=RADOSGW,
        argv=("radosgw", "--conf", str(settings(rig)), "--name", "client.rgw.a", "-f"),
        cwd=folder(rig),
        env=variables(rig),
        log=rig.log(RADOSGW),
        ports=(port,),
        ready=lambda: answers(port) is not None,
        ready_timeout_seconds=600,  # the first start makes its pools
    )


def _environment(rig: Rig) -> Environment:
    return {name: (value, "") for name, value in variables(rig).items()} if wanted(rig) else {}


def part() -> Part:
    return Part(
        "ceph", needs=("packages", "namespace"), services=services, before_start=before_start,
        start=start, environment=_environment,
    )  # fmt: skip
