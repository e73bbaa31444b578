"""Plans `--all --claims` and `--reserve`, which restore volumes and reserve them for PVCs that come later.

`--all --claims` also creates the PVCs that a controller must find (client/pvc/operator_managed.py).
Each namespace restores with its own BackupBank and credentials. One that cannot does not hold back the others.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial

from cinderbank.api.view import BackupBank
from cinderbank.bank.catalog.selector import Point, diverged, has_tags, is_in_time
from cinderbank.client.advice import Problem, explained
from cinderbank.client.pvc import disaster_recovery, operator_managed
from cinderbank.client.pvc.lookup import owners_of_claims, volumes_of_claims
from cinderbank.client.pvc.swaps import ClaimRestore, History
from cinderbank.client.restore.backend import ClusterBackend
from cinderbank.client.restore.dry_run import Planned
from cinderbank.client.restore.plan import RestorePlan
from cinderbank.client.restore.requests import AllPvcsRequest, ReserveRequest, require_one_volume
from cinderbank.client.run_specs import claim_spec, claims_named
from cinderbank.errors import CinderbankError, InvalidSpec, format_names
from cinderbank.facts import BackupSelector
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_RESTORE, Raw
from cinderbank.restore.pvc_state import ClaimMode

COLUMNS = "namespace claim site snapshotAt backupID type zone sizeBytes transferBytes mode"
_ONLY_RESERVE = ("target.persistentVolumeClaim.mode", "Reserve")


@dataclass(slots=True)
class _Part:
    """The work in one namespace."""

    backend: ClusterBackend
    history: History
    plans: list[Planned] = field(default_factory=list)
    restores: dict[str, Raw] = field(default_factory=dict)
    """Those that exist, and are followed."""
    created: list[Raw] = field(default_factory=list)
    """Those that have ended, and have created their PVCs."""

    def to_plan(self) -> RestorePlan:
        possible = [each for each in self.plans if not each.problem]
        rows = [
            {"namespace": self.backend.namespace, **each.row, "mode": str(ClaimRestore(each.dry_run).target.mode)}
            for each in possible
        ]
        objects = {each.label: disaster_recovery.reservation(self.history, each) for each in possible}
        return RestorePlan(
            COLUMNS, rows, [], objects=objects, dry_runs=self.plans, existing=self.restores, completed=self.created
        )


@dataclass(slots=True)
class _Survey:
    """Collects the plans of all namespaces. The label of a plan or a problem is NAMESPACE/CLAIM."""

    request: ReserveRequest
    parts: list[_Part] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    problems: dict[str, Problem] = field(default_factory=dict)
    in_banks: dict[str, set[str]] = field(default_factory=dict)
    """The PVCs that any bank has, by their namespace here."""
    seen: set[str] = field(default_factory=set)
    """The namespaces whose own banks have PVCs for them, or have a problem."""
    in_own_banks: dict[str, set[str]] = field(default_factory=dict)
    """Those PVCs."""

    def add_bank(self, backend: ClusterBackend, *, may_be_empty: bool = False) -> None:
        """Plans the PVCs that the bank of this namespace has for it."""
        request, namespace = self.request, backend.namespace
        every = backend.history()
        points = [each for each in every if request.site in (None, each.key.site)]
        if points or backend.gaps() or not may_be_empty:
            # It refuses a catalog that may lack volumes, and a site that the bank does not have.
            backend.volumes(request.site or min((each.key.site for each in every), default=None))
        found = disaster_recovery.contents_of(points, dict(request.map_namespace))
        for each, claims in found.claims.items():
            self.in_banks.setdefault(each, set()).update(claims)
        if names := [f"{each.key.volume_id} ({each.name})" for each in found.without_claim]:
            self.notes.append(
                "these volumes had no PVC, and are not restored; `cinderbank restore ID` restores one:"
                f" {format_names(names)}"
            )
        for point in found.unreadable:
            assert point.unreadable is not None
            message = f"it is not known whether it had a PVC: {point.problem}"
            self.problems[f"volume {point.key.volume_id}"] = explained(point.unreadable.reason, message)
        own, sources, other_banks = dict(found.claims.get(namespace, {})), {}, {}
        for bank, claims in self._in_other_banks(backend, own):
            for name in sorted(claims.keys() - own.keys()):
                own[name], other_banks[name] = claims[name], bank
        for name, old in own.items():
            self.seen.add(namespace)
            self.in_own_banks.setdefault(namespace, set()).add(name)
            if len(old) == 1:
                sources[name] = old[0], name
            else:
                message = f"--map-namespace gives this name to PVCs of the namespaces {', '.join(old)}"
                self.problems[f"{namespace}/{name}"] = explained("NamespacesCollide", message)
        self.notes += [each.message for each in backend.gaps()]
        forks = diverged(each for each in every if request.site and each.at <= (request.as_of or each.at))
        self.notes += [each.message for (site, _), each in forks.items() if site == request.site]
        if sources:
            self.add_claims(backend, sources, disaster_recovery.last_backups(points, request.as_of), other_banks)
            left = disaster_recovery.only_left(points)
            self._excuse(self.parts[-1], {f"{namespace}/{name}" for name, it in sources.items() if it in left})
            if _minds_creators(request):
                self._create_for_controllers(self.parts[-1], points)

    def _create_for_controllers(self, part: _Part, points: Sequence[Point]) -> None:
        """Changes the plans of the PVCs that must exist before their controller starts."""
        if not any(map(operator_managed.needs_claim, part.plans)):
            return
        wanted = BackupSelector(tags=dict(self.request.tag), as_of=self.request.as_of)
        allowed = [each for each in points if is_in_time(each, wanted) and has_tags(each, wanted)]
        owners, plans = owners_of_claims(part.backend.cluster), []
        for each in part.plans:
            if not operator_managed.needs_claim(each):
                plans.append(each)
            elif problem := operator_managed.obstacle(each, allowed, owners):
                self.problems[each.label] = problem
            else:
                plans.append(operator_managed.creating(each))
        part.plans = plans

    def _in_other_banks(
        self, backend: ClusterBackend, own: Collection[str]
    ) -> Iterator[tuple[str, Mapping[str, Sequence[str]]]]:
        """Unless the user has chosen the bank: each other BackupBank of the namespace, and its PVCs for it.

        Copies outlive their originals. So a PVC whose backups have ended, and have expired in the bank, is only named.
        Not if the bank has none of the namespace's PVCs: it may have been lost.
        """
        request = self.request
        banks = {it.metadata.name: it for it in map(BackupBank, backend.cluster.all(BACKUP_BANK))}
        chosen = banks.pop(backend.bank_name, None)
        copy_to = chosen and chosen.spec.copy_to
        # A bank of the past has claims that were given up since.
        present = [name for name, bank in banks.items() if bank.spec.at is None]
        for name in () if request.bank else present:
            other = backend.for_bank(backend.namespace, name)
            self.notes += [each.message for each in other.gaps()]
            points = [each for each in other.history() if request.site in (None, each.key.site)]
            claims = disaster_recovery.contents_of(points, dict(request.map_namespace)).claims.get(
                backend.namespace, {}
            )
            ended = disaster_recovery.given_up(points) if own and copy_to and copy_to.name == name else set()
            expired = [it for it, old in claims.items() if it not in own and all((ns, it) in ended for ns in old)]
            if expired:
                self.notes.append(
                    f"these PVCs of namespace {backend.namespace} are not restored, because they are no longer backed"
                    f" up, and only the copies in BackupBank {name} are left; --bank {name} restores them:"
                    f" {format_names(expired)}"
                )
            yield name, {claim: old for claim, old in claims.items() if claim not in expired}

    def _excuse(self, part: _Part, labels: set[str]) -> None:
        """A PVC that was gone before the oldest backup of its volume is nothing that a sync misses."""
        gone = [
            it.label for it in part.plans if it.label in labels and it.problem and it.problem.reason == "NoBackupFits"
        ]
        part.plans = [each for each in part.plans if each.label not in gone]
        if gone:
            self.notes.append(
                "these PVCs are not restored, because their volumes were only backed up after the PVCs were gone:"
                f" {format_names(gone)}"
            )

    def add_claims(
        self,
        backend: ClusterBackend,
        sources: Mapping[str, tuple[str, str]],
        last_at: Mapping[str, datetime],
        other_banks: Mapping[str, str],
    ) -> None:
        """Plans those of the PVCs that need it. `sources` has the old namespace and name of each, and `other_banks`
        the BackupBank of those that the bank of `backend` lacks."""
        # In this order: a restore that ends in between is seen at work, or its claim as bound.
        history, volumes = History(backend.cluster.all(VOLUME_RESTORE)), volumes_of_claims(backend.cluster)
        part, specs, request = _Part(backend, history), {}, self.request
        for claim, source in sources.items():
            label, volume = f"{backend.namespace}/{claim}", volumes.get(claim)
            begun, bank = history.at_work(claim), other_banks.get(claim)
            maker = disaster_recovery.maker_of(history, claim, volume) if volume else None
            replacing = partial(self._replacing, backend, claim, source, bank)
            if volume and not disaster_recovery.is_restored(history, claim, volume):
                self.problems[label] = disaster_recovery.other_volume(volume, replacing(), begun)
            elif why := disaster_recovery.other_data(begun or maker, request.site, request.as_of):
                way = f"{replacing()} replaces the volume and retains the current one."
                if begun and not volume:
                    cancel = backend.suggest("cancel", begun.title)
                    way = f"Run {cancel}, and then run this command again."
                self.problems[label] = replace(explained("ClaimHasOtherBackup", why), action=way)
            elif begun:
                part.restores[label] = begun.raw
                taken = begun.view.status.snapshot_taken_at
                of = f", from the snapshot of {taken:%Y-%m-%d %H:%M:%S}Z" if taken else ""
                self.notes.append(
                    f"{label} already has {begun.title}{of}; to choose another backup, cancel that restore"
                )
            elif volume:
                part.created += [maker.raw] if maker and maker.target.mode is ClaimMode.CREATE else []
                self.notes.append(f"{label} is skipped: it is bound to the restored volume {volume}")
            elif bank:
                why = f"BackupBank {bank} has this PVC, and {backend.bank_name} does not"
                self.problems[label] = explained("ClaimInOtherBank", why)
            else:
                spec = claim_spec(request, backend.bank_name, backend.credentials, source)
                specs[label] = disaster_recovery.reserving(spec, claim)
        if specs:
            part.plans = disaster_recovery.with_doubts(backend.with_lost(backend.plan(specs)), last_at)
        self.parts.append(part)

    def _replacing(self, backend: ClusterBackend, claim: str, source: tuple[str, str], bank: str | None) -> str:
        """The command that gives a bound PVC the backup that was asked for."""
        request = self.request
        words = ["--pvc", source[1] if source[0] == backend.namespace else "/".join(source)]
        words += ["--to-pvc", claim] if claim != source[1] else []
        given = {"site": request.site, "as-of": request.as_of_text, "bank": bank or request.bank}
        given |= {"volume-type": request.type, "availability-zone": request.zone}
        words += [f"--{name}={value}" for name, value in given.items() if value]
        words += [f"--tag={name}={value}" for name, value in request.tag]
        mappings = {"class": request.map_class, "type": request.map_type, "zone": request.map_zone}
        words += [f"--map-{name}={old}={new}" for name, pairs in mappings.items() for old, new in pairs]
        return backend.suggest("rollback", *words)


def plan_reservations(backend: ClusterBackend, request: ReserveRequest) -> RestorePlan:
    """The plan lacks the problems of `outlook_of`, because these prevent no restore."""
    survey = _Survey(request)
    if not isinstance(request, AllPvcsRequest):
        sources = claims_named(request, backend.namespace)
        require_one_volume(sources, request)
        survey.add_claims(backend, sources, {}, {})
    elif request.all_namespaces:
        _survey_cluster(backend, survey)
    else:
        _survey_namespace(backend, survey)
    parts = {each.backend.namespace: each.to_plan() for each in survey.parts}
    rows = [row for part in parts.values() for row in part.rows]
    dry_runs = [each for part in parts.values() for each in part.dry_runs]
    notes = [*dict.fromkeys(survey.notes), *outlook_of(parts, request).notes()]
    plan = RestorePlan.of(COLUMNS, rows, dry_runs, notes, survey.problems)
    objects = {label: body for part in parts.values() for label, body in part.objects.items()}
    if plan.problems and request.claim:  # named PVCs are restored all or none
        objects = {}
    return replace(plan, objects=objects, dry_runs=dry_runs, keeps_new_volumes=bool(rows), namespaces=parts)


def _minds_creators(request: ReserveRequest) -> bool:
    """False if the user has asked for nothing but reserved volumes."""
    return not request.claim and _ONLY_RESERVE not in [(name.removeprefix("spec."), it) for name, it in request.set]


def outlook_of(parts: Mapping[str, RestorePlan], request: ReserveRequest) -> operator_managed.Outlook:
    outlook = operator_managed.Outlook()
    for namespace, part in parts.items() if _minds_creators(request) else ():
        planned = (each.dry_run for each in part.dry_runs if not each.problem)
        restores = map(ClaimRestore, (*part.completed, *part.existing.values(), *planned))
        for claim, restore in {each.claim: each for each in restores}.items():
            outlook.add(f"{namespace}/{claim}", restore)
    return outlook


def _survey_namespace(backend: ClusterBackend, survey: _Survey) -> None:
    survey.add_bank(backend)
    others = sorted(survey.in_banks.keys() - {backend.namespace})
    if backend.namespace not in survey.seen and not survey.problems:
        raise InvalidSpec(
            f"the bank has no PVC of namespace {backend.namespace}; it has PVCs of: {format_names(others) or 'none'}."
            f" Use --namespace, --all-namespaces, or --map-namespace OLD={backend.namespace}"
        )
    if others:
        survey.notes.append(
            f"the PVCs of these namespaces are not restored without --all-namespaces: {format_names(others)}"
        )


def _survey_cluster(backend: ClusterBackend, survey: _Survey) -> None:
    banks = backend.cluster.all(BACKUP_BANK, everywhere=True)
    namespaces = sorted({BackupBank(raw).metadata.namespace for raw in banks})
    for namespace in namespaces:
        try:
            survey.add_bank(backend.for_bank(namespace, survey.request.bank), may_be_empty=True)
        except CinderbankError as error:
            survey.seen.add(namespace)
            survey.problems[f"namespace {namespace}"] = explained(error.reason, error.message)
    for namespace in sorted(survey.in_banks.keys() - survey.seen):
        lacks = "its own BackupBank does not list them" if namespace in namespaces else "it has no BackupBank here"
        survey.problems[f"namespace {namespace}"] = Problem(
            "BankNotFound",
            f"a bank has its PVCs {format_names(sorted(survey.in_banks[namespace]))}, but {lacks}",
            "Each namespace restores with its own BackupBank and credentials. Secrets are never copied.",
            f"Create the namespace, and in it the Secrets and the BackupBank (`cinderbank init -n {namespace}`). Then run"
            f" this command again. Or add --map-namespace {namespace}=NEW.",
        )
    for namespace, own in survey.in_own_banks.items():
        if missed := sorted(survey.in_banks.get(namespace, set()) - own):
            survey.notes.append(
                f"these PVCs of namespace {namespace} are not restored, because only a BackupBank of another namespace"
                f" lists them: {format_names(missed)}"
            )
    if not survey.seen and not survey.problems:
        of_site = f" of site {survey.request.site}" if survey.request.site else ""
        raise InvalidSpec(
            f"no BackupBank of this cluster lists a PVC{of_site}; `cinderbank get points -A` shows what they have, and"
            " `cinderbank init` creates one"
        )
