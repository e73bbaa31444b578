"""The command `cinderbank schedule`."""

import json
import re
import sys
from collections.abc import Iterator
from contextlib import redirect_stdout
from dataclasses import dataclass
from datetime import UTC, datetime, time, timedelta

from cinderbank.api.view import BackupBank
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec
from cinderbank.bank.layout import is_uuid
from cinderbank.cli import kube_context
from cinderbank.cli.backends.in_cluster import OperatorBackend, require_own_cloud
from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.bank_config.location import is_path_or_url
from cinderbank.cli.cluster import BANK_NAME, CREDENTIALS, SET, cluster_of, print_labeled, problem_lines, suggest
from cinderbank.cli.command import (
    CLUSTER,
    CONFIRMATION,
    OUTPUT,
    Option,
    argument_type,
    duration_arg,
    list_option,
    options,
    pair_option,
    text_arg,
)
from cinderbank.cli.exit_codes import FAILED, OK
from cinderbank.cli.option_types import Pairs
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.cli.restore.confirm import confirm
from cinderbank.cli.retention_options import RETENTION_OPTIONS, RetentionOptions, retention_of, time_zone_of
from cinderbank.cli.volume_lookup import VolumeLookup, find_volumes
from cinderbank.client.cluster import describe_credentials, new_object, parse_credentials, title
from cinderbank.client.policy.descriptions import retention_in_words, schedule_in_words, selection_in_words
from cinderbank.client.policy.specs import (
    DAILY_SCHEDULE,
    EXCLUSION_FIELDS,
    default_rpo,
    next_runs,
    parse_labels,
    pattern_of,
    policy_body,
    policy_spec,
    selector_of,
)
from cinderbank.client.policy.stateful_set_labels import labels_of_stateful_set
from cinderbank.client.policy.updates import change_policy, change_warnings, require_lasting_change, with_schedule
from cinderbank.client.root_disks import ROOT_DISK_COST
from cinderbank.client.spec_overrides import with_fields
from cinderbank.client.times import parse_time_of_day
from cinderbank.errors import InvalidSpec, format_names
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP, VOLUME_BACKUP_POLICY, Raw
from cinderbank.policy.volume_selection import POLICY_LABEL, select_volumes
from cinderbank.text import kube_yaml
from cinderbank.text.durations import format_spec_duration
from cinderbank.text.mappings import deep_merge, value_at
from cinderbank.text.time_format import format_time

WIDTH = 15
_ROOT_DISKS = "selector.servers.rootDisks"
_DISK_CHOICES = ("rootDisks", "skipEphemeralDisks")
OBJECT_NAME = text_arg(
    lambda given: bool(re.fullmatch("[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?", given)), "name: use a-z, 0-9 and -"
)


@dataclass(frozen=True, kw_only=True)
class ScheduleOptions(BackendOptions, RetentionOptions):
    volumes: list[str]
    selector: dict[str, str] | None
    statefulset: str | None
    server: list[str]
    root_disk: bool
    no_root_disk: bool
    skip_ephemeral_disks: bool
    property: Pairs
    all_volumes: bool
    exclude: list[str]
    name: str | None
    daily_at: time | None
    cron: str | None
    rpo: timedelta | None
    now: bool
    set: Pairs


@options(
    ScheduleOptions,
    Option("volumes", nargs="*", metavar="VOLUME", help="name or ID of a Cinder volume, or a pattern such as 'db-*'"),
    [
        Option(
            "-l",
            "--selector",
            type=argument_type(parse_labels),
            metavar="LABELS",
            help="back up the PVCs with these labels, such as app=db",
        ),
        Option("--statefulset", metavar="NAME", help="back up the PVCs of this StatefulSet, including future ones"),
    ],
    list_option("--server", "back up all volumes of the Nova server with this name, ID or pattern"),
    [
        Option(
            "--root-disk",
            action="store_true",
            help="include the root disks of servers that boot from an image (default for a new policy)",
        ),
        Option("--no-root-disk", action="store_true", help="leave those root disks out"),
    ],
    Option("--skip-ephemeral-disks", action="store_true", help="accept that ephemeral disks are not backed up"),
    pair_option("--property", "NAME=VALUE", "back up the volumes that have all of these properties in Cinder"),
    Option("--all-volumes", action="store_true", help="back up every volume of the project, including future ones"),
    list_option(
        "--exclude",
        "skip the volumes with this name, ID or pattern; with --all-volumes and --server, also such servers",
        "VOLUME",
    ),
    Option("--name", type=OBJECT_NAME, help="name of the policy (default: derived from what it selects)"),
    [
        Option(
            "--daily-at",
            type=argument_type(parse_time_of_day),
            metavar="TIME",
            help="run each day at this time (default: 02:00)",
        ),
        Option("--cron", metavar="SCHEDULE", help="run on this cron schedule, such as '0 */6 * * *' or @hourly"),
    ],
    *RETENTION_OPTIONS,
    Option(
        "--rpo",
        type=duration_arg,
        metavar="DURATION",
        help="recovery point objective: alert if the newest backup is older (default: the time between runs plus 2h)",
    ),
    Option("--now", action="store_true", help="also start a run now"),
    SET,
    CONFIRMATION,
    BANK_NAME,
    CREDENTIALS,
    *CLUSTER,
    Option(
        *OUTPUT.names,
        **{
            **OUTPUT.how,
            "choices": ("table", "json", "yaml"),
            "help": "output format; yaml prints the policy without creating it",
        },
    ),
)
def schedule(arguments: ScheduleOptions) -> int:
    """Schedule backups by creating or changing a VolumeBackupPolicy.

    The --keep options set the retention. Without them, all backups are kept. If the
    policy exists, the command asks for confirmation and changes only the settings
    that you specify.

    Examples:
      cinderbank schedule db --daily-at 02:30 --keep-daily 7 --keep-weekly 4
      cinderbank schedule --statefulset db --keep-daily 7 --now
      cinderbank schedule --selector app=db --cron @hourly --keep-within 2d -o yaml > policy.yaml
      cinderbank schedule --all-volumes --server '*' --root-disk --keep-daily 7
      cinderbank schedule --name db --set suspend=true --yes
    """
    if is_path_or_url(arguments.bank or ""):
        raise InvalidSpec(
            "a policy needs a cluster. Without one, run `backup` and `bank prune` from cron (docs/bank-cli.md)"
        )
    selector = _build_selector(arguments)
    name = arguments.name or _default_policy_name(arguments)
    if arguments.output == "yaml":
        return _print_yaml(name, selector, arguments)
    backend = OperatorBackend(cluster_of(arguments), arguments)
    cluster = backend.cluster
    old = cluster.get(VOLUME_BACKUP_POLICY, name)
    spec = _changed_spec(old, selector, backend, arguments) if old else _new_spec(selector, backend, arguments)
    runs = next_runs(spec, datetime.now(UTC))
    template = spec["template"]["spec"]
    if not old or arguments.now or template.get("bankRef") != value_at(old, "spec.template.spec.bankRef"):
        cluster.require_writable([template])  # a policy that already uses a read-only bank can still be changed
    backend.credentials = spec["template"]["spec"]["cloudCredentialsRef"]
    if arguments.server:
        require_own_cloud(backend.credentials)
    lookup = find_volumes(backend, "schedule", [each for each in arguments.volumes if not re.search(r"[*?\[]", each)])
    body = policy_body(name, spec)
    with redirect_stdout(sys.stdout if arguments.dry_run and arguments.output != "json" else sys.stderr):
        _print_policy(body, runs, lookup)
        if old:
            print_labeled(spec_changes(old["spec"], spec), width=WIDTH)
            print_labeled((("Warning:", each) for each in change_warnings(old, spec)), width=WIDTH)
    if missing := {label: it for label, it in lookup.problems.items() if it.reason == "VolumeNotFound"}:
        for label, problem in missing.items():
            print_labeled([("Not possible:", label), *problem_lines(problem)], sys.stderr)
        return FAILED
    stored = body if arguments.dry_run else _save_policy(backend, old, body, arguments)
    if stored is None:
        say("Nothing was changed.")
        return FAILED
    if arguments.output == "json":
        print_json({"items": [stored]})
    elif not arguments.dry_run:
        print(title(stored))
        say(f"{suggest(arguments, 'describe', title(stored))} shows its state.")
    return OK


def _build_selector(arguments: ScheduleOptions) -> Raw:
    selector = selector_of(arguments.volumes)
    if arguments.server:
        selector["servers"] = _server_pattern(arguments.server)
    selector = deep_merge(selector, {"metadata": dict(arguments.property) or None})
    labels = arguments.selector
    if stateful_set := arguments.statefulset:
        labels = labels_of_stateful_set(cluster_of(arguments), stateful_set)
    selector = deep_merge(selector, {"persistentVolumeClaims": labels and {"matchLabels": labels}})
    if arguments.all_volumes and selector.keys() - {"servers"}:
        raise InvalidSpec("specify --all-volumes or names, not both")
    return {"volumeNames": ["*"], **selector} if arguments.all_volumes else selector


def _server_pattern(words: list[str]) -> Raw:
    ids = [each.lower() for each in words if is_uuid(each.lower())]
    names = [each for each in words if each.lower() not in ids]
    return {field: it for field, it in (("ids", ids), ("names", names)) if it}


def _with_exclusion(spec: Raw, arguments: ScheduleOptions) -> Raw:
    """Replace selector.exclude. Command lines of version 0.5.0 exclude only volumes, and must not begin to leave out
    servers. So that needs --all-volumes with --server, or a policy for a whole project that already excludes some."""
    selector = spec.get("selector") or {}
    exclude = selector_of(arguments.exclude)
    selects_both = "*" in selector.get("volumeNames", ()) and selector.get("servers")
    if selects_both and (arguments.all_volumes or value_at(selector, "exclude.servers")):
        exclude["servers"] = _server_pattern(arguments.exclude)
    elif selects_both:
        say("Warning: --exclude matches only volumes here. For servers too, add --all-volumes and --server.")
    return spec | {"selector": selector | {"exclude": exclude}}


def _default_policy_name(arguments: ScheduleOptions) -> str:
    values = (*(arguments.selector or {}).values(), *(value for _, value in arguments.property))
    first = "all" if arguments.all_volumes else next(iter((*arguments.volumes, *arguments.server, *values)), None)
    first = arguments.statefulset or first
    if first is None:
        raise InvalidSpec("name what to back up, or use --all-volumes; `cinderbank schedule --help` has examples")
    return str(new_object(VOLUME_BACKUP_POLICY, first, {})["metadata"]["generateName"]).rstrip("-")


def _cron_of(arguments: ScheduleOptions) -> str | None:
    return (
        f"{arguments.daily_at.minute} {arguments.daily_at.hour} * * *"
        if arguments.daily_at is not None
        else arguments.cron
    )


def _with_options(spec: Raw, arguments: ScheduleOptions) -> Raw:
    if arguments.exclude:
        spec = _with_exclusion(spec, arguments)
    overrides = {
        "schedule": _cron_of(arguments),
        "timeZone": arguments.time_zone,
        "retention": retention_of(arguments) or None,
        "rpo": arguments.rpo and format_spec_duration(arguments.rpo),
        "trigger": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}" if arguments.now else None,
    }
    changed = deep_merge(spec, {field: value for field, value in overrides.items() if value is not None})
    changed = with_fields(VOLUME_BACKUP_POLICY, changed, arguments.set)
    choices: Raw = {}
    if arguments.root_disk or arguments.no_root_disk:
        choices["rootDisks"] = arguments.root_disk
    if arguments.skip_ephemeral_disks:
        choices["skipEphemeralDisks"] = True
    if choices and not value_at(changed, "selector.servers"):
        raise InvalidSpec(
            "--root-disk, --no-root-disk and --skip-ephemeral-disks are for a policy that selects servers; add --server"
        )
    return _with_disk_choices(changed, choices)


def _with_disk_choices(spec: Raw, choices: Raw) -> Raw:
    has_servers = value_at(spec, "selector.servers")
    return deep_merge(spec, {"selector": {"servers": choices}}) if has_servers else spec


def _cost_line(spec: Raw) -> tuple[str, object]:
    return "Root disks:", value_at(spec, _ROOT_DISKS) and f"{ROOT_DISK_COST} --no-root-disk leaves them out."


def _new_spec(selector: Raw, backend: OperatorBackend | None, arguments: ScheduleOptions) -> Raw:
    if not selector:
        raise InvalidSpec(
            f"there is no policy {arguments.name}; to create it, name what to back up, or use --all-volumes"
        )
    bank = backend.bank_name if backend else arguments.bank or "main"
    credentials = backend.credentials if backend else arguments.credentials or parse_credentials("openstack")
    spec = policy_spec(selector, _cron_of(arguments) or DAILY_SCHEDULE, time_zone_of(arguments), {}, bank, credentials)
    spec = _with_options(deep_merge(spec, {"rpo": default_rpo(spec)}), arguments)
    # A policy with hooks cannot have root disks.
    if arguments.server and value_at(spec, _ROOT_DISKS) is None and not value_at(spec, "template.spec.hooks"):
        return _with_disk_choices(spec, {"rootDisks": True})
    return spec


def _changed_spec(old: Raw, selector: Raw, backend: OperatorBackend, arguments: ScheduleOptions) -> Raw:
    choices = {field: value_at(old["spec"], f"selector.servers.{field}") for field in _DISK_CHOICES}
    before = _with_disk_choices(old["spec"], dict.fromkeys(choices))
    exclusions = {field: before.get("selector", {}).get(field) for field in EXCLUSION_FIELDS}
    selected = {field: it for field, it in before.get("selector", {}).items() if it and field not in exclusions}
    if selector and selector != selected and not arguments.name:
        raise InvalidSpec(f"{title(old)} exists, and selects other volumes; name the new policy with --name")
    spec = dict(before)
    if selector:
        spec["selector"] = deep_merge(selector, exclusions)
    spec = _with_disk_choices(spec, choices)
    template = {"bankRef": arguments.bank and {"name": backend.bank_name}, "cloudCredentialsRef": arguments.credentials}
    if template["bankRef"] or arguments.credentials:
        # The cluster's credentials work only with its bank, so the two change together.
        parent = BackupBank(backend.cluster.get(BACKUP_BANK, arguments.bank or "")).spec.cluster_bank
        if (
            parent
            or value_at(template, "cloudCredentialsRef.clusterBank")
            or not value_at(before, "template.spec.cloudCredentialsRef.secretName")
        ):
            spec = deep_merge(spec, {"template": {"spec": {"cloudCredentialsRef": None}}})
            template = {"bankRef": {"name": backend.bank_name}, "cloudCredentialsRef": backend.credentials}
    spec = deep_merge(spec, {"template": {"spec": {field: it for field, it in template.items() if it}}})
    if not {"bankRef", "cloudCredentialsRef"} <= spec["template"]["spec"].keys():
        raise InvalidSpec(f"{title(old)} has no bank or no credentials yet; add --bank NAME")
    if cron := _cron_of(arguments):
        spec = with_schedule(spec, cron)
    spec = _with_options(spec, arguments)
    require_lasting_change(old, spec)
    return spec


def _print_yaml(name: str, selector: Raw, arguments: ScheduleOptions) -> int:
    """Print a new policy as YAML without creating it. Unless --statefulset is given, this needs no cluster."""
    try:
        backend = (
            None if arguments.bank and arguments.credentials else OperatorBackend(cluster_of(arguments), arguments)
        )
    except InvalidSpec:
        if arguments.context or arguments.kubeconfig:
            raise
        say("There is no kubeconfig. Check the names of the bank and the Secret, or use --bank and --credentials.")
        backend = None
    body = policy_body(name, _new_spec(selector, backend, arguments))
    next_runs(body["spec"], datetime.now(UTC))
    print_labeled([_cost_line(body["spec"])], sys.stderr)
    if backend:
        try:
            backend.cluster.require_writable([body["spec"]["template"]["spec"]])
        except InvalidSpec as error:  # the manifest is valid, and may be meant for another cluster
            say(f"Warning: {error.message}")
    body["metadata"] = deep_merge(body["metadata"], {"namespace": arguments.namespace})
    print(Verbatim(kube_yaml.dump(body, allow_unicode=json.dumps(body, ensure_ascii=False).isprintable())), end="")
    return OK


def _print_policy(body: Raw, runs: list[datetime], lookup: VolumeLookup) -> None:
    spec = VolumeBackupPolicySpec.read(body["spec"], "spec")
    selector, volumes = spec.volumes, ""
    needs_pvcs = selector.persistent_volume_claims or selector.remaining_pvcs or selector.exclude_ephemeral
    if lookup.project and not (needs_pvcs or selector.servers):
        found = select_volumes(lookup.project.volumes, pattern_of(selector), pattern_of(selector.exclude)).volumes
        volumes = format_names([each.name or each.id for each in found]) or "none matches now"
    cloud = spec.template.spec.cloud_credentials_ref
    print_labeled([
        ("Policy:", body["metadata"]["name"]),
        kube_context.plan_line(),
        ("Cloud:", lookup.project.location if lookup.project else describe_credentials(cloud)),
        ("Bank:", spec.template.spec.bank_ref.name),
        ("Selects:", selection_in_words(spec)),
        ("Volumes:", volumes),
        _cost_line(body["spec"]),
        ("Schedule:", schedule_in_words(spec.schedule)),
        ("Next runs:", "none, as it is suspended" if spec.suspend else ", ".join(format_time(it, it.tzinfo) for it in runs)),
        ("Time zone:", spec.time_zone),
        ("Keeps:", retention_in_words(spec.retention) + ("" if spec.retention.has_rules else "; --keep-daily and others limit them")),
        ("RPO:", spec.rpo),
    ], width=WIDTH)  # fmt: skip


def _format_value(value: object) -> str:
    return "unset" if value is None else json.dumps(value, ensure_ascii=False)


def spec_changes(before: Raw, after: Raw) -> Iterator[tuple[str, str]]:
    changed = [field for field in before | after if before.get(field) != after.get(field)]
    for field in changed:
        yield "Changes:", f"{field} from {_format_value(before.get(field))} to {_format_value(after.get(field))}"


def _save_policy(backend: OperatorBackend, old: Raw | None, body: Raw, arguments: ScheduleOptions) -> Raw | None:
    """Create or change the policy, asking first if backups could be deleted. Return None if the user declines."""
    cluster, name = backend.cluster, body["metadata"]["name"]
    if old is None:
        adopts = "retention" in body["spec"] and any(cluster.all(VOLUME_BACKUP, f"{POLICY_LABEL}={name}"))
        agrees = not adopts or confirm(f"An earlier policy {name} has backups. Apply these rules to them?", arguments)
        return cluster.create(body) if agrees else None
    if body["spec"] == old["spec"]:
        return old
    only_triggers_run = deep_merge(body["spec"], {"trigger": None}) == deep_merge(old["spec"], {"trigger": None})
    if not only_triggers_run and not confirm(f"Change {title(old)}?", arguments):
        return None
    return change_policy(cluster, old, body["spec"])
