"""The command `cinderbank standby`."""

import math
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

from cinderbank.api.view import BackupBank, VolumeStandby
from cinderbank.api.volume_standby import VolumeStandbySpec
from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import OperatorBackend
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.backends.select import TIMEOUT, WAIT, request_of
from cinderbank.cli.bank_config.location import is_path_or_url
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, SET, cluster_of, print_labeled, suggest
from cinderbank.cli.command import (
    CLUSTER,
    CONFIRMATION,
    OUTPUT,
    SITE_NAME,
    Option,
    duration_arg,
    list_option,
    options,
    pair_option,
)
from cinderbank.cli.exit_codes import FAILED, OK, TRY_AGAIN
from cinderbank.cli.option_types import Pairs
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.cli.restore.confirm import confirm
from cinderbank.cli.restore.shared_options import MAPPING_OPTIONS, MappingOptions
from cinderbank.cli.schedule import OBJECT_NAME, spec_changes
from cinderbank.client.advice import find_problems
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.policy.updates import change_spec
from cinderbank.client.standby import StandbyRequest, only_other_site, standby_spec, with_new_volumes_accepted
from cinderbank.errors import InvalidSpec, Unavailable
from cinderbank.kube.objects import VOLUME_STANDBY, Raw
from cinderbank.model import API_VERSION
from cinderbank.text import kube_yaml


@dataclass(frozen=True, kw_only=True)
class StandbyOptions(BackendOptions, MappingOptions):
    volumes: list[str]
    pvc: list[str]
    all_pvcs: bool
    all_volumes: bool
    exclude: list[str]
    site: str | None
    tag: Pairs
    name: str | None
    volume_type: str | None
    availability_zone: str | None
    delta: bool
    max_lag: timedelta | None
    accept_new_volumes: bool
    set: Pairs


@options(
    StandbyOptions,
    Option("volumes", nargs="*", metavar="VOLUME", help="name or ID of a backed-up volume"),
    list_option("--pvc", "keep a standby of this PersistentVolumeClaim (PVC)", "[NAMESPACE/]NAME"),
    Option(
        "--all-pvcs", action="store_true", help="keep a standby of every PVC of this namespace, including future ones"
    ),
    Option(
        "--all-volumes", action="store_true", help="keep a standby of every volume of the site, including future ones"
    ),
    list_option("--exclude", "skip this volume or PVC"),
    Option("--site", type=SITE_NAME, help="the site to follow (default: the only other site in the bank)"),
    pair_option("--tag", "NAME=VALUE", "use only backups with this tag"),
    Option("--name", type=OBJECT_NAME, help="name of the VolumeStandby (default: the site)"),
    Option("--volume-type", metavar="TYPE", help="volume type of the standby volumes"),
    Option("--availability-zone", metavar="ZONE", help="availability zone of the standby volumes"),
    *MAPPING_OPTIONS,
    Option("--delta", action="store_true", help="start from clones of this site's old volumes (docs/delta.md)"),
    Option(
        "--max-lag", type=duration_arg, metavar="DURATION", help="alert if the data of a volume is older (default: 26h)"
    ),
    Option(
        "--accept-new-volumes",
        action="store_true",
        help="follow the PVCs that were recreated, and overwrite the standby's data of their old volumes",
    ),
    SET,
    CONFIRMATION,
    Option(*WAIT.names, action="store_true", help="wait until the standby is ready or needs attention"),
    TIMEOUT,
    BANK_NAME,
    CREDENTIALS,
    *CLUSTER,
    Option(
        *OUTPUT.names,
        **{
            **OUTPUT.how,
            "choices": ("table", "json", "yaml"),
            "help": "output format; yaml prints the object without creating it",
        },
    ),
)
def standby(arguments: StandbyOptions) -> int:
    """Keep volumes ready for a fast failover, by creating or changing a VolumeStandby.

    Run it at the recovery site. `cinderbank restore` then takes these volumes
    instead of transferring all data. If the object exists, the command asks for
    confirmation and changes only the settings that you specify. See docs/standby.md.

    Examples:
      cinderbank standby --all-pvcs --site paris-1 --wait
      cinderbank standby db files --name servers --map-type ssd=nvme --max-lag 2h
      cinderbank standby --all-volumes --site paris-1 -o yaml > standby.yaml
    """
    if is_path_or_url(arguments.bank or ""):
        raise InvalidSpec("a standby needs a cluster; --bank must name a BackupBank, which `cinderbank init` creates")
    request, backend = request_of(StandbyRequest, arguments), OperatorBackend(cluster_of(arguments), arguments)
    cluster, is_manifest = backend.cluster, arguments.output == "yaml"

    def source_site() -> str:
        return request.site or only_other_site(
            backend.source.sample(), BackupBank(cluster.bank(request.bank)).spec.site
        )

    name = request.name or source_site()
    old = None if is_manifest else cluster.get(VOLUME_STANDBY, name)
    if not (old or request.has_selection):
        raise InvalidSpec("name the volumes, or use --pvc, --all-pvcs or --all-volumes")
    before = (
        old["spec"]
        if old
        else {
            "bankRef": {"name": backend.bank_name},
            "site": source_site() if request.name else name,
            "cloudCredentialsRef": backend.credentials,
        }
    )
    if old and arguments.accept_new_volumes:
        before = with_new_volumes_accepted(old)
    spec, metadata = standby_spec(request, before, cluster.namespace), {"name": name, "namespace": cluster.namespace}
    body: Raw = {"apiVersion": API_VERSION, "kind": VOLUME_STANDBY, "metadata": metadata, "spec": spec}
    if not is_manifest:
        kube_context.announce()
    if is_manifest or (arguments.dry_run and arguments.output != "json"):
        print(Verbatim(kube_yaml.dump(body)), end="")
        return OK
    stored = body if arguments.dry_run else _save_standby(cluster, old, body, arguments)
    if stored is None:
        say("Nothing was changed.")
        return FAILED
    waits = (arguments.wait or arguments.timeout) and not arguments.dry_run
    code, stored = _await_sync(cluster, stored, arguments.timeout or math.inf) if waits else (OK, stored)
    if arguments.output == "json":
        print_json({"items": [stored]})
    else:
        print(title(stored))
        say(f"{suggest(arguments, 'describe', title(stored))} shows its state.")
    return code


def _save_standby(cluster: Cluster, old: Raw | None, body: Raw, arguments: StandbyOptions) -> Raw | None:
    if old is None:
        return cluster.create(body)
    before, after = (VolumeStandbySpec.read(each["spec"], "spec") for each in (old, body))
    if before == after:
        return old
    print_labeled(spec_changes(before.dump(), after.dump()), sys.stderr)
    if after.deletion_policy == "Delete" and after.selector != before.selector:
        say("Warning: the standby volumes that are no longer selected will be deleted.")
    if {*after.accepted_volume_ids} - {*before.accepted_volume_ids}:
        say("Warning: the backups of these volumes will overwrite the standby's data, which may be the only copy.")
    return (
        change_spec(cluster, old, body["spec"], VolumeStandbySpec)
        if confirm(f"Change {title(old)}?", arguments)
        else None
    )


def _await_sync(cluster: Cluster, raw: Raw, seconds: float) -> tuple[int, Raw]:
    deadline, shown, warned = time.monotonic() + seconds, "", set[str]()
    while time.monotonic() < deadline:
        found = VolumeStandby(raw)
        if found.status.observed_generation == found.metadata.generation:
            for each in found.status.volumes:
                if each.no_delta and each.source not in warned:
                    warned.add(each.source)
                    say(f"Warning: all data of {each.source} is downloaded: {each.no_delta}")
            if (message := found.condition("Ready").message) != shown:
                say(shown := message)
            if found.holds("Synced") or found.holds("Stalled"):
                return FAILED if found.holds("Stalled") else OK, raw
        elif unseen := [each for each in find_problems(raw) if each.reason == "NotSeen"]:
            say(f"{unseen[0].message}. {unseen[0].action}")
            return TRY_AGAIN, raw
        cluster.pause()
        with suppress(Unavailable):
            raw = cluster.again(raw)
    say("The time is up. The operator continues.")
    return TRY_AGAIN, raw
