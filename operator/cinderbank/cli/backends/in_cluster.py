"""The cluster backend: creates VolumeBackups and VolumeRestores for the operator, and follows their progress."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import cached_property

from cinderbank import kube_yaml
from cinderbank.api.view import BackupBank, VolumeBackup, stored, view
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.bank.catalog.selector import Point
from cinderbank.cli import kube_context
from cinderbank.cli.backends.interface import Catalog, Finish, Order, Project
from cinderbank.cli.backends.restarted_pods import wait_for_pods
from cinderbank.cli.cluster import command, print_labeled
from cinderbank.cli.exit_codes import FAILED, INTERRUPTED, OK, TRY_AGAIN
from cinderbank.cli.object_lookup import catalogue_state, named_objects, next_step, run_of
from cinderbank.cli.output.formats import print_json, say
from cinderbank.cli.output.sanitize import Verbatim
from cinderbank.cli.progress import Progress, report
from cinderbank.client.advice import has_delivered, has_failed, is_reserved, is_stalled
from cinderbank.client.cancellation import TooLate, cancel, too_late
from cinderbank.client.catalog import from_cluster
from cinderbank.client.catalog.from_bank import BackupRow
from cinderbank.client.catalog.sync import Synced, synced
from cinderbank.client.cluster import Cluster, title
from cinderbank.client.policy.specs import selecting
from cinderbank.client.restore.dry_run import Planned, plan, volumes_in, with_excluded, with_lost
from cinderbank.client.restore.plan import RestorePlan, start_plan
from cinderbank.client.standby import only_other_site
from cinderbank.errors import Forbidden, InvalidSpec
from cinderbank.facts import BackupSelector, VolumeFacts, Warned
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_BACKUP_POLICY, VOLUME_RESTORE, Raw
from cinderbank.kube.paths import claim_path

UNSEEN_SECONDS = 900
"""Without --timeout, how long a command waits for the operator to write any status."""
SILENT_SECONDS = 24 * 3600
"""How long it then waits for a change. The operator fails a run without progress sooner (runs/wait_limits.py)."""


class InCluster:
    """Implements `Backend`. It reads only what the command needs, because the user may have few permissions."""

    is_local, listing_command = False, "cinderbank get points"

    def __init__(self, cluster: Cluster, arguments: argparse.Namespace) -> None:
        self.cluster, self._arguments = cluster, arguments
        self.namespace = cluster.namespace
        self._is_without_bank = vars(arguments).get("standby") == "as-is"

    def for_bank(self, namespace: str, bank: str | None) -> InCluster:
        return InCluster(
            Cluster(self.cluster.api, namespace), argparse.Namespace(**vars(self._arguments) | {"bank": bank})
        )

    def suggest(self, *words: str) -> str:
        return command(argparse.Namespace(**vars(self._arguments) | {"namespace": self.namespace}), *words)

    @cached_property
    def _bank(self) -> Raw:
        return self.cluster.bank(self._arguments.bank)

    @cached_property
    def _synced(self) -> Synced:
        """The BackupBank after a catalog sync. `get`, which changes nothing, and `--standby as-is` skip the sync."""
        skips_sync = "kind" in vars(self._arguments) or self._is_without_bank
        return Synced(self._bank) if skips_sync else synced(self.cluster, self._bank)

    def _listed(self) -> list[BackupRow]:
        read = from_cluster.up_to_standby if self._is_without_bank else from_cluster.in_cluster
        return read(self.cluster, BackupBank(self._synced.bank).metadata.name)

    def catalog_state(self) -> str:
        return catalogue_state(self._synced.bank)

    @property
    def bank_name(self) -> str:
        return BackupBank(self._bank).metadata.name

    @cached_property
    def credentials(self) -> Raw:
        return dict(self._arguments.credentials or self.cluster.credentials(self._bank))

    def cloud(self) -> JobCloud:
        return self.cluster.cloud(self.credentials)

    def project(self) -> Project:
        cloud = self.cloud()
        # The SDK takes a second to load.
        from cinderbank.client.clouds import connected
        from cinderbank.openstack.cinder import OpenStackCinder
        from cinderbank.openstack.session import whereabouts

        with connected(cloud) as connection:
            return Project(whereabouts(connection), OpenStackCinder(connection).volumes())

    def missing_claims(self, names: Sequence[str]) -> list[str]:
        with suppress(Forbidden):  # a backup does not need permission to read PVCs
            return [each for each in names if self.cluster.api.get(claim_path(self.namespace, each)) is None]
        return []

    def policies_of(self, volumes: Sequence[VolumeFacts]) -> dict[str, list[str]]:
        return selecting(self.cluster.all(VOLUME_BACKUP_POLICY), self.cluster.all(VOLUME_BACKUP), volumes)

    def server_backups(self, names: Sequence[str]) -> dict[str, Raw]:
        from cinderbank.cli.servers import server_backups  # its SDK takes a second to load

        return server_backups(names, self.cloud())

    def volumes(self, site: str | None) -> list[tuple[str, str]]:
        if self._is_without_bank:
            points = self.history()
            site = site or only_other_site(points, BackupBank(self._bank).spec.site)
            if not (found := sorted({each.volume for each in points if each.key.site == site})):
                raise InvalidSpec(f"no VolumeStandby has a volume of site {site}; see `cinderbank get standbys`")
            return [*found]
        say(self.catalog_state())
        return volumes_in(self.cluster, self._synced.bank, site)

    def history(self) -> list[Point]:
        return [each.point for each in self._listed()]

    def catalogue(self) -> Catalog:
        return Catalog(self._listed(), self._made_elsewhere(), may_lag=True)

    def _made_elsewhere(self) -> list[Point]:
        selector = BackupSelector(tags=dict(self._arguments.tag), as_of=self._arguments.as_of)
        return from_cluster.made_elsewhere(self.cluster, self.bank_name, selector)

    def gaps(self) -> list[Warned]:
        given = vars(self._arguments)
        needs_only_volumes = "kind" in given or given.get("claims") or (given.get("all") and not given.get("as_of"))
        bank, outdated = self._synced
        return [*from_cluster.catalogue_gaps(bank, newest_only=bool(needs_only_volumes)), *outdated]

    def plan(self, specs: Mapping[str, Raw]) -> list[Planned]:
        return plan(self.cluster, {label: self._in_own_project(spec) for label, spec in specs.items()})

    def _in_own_project(self, spec: Raw) -> Raw:
        """Return the spec with the credentials of the VolumeBackup that it names, unless --credentials is given."""
        ref = view(VolumeRestoreSpec, spec).source.backup_ref
        if ref is None or self._arguments.credentials or not (backup := self.cluster.get(VOLUME_BACKUP, ref.name)):
            return spec
        return spec | {"cloudCredentialsRef": dict(stored(VolumeBackup(backup).spec.cloud_credentials_ref))}

    def with_known_backups(self, plans: list[Planned]) -> list[Planned]:
        return self.with_lost(plans)

    def with_lost(self, plans: list[Planned]) -> list[Planned]:
        """Add a warning for each newer VolumeBackup whose backup is not in this bank, or that an option excludes."""
        if _has_selector(plans):
            with suppress(Forbidden):  # a restore does not need permission to list backups
                lost = [each.point for each in from_cluster.made_in(self.cluster, self.bank_name) if each.point.fault]
                lost += self._made_elsewhere()
                plans = [with_lost(each, lost) for each in plans]
                if self._is_without_bank or vars(self._arguments).get("site"):
                    catalog = (each.point for each in from_cluster.in_cluster(self.cluster, self.bank_name))
                    selector = BackupSelector(tags=dict(self._arguments.tag), as_of=self._arguments.as_of)
                    plans = [*with_excluded(plans, catalog, selector)]
        return plans

    def require_writable(self, spec: Raw) -> None:
        self.cluster.require_writable([spec])

    def prepare(self, kind: str) -> None:
        """Do nothing, because the operator tests the bank and cleans up."""

    def unfinished(self, spec: Raw) -> Raw | None:
        """Return None, because the operator resumes its runs without a command."""
        return None

    def start(self, orders: Sequence[Order], finish: Finish | None = None) -> int:
        return start(self.cluster, [each.body for each in orders], self._arguments, finish)

    def restore(self, plan: RestorePlan, finish: Finish | None) -> int:
        return _show_start(self.cluster, start_plan(self.cluster, plan), self._arguments, finish)

    def wait(self, names: Sequence[str]) -> int:
        return follow(self.cluster, named_runs(self.cluster, names), self._arguments, has_failed)

    def cancel(self, names: Sequence[str]) -> int:
        kube_context.announce()
        code = OK
        for raw in named_runs(self.cluster, names):
            is_dry = vars(self._arguments).get("dry_run")
            refusal = too_late(raw) if is_dry else cancel(self.cluster, raw)
            if outcome := run_of(raw).status.outcome:
                say(f"{title(raw)} is already {outcome.phase}")
            elif refusal is TooLate.SWAPPING:
                undo = command(self._arguments, "rollback", "--undo", title(raw))
                say(f"{title(raw)} cannot be canceled any more, as Pods may use the new volumes. {undo} reverts it.")
                code = FAILED
            else:
                say(f"{title(raw)} {'would be' if is_dry else 'is being'} canceled")
        return code


def _has_selector(plans: Iterable[Planned]) -> bool:
    return any(each and each.selector for each in (it.restore.spec.source.bank for it in plans))


def named_runs(cluster: Cluster, names: Sequence[str]) -> list[Raw]:
    """Return the VolumeBackups and VolumeRestores with these names. Raises SourceGone, InvalidSpec."""
    found = named_objects(cluster, names)
    for raw in found:
        if raw["kind"] not in (VOLUME_BACKUP, VOLUME_RESTORE):
            raise InvalidSpec(f"{title(raw)} is neither a backup nor a restore")
    return found


def start(cluster: Cluster, bodies: Iterable[Raw], arguments: argparse.Namespace, finish: Finish | None = None) -> int:
    """Create the objects, and follow them if --wait, --timeout or `finish` is given. Return the exit code."""
    if vars(arguments).get("dry_run"):
        return _show_only(list(bodies), arguments)
    return _show_start(cluster, map(cluster.create, bodies), arguments, finish)


def _show_start(cluster: Cluster, creating: Iterator[Raw], arguments: argparse.Namespace, finish: Finish | None) -> int:
    created: list[Raw] = []
    try:
        created.extend(creating)
    except BaseException:
        if created:
            say(f"Only these were created, and they continue: {' '.join(map(title, created))}")
        raise
    if arguments.wait or arguments.timeout or finish:
        return follow(cluster, created, arguments, is_stalled, finish)
    if arguments.output == "json":
        print_json({"items": created})
    else:
        print(*map(title, created), sep="\n", flush=True)
    _say_how_to_follow(created, arguments)
    return OK


def _show_only(bodies: Sequence[Raw], arguments: argparse.Namespace) -> int:
    if arguments.output == "json":
        print_json({"items": bodies})
    else:
        print(Verbatim(kube_yaml.dump(*bodies)), end="")
    say("Nothing was created.")
    return OK


def _states(
    cluster: Cluster, objects: list[Raw], arguments: argparse.Namespace, began: float | None = None
) -> Iterator[list[Raw]]:
    """Poll the objects, show their progress and yield them, until --timeout has passed since the monotonic time
    `began`. Without that option, stop when the operator or the API server has been silent for too long."""
    progress = Progress()
    deadline = (time.monotonic() if began is None else began) + (arguments.timeout or float("inf"))
    changed_at = time.monotonic()
    for current in cluster.follow(objects):
        progress.show(current)
        yield current
        if current != objects:
            objects, changed_at = current, time.monotonic()
        limit = SILENT_SECONDS if any(raw.get("status") for raw in current) else UNSEEN_SECONDS
        if not arguments.timeout and time.monotonic() - changed_at > limit:
            doctor = command(arguments, "doctor")
            say(
                f"Nothing has changed for {timedelta(seconds=limit)}, so this command exits."
                f" {doctor} checks the operator."
            )
            return
        if time.monotonic() > deadline:
            return


def watch(
    cluster: Cluster,
    objects: list[Raw],
    arguments: argparse.Namespace,
    is_done: Callable[[Raw], bool],
    began: float | None = None,
) -> list[Raw]:
    """Show the progress until every object is done or --timeout has passed, and return their last state."""
    for current in _states(cluster, objects, arguments, began):
        if all(map(is_done, current)):
            break
    return current


def follow(
    cluster: Cluster,
    objects: list[Raw],
    arguments: argparse.Namespace,
    gives_up: Callable[[Raw], bool],
    finish: Finish | None = None,
    all_give_up: Callable[[Sequence[Raw]], bool] = lambda _: False,
) -> int:
    """Show the progress until each run succeeds or matches `gives_up`. Print the results; return the exit code."""
    running, began = objects, time.monotonic()
    try:
        for current in _states(cluster, objects, arguments):
            objects = current
            running = [] if all_give_up(objects) else [it for it in objects if not (has_delivered(it) or gives_up(it))]
            if not running:
                break
    except KeyboardInterrupt:
        say("")
        _say_how_to_follow(objects, arguments)
        if finish:
            finish(objects)
        return INTERRUPTED
    code = report(objects, arguments.output)
    print_labeled(
        (("Next:", next_step(raw, arguments)) for raw in objects if gives_up(raw) or is_reserved(raw)), sys.stderr
    )
    if running:
        _say_how_to_follow(running, arguments)
    if finish:
        code = finish(objects) or code
    elif code == OK:
        code = wait_for_pods(cluster, objects, arguments, began)
    return TRY_AGAIN if running else code


def _say_how_to_follow(objects: Sequence[Raw], arguments: argparse.Namespace) -> None:
    say(f"The work continues in the cluster. {command(arguments, 'wait', *map(title, objects))} shows its progress.")
