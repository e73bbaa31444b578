"""Checks the installation, the objects of a namespace and its cloud for what stops or slows down backups. Only reads."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from operator import call

from cinderbank.api.backup_bank import AccessMode, is_read_only
from cinderbank.api.crds import HASH_ANNOTATION, schema_hash
from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.api.suspension import SUSPEND_ANNOTATION, reports_suspension
from cinderbank.api.view import BackupBank, VolumeBackupPolicy
from cinderbank.client.advice import ObjectProblem, describe_activity, find_problems, is_ready, is_reserved
from cinderbank.client.clouds import open_connection
from cinderbank.client.cluster import KIND_WORDS, Cluster, has_ended, title
from cinderbank.client.cluster_banks import cluster_bank_problems, is_working
from cinderbank.client.diagnostics.findings import Finding, Level, format_problem, run_check
from cinderbank.client.diagnostics.operator_status import (
    find_operators,
    has_worked_lately,
    operator_problem,
    read_setting,
)
from cinderbank.client.outdated_flaws import without_outdated_flaws
from cinderbank.client.staleness import why_bank_is_stale
from cinderbank.client.suspension import suspended_site
from cinderbank.errors import Forbidden, Permanent, format_names
from cinderbank.facts import FreeQuota, VolumeFacts
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import BACKUP_BANK, CLUSTER_BACKUP_BANK, VOLUME_BACKUP_POLICY, Raw
from cinderbank.kube.paths import crd_path
from cinderbank.openstack import limits, server_creation
from cinderbank.openstack.cinder import SNAPSHOTS_MICROVERSION, OpenStackCinder
from cinderbank.openstack.glance import OpenStackGlance
from cinderbank.openstack.nova import OpenStackNova
from cinderbank.openstack.session import Connection, parse_cloud
from cinderbank.runs.image_format import DEFAULT_IMAGE_CAP_GIB
from cinderbank.runs.intents import BACKUP_TAG, DRILL_TAG, is_temporary
from cinderbank.runs.pvc.interface import CSI_DRIVER
from cinderbank.runs.quota import Allocation, QuotaNeed, find_shortage
from cinderbank.text.mappings import value_at

MAX_NAMES_SHOWN = 5
ANY_TYPE = " "
"""No volume type has this name, so only the quotas of the whole project apply to it."""
UNUSED_NAME = "cinderbank-doctor"
"""No image has this name, and no snapshot this tag."""
SLOW_GIB_PER_HOUR = 180
"""The assumed speed at which a cloud converts a volume: 50 MiB/s."""


def examine(
    cluster: Cluster, bank: str | None, credentials: Mapping[str, str] | None, refused_banks: Collection[str] = ()
) -> Iterator[Finding]:
    """Yield the findings of all checks. Raises only if the banks cannot be listed: then nothing can be checked.
    `refused_banks` have just failed a test of their store, so they are not called ready, whatever their status says."""
    list(cluster.all(BACKUP_BANK))
    yield from run_check("CRDs", _check_crds(cluster))
    yield from run_check("operator", _check_operator(cluster))
    yield from run_check("objects", _check_objects(cluster, refused_banks))
    yield from run_check("cloud", _check_clouds(cluster, bank, credentials))


def _format_few(names: Sequence[str]) -> str:
    return format_names(names, maximum=MAX_NAMES_SHOWN)


def _check_crds(cluster: Cluster) -> Iterator[Finding]:
    mismatched = []
    for each in ALL_RESOURCES:
        annotations = value_at(cluster.api.get(crd_path(each.kind)), "metadata.annotations") or {}
        if (annotations or each.is_namespaced) and annotations.get(HASH_ANNOTATION) != schema_hash(each):
            mismatched.append(each.kind)
    if mismatched:
        text = f"Missing, or from a different release than this CLI: {_format_few(mismatched)}. Install the same release of both."
        yield Finding("warning", "CRDs", text)
    else:
        yield Finding("ok", "CRDs", "They are from the same release as this CLI.")


def _check_operator(cluster: Cluster) -> Iterator[Finding]:
    absent = operator_problem(cluster)
    if absent is None:
        yield Finding("ok", "operator", f"The operator is running and serves namespace {cluster.namespace}.")
    elif has_worked_lately(cluster):
        yield Finding("warning", "operator", f"The operator has just stopped, or runs outside of the cluster. {absent}")
    else:
        yield Finding("problem", "operator", absent)
    for metadata in (raw["metadata"] for raw in find_operators(cluster) if read_setting(raw, "CEPH_CLUSTERS")):
        command = f"kubectl -n {metadata['namespace']} exec deploy/{metadata['name']} -- cinderbank doctor --ceph"
        yield Finding("note", "ceph", f"The operator's Ceph keys stay in its namespace. `{command}` checks them.")


def _check_objects(cluster: Cluster, refused_banks: Collection[str]) -> Iterator[Finding]:
    parents = list(cluster.all_if_served(CLUSTER_BACKUP_BANK))
    yield from examine_cluster_banks(parents, refused_banks)
    for kind, word in KIND_WORDS.items():
        objects = list(cluster.all_if_served(kind))
        yield from examine_objects(without_outdated_flaws(objects), refused_banks)
        if not objects and kind == BACKUP_BANK and parents:
            yield Finding(
                "note",
                word,
                f"Namespace {cluster.namespace} has no BackupBank. A selected namespace gets one with its first PVC.",
            )
        elif not objects and kind == BACKUP_BANK:
            yield Finding("problem", word, f"Namespace {cluster.namespace} has no BackupBank. Run `cinderbank init`.")
        if not objects and kind == VOLUME_BACKUP_POLICY:
            yield Finding("note", word, "There is no policy, so nothing is backed up on a schedule (docs/policies.md).")
        elif kind == VOLUME_BACKUP_POLICY:
            yield from _check_suspension(cluster, objects)


def _check_suspension(cluster: Cluster, policies: Sequence[Raw]) -> Iterator[Finding]:
    if any(reports_suspension(VolumeBackupPolicy(raw)) for raw in policies):
        text = f"Namespace {cluster.namespace} is suspended, so no policy runs (docs/suspend.md)."
        yield Finding("warning", "policy", text)
        return
    with suppress(Forbidden):
        if site := suspended_site(cluster):
            text = (
                f"The annotation {SUSPEND_ANNOTATION}={site} of namespace {cluster.namespace} has suspended no policy."
                " It names another site, or the operator has not read it (docs/suspend.md)."
            )
            yield Finding("note", "policy", text)


def examine_cluster_banks(parents: Sequence[Raw], refused_banks: Collection[str] = ()) -> Iterator[Finding]:
    for raw in parents:
        if is_working(raw) and raw["metadata"]["name"] not in refused_banks:
            yield Finding("ok", "cbank", f"{title(raw)} is ready: {describe_activity(raw)}.")
        for problem in cluster_bank_problems(raw):
            level: Level = "warning" if is_working(raw) or problem.passes else "problem"
            yield Finding(level, "cbank", f"{title(raw)}: {format_problem(problem)}")


def examine_objects(objects: Sequence[Raw], refused_banks: Collection[str] = ()) -> Iterator[Finding]:
    """Yield findings about objects, one for each kind and reason. The problem of an ended run is only a warning."""
    by_reason: dict[tuple[Level, str, str], list[tuple[str, ObjectProblem]]] = defaultdict(list)
    for raw in objects:
        level: Level = "warning" if has_ended(raw) else "problem"
        for problem in find_problems(raw):
            if not problem.passes and problem.reason != "Canceled":
                by_reason[level, KIND_WORDS[raw["kind"]], problem.reason].append((title(raw), problem))
        is_ready_bank = raw["kind"] == BACKUP_BANK and is_ready(raw)
        if is_ready_bank and raw["metadata"]["name"] in refused_banks:
            yield Finding("warning", "bank", f"{title(raw)} has the status Ready, but fails the test of its S3 keys.")
        elif is_ready_bank and not why_bank_is_stale(BackupBank(raw), datetime.now(UTC)):
            bank = BackupBank(raw)
            encryption = "encrypted" if bank.status.encryption and bank.status.encryption.encrypted else "not encrypted"
            mode = AccessMode.READ_ONLY if is_read_only(bank.spec) else bank.spec.access_mode
            yield Finding("ok", "bank", f"{title(raw)} is ready: {mode}, {encryption}.")
            if bank.status.patches is False and bank.spec.patches is None and not is_read_only(bank.spec):
                text = (
                    f"{title(raw)} stores whole chunks, so an incremental backup of a database is almost as large as a"
                    " full one. Once every site that uses this bank runs version 0.3.0 or later, set spec.patches:"
                    " true (docs/banks.md#enable-patches-in-an-older-bank)."
                )
                yield Finding("note", "bank", text)
    if reserved := [title(raw) for raw in objects if is_reserved(raw)]:
        yield Finding("note", "restore", f"{_format_few(reserved)}: the volume is reserved, and waits for its PVC.")
    for (level, word, _), found in by_reason.items():
        yield Finding(level, word, f"{_format_few([name for name, _ in found])}: {format_problem(found[0][1])}")


def _check_clouds(cluster: Cluster, bank: str | None, credentials: Mapping[str, str] | None) -> Iterator[Finding]:
    banks = [cluster.bank(bank)] if bank else cluster.all(BACKUP_BANK)
    references = [credentials] if credentials else [cluster.credentials(raw) for raw in banks]
    for each in {str(reference): reference for reference in references}.values():
        yield from examine_cloud(cluster, each)


def examine_cloud(cluster: Cluster, credentials: Mapping[str, str]) -> Iterator[Finding]:
    return run_check("cloud", _check_cloud(cluster, credentials))


def _check_cloud(cluster: Cluster, credentials: Mapping[str, str]) -> Iterator[Finding]:
    cloud = cluster.cloud(credentials)
    with open_connection(cloud) as connection:
        entry = parse_cloud(cloud.clouds_yaml, cloud.name)
        yield from examine_project(connection, entry.auth_url)
    nodes = replace(cloud, name=credentials.get("nodesCloudName", cloud.name))
    yield from run_check("devices", _check_devices(cluster, nodes, entry.auth_url, entry.overrides_trusted_service))


def examine_project(connection: Connection, auth_url: str) -> Iterator[Finding]:
    """Check the requirements of docs/clouds.md with read-only requests. Raises if the volumes cannot be listed."""
    cinder = OpenStackCinder(connection)
    volumes = cinder.volumes()
    size = f"Volumes in the project: {len(volumes)}, with {sum(each.size_gib for each in volumes)} GiB."
    yield Finding("ok", "cloud", f"The login at {auth_url} works. {size}")
    checks: dict[str, Callable[[], Finding]] = {
        "versions": lambda: versions_finding(limits.newest_microversions(connection)),
        "rights": lambda: _permissions_finding(connection, cinder),
        "quota": lambda: quota_finding(cinder.quota_left(), volumes),
        "encryption": lambda: encryption_finding(limits.encrypted_types(connection, cinder.volume_types()), volumes),
        "formats": lambda: formats_finding(limits.disk_formats(connection)),
        "image size": lambda: size_finding(limits.free_image_quota_mib(connection), volumes),
        "tokens": lambda: token_finding(limits.token_lifetime(connection), volumes),
    }
    for topic, check in checks.items():
        yield from run_check(topic, map(call, [check]))


def versions_finding(newest: Mapping[str, tuple[int, ...]]) -> Finding:

    def lacks(service: str, needed: str) -> bool:
        return service in newest and newest[service] < tuple(map(int, needed.split(".")))

    offers = " and ".join(f"{name} {'.'.join(map(str, version))}" for name, version in newest.items())
    text = f"The newest microversions: {offers}." if offers else ""
    if lacks("Cinder", SNAPSHOTS_MICROVERSION):
        return Finding("problem", "versions", f"{text} Backups need Cinder {SNAPSHOTS_MICROVERSION} (docs/clouds.md).")
    if lacks("Nova", server_creation.MICROVERSION):
        return Finding(
            "warning", "versions", f"{text} Servers need Nova {server_creation.MICROVERSION} (docs/clouds.md)."
        )
    if "Cinder" not in newest:
        text = f"Cinder does not show its microversions. Backups need {SNAPSHOTS_MICROVERSION}."
        return Finding("note", "versions", text)
    return Finding("ok", "versions", text)


def _permissions_finding(connection: Connection, cinder: OpenStackCinder) -> Finding:
    """Check the permissions by listing snapshots and images, then by the roles: no service shows its policies."""
    cinder.snapshots_tagged(BACKUP_TAG, UNUSED_NAME)
    try:
        OpenStackGlance(connection).images_named(UNUSED_NAME)
    except Forbidden as error:
        return Finding("warning", "rights", f"Only the Device transport can work: {error.message} (docs/clouds.md).")
    return roles_finding(limits.roles(connection))


def roles_finding(roles: Sequence[str]) -> Finding:
    names, intro = (
        {each.lower().strip("_") for each in roles},
        f"The credentials have the roles {_format_few(roles)}.",
    )
    if names & {"member", "admin"}:
        return Finding("ok", "rights", intro)
    if names == {"reader"}:
        return Finding("problem", "rights", f"{intro} They cannot create resources. Give them the role member.")
    text = "Check that they have the permissions that docs/clouds.md lists; by default that requires the role member."
    return Finding("note", "rights", f"{intro if roles else 'Keystone names no role of the credentials.'} {text}")


def token_finding(lifetime: timedelta | None, volumes: Sequence[VolumeFacts]) -> Finding:
    """Check that a token outlasts the conversion of each volume, after which Cinder calls Glance with it."""
    if lifetime is None:
        return Finding("note", "tokens", "Keystone does not say how long a token is valid.")
    text = f"A token is valid for {lifetime.total_seconds() / 60:.0f} minutes."
    if names := _format_larger(volumes, lifetime / timedelta(hours=1) * SLOW_GIB_PER_HOUR):
        text += (
            f" Cinder may need longer to copy {names} into Glance. Ask its administrator whether it sends service"
            " tokens (docs/clouds.md#tokens), or use the Device transport."
        )
        return Finding("note", "tokens", text)
    return Finding("ok", "tokens", text)


def _format_larger(volumes: Sequence[VolumeFacts], gib: float) -> str:
    return _format_few([f"{each.name or each.id} ({each.size_gib} GiB)" for each in volumes if each.size_gib > gib])


def quota_finding(left: FreeQuota | None, volumes: Sequence[VolumeFacts]) -> Finding:
    """Check that the free quota (`left`) allows a backup of each volume, once running backups and drills end."""
    needs = "A running backup needs one snapshot, one volume, and twice the size of its volume."
    if left is None:
        return Finding("note", "quota", f"Cinder does not show the quota. {needs}")
    counts = {"volumes": left.volumes, "snapshots": left.snapshots, "GiB": left.gib, **left.of_types}
    counts["GiB for one volume"] = left.per_volume_gib
    text = f"Left: {', '.join(f'{count} {unit}' for unit, count in counts.items() if count is not None) or 'no limit'}."
    if left.snapshots_take_gib is False:
        needs = needs.replace("twice ", "")
    running = [
        QuotaNeed(
            each.size_gib,
            each.volume_type,
            Allocation.HELD if BACKUP_TAG in each.metadata else Allocation.NONE,
            Allocation.HELD,
        )
        for each in volumes
        if is_temporary(each) and {BACKUP_TAG, DRILL_TAG} & each.metadata.keys()
    ]

    def quota_error(size_gib: int, volume_type: str) -> str:
        found = find_shortage(left, [QuotaNeed(size_gib, volume_type)], running)
        return "" if found is None or found.passes else found.message

    if quota_error(1, ANY_TYPE):
        return Finding("problem", "quota", f"{text} {needs} Free or raise the quota.")
    if large := [each for each in volumes if not is_temporary(each) and quota_error(each.size_gib, each.volume_type)]:
        text += f" That is too little for {_format_larger(large, 0)}: {quota_error(large[0].size_gib, large[0].volume_type)}."
        return Finding("warning", "quota", f"{text} {needs} Free or raise the quota.")
    return Finding("ok", "quota", text)


def encryption_finding(types: Sequence[str], volumes: Sequence[VolumeFacts]) -> Finding:
    encrypted = [each for each in volumes if each.encrypted]
    types = sorted({*types, *(each.volume_type for each in encrypted)})
    needs = (
        "Encrypted volumes need a bank with an encryption key (`init --key-file`), and either the Device transport or"
        " `--set encryptedVolumes=EscrowKey`."
    )
    if encrypted:
        return Finding(
            "warning",
            "encryption",
            f"Cinder encrypts {_format_larger(encrypted, 0)}; types: {_format_few(types)}. {needs}",
        )
    if types:
        return Finding("note", "encryption", f"These volume types are encrypted: {_format_few(types)}. {needs}")
    return Finding("ok", "encryption", "The project has no encrypted volumes.")


def formats_finding(formats: Sequence[object] | None) -> Finding:
    if formats is None:
        return Finding("note", "formats", "Glance does not show which image formats it accepts.")
    costs = {
        "raw": "nearly full and encrypted volumes cannot go through it",
        "vdi": "backups through it also transfer the unused space",
        "qcow2": "restores through it also transfer the unused space",
    }
    if lacks := [f"Glance refuses {name}, so {cost}." for name, cost in costs.items() if name not in formats]:
        return Finding("warning", "formats", f"{' '.join(lacks)} Its administrator can change disk_formats.")
    return Finding("ok", "formats", "Glance accepts raw, vdi and qcow2.")


def size_finding(left_mib: int | None, volumes: Sequence[VolumeFacts]) -> Finding:
    if left_mib is not None and (names := _format_larger(volumes, left_mib / 1024)):
        text = f"The image quota has {left_mib} MiB left, which may be too little for {names}. Free or raise it."
        return Finding("warning", "image size", text)
    cap = "Glance does not show its image_size_cap. The default is 1 TiB"
    if names := _format_larger(volumes, DEFAULT_IMAGE_CAP_GIB):
        text = f"{cap}, which may be too little for {names}. Ask its administrator, or use the Device transport."
        return Finding("warning", "image size", text)
    return Finding("note", "image size", f"{cap}, and no volume is larger.")


def _check_devices(cluster: Cluster, nodes_cloud: JobCloud, auth_url: str, has_overrides: bool) -> Iterator[Finding]:
    deployments, causes = find_operators(cluster), []
    if not any(read_setting(raw, "DEVICES") in (["true"], ["True"], ["1"]) for raw in deployments):
        causes.append("the chart's value `devices.enabled` is not true")
    if not any(auth_url.rstrip("/") in read_setting(raw, "CSI_AUTH_URLS") for raw in deployments):
        causes.append(f"the chart's value `settings.CINDERBANK_CSI_AUTH_URLS` does not name {auth_url}")
    if has_overrides:
        causes.append("clouds.yaml overrides an endpoint")
    nodes = cluster.api.list_all("/apis/storage.k8s.io/v1/csinodes")
    ids = [it["nodeID"] for raw in nodes for it in value_at(raw, "spec.drivers") or () if it["name"] == CSI_DRIVER]
    if not ids:
        causes.append(f"no node runs the CSI driver {CSI_DRIVER}")
    elif not _has_server(nodes_cloud, ids):
        causes.append("the nodes are not servers of this project (see `init --nodes-cloud`)")
    if causes:
        has_ceph = any(read_setting(raw, "CEPH_CLUSTERS") for raw in deployments)
        volumes = "Volumes that cannot use the Ceph transport" if has_ceph else "Volumes"
        text = (
            f"{volumes} go through Glance, which is slower than attaching them if they hold a lot of data"
            f" (docs/transport.md): {'; '.join(causes)}."
        )
        yield Finding("note", "devices", text)
    else:
        yield Finding(
            "ok",
            "devices",
            "Volumes can be attached to the nodes, which is faster than Glance if they hold a lot of data.",
        )


def _has_server(cloud: JobCloud, ids: Sequence[str]) -> bool:
    with open_connection(cloud) as connection:
        try:
            found = OpenStackNova(connection).list_servers(ids)
        except Permanent:  # a cloud without Nova
            return False
    return any(each.id in ids for each in found.servers) or any(each in ids for each in found.unreachable_ids)
