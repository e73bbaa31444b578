"""One namespace of a cluster, with the permissions of the user's kubeconfig: finds, creates and polls our objects."""

import base64
import re
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote

from cinderbank.api.backup_bank import BackupBankSpec, is_read_only
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.api.kinds import RESOURCES
from cinderbank.api.view import (
    AnyKind,
    BackupBank,
    ClusterBackupBank,
    RunView,
    VolumeBackup,
    VolumeBackupPolicy,
    raw_json,
    view_as,
    view_by_kind,
)
from cinderbank.api.volume_backup import VOLUME_NAME_ANNOTATION, VolumeBackupSpec
from cinderbank.errors import Forbidden, InvalidSpec, SourceGone, Unavailable
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.client import KubeApi
from cinderbank.kube.objects import (
    BACKUP_BANK,
    CLUSTER_BACKUP_BANK,
    VOLUME_BACKUP,
    VOLUME_BACKUP_POLICY,
    VOLUME_RESTORE,
    VOLUME_STANDBY,
    Raw,
)
from cinderbank.kube.outages import Outages
from cinderbank.kube.paths import GROUP_VERSION_PATH, kind_path, namespace_path, object_path, secret_path
from cinderbank.model import API_VERSION, GROUP, CloudCredentialsRef
from cinderbank.text.mappings import value_at

CLOUD_ANNOTATION = f"{GROUP}/cloud"
"""Annotation of a BackupBank: the default of --credentials. The operator ignores it."""

WITHOUT_CLUSTER = (
    "The commands backup, restore, files and bank also work without Kubernetes, with --bank FILE or"
    " --bank s3://BUCKET/PREFIX (docs/bank-cli.md)"
)
NOT_INSTALLED = (
    f"cinderbank is not installed in this cluster; docs/tutorial.md explains how to install it. {WITHOUT_CLUSTER}"
)
DEFAULT_CLUSTER_BANK = "cluster"
CLUSTER_CREDENTIALS = "cluster:"
"""Precedes the name of a ClusterBackupBank in credentials as text. The name of a Secret has no colon."""
TEAM_ADVICE = (
    "Without them, use `cinderbank backup --pvc NAME`, `cinderbank get points` and `cinderbank restore --pvc NAME`. To"
    " get single files, use `cinderbank files get --pvc NAME PATH` (docs/teams.md)"
)
POLL_SECONDS = 1.0
MAX_GETS_PER_POLL = 50
"""Above this number, the objects of one kind are polled with one list request."""
_NAME = re.compile("[a-z0-9][a-z0-9.-]*")

KIND_WORDS = {each.kind: re.findall("[A-Z][a-z]+", each.kind)[-1].lower() for each in RESOURCES}
"""What the commands call each kind: bank, backup, restore, check, policy, point."""
KINDS = {
    name: each.kind
    for each in RESOURCES
    for name in (
        KIND_WORDS[each.kind],
        each.plural[len(each.kind) - len(KIND_WORDS[each.kind]) :],
        each.short_name,
        each.kind.lower(),
        each.plural,
    )
}
"""The kind for each of these words, for its plural, and for the names that kubectl accepts."""


def parse_kind(word: str) -> str:
    """Return the kind for a word such as backup or vbk. Raises InvalidSpec."""
    if word.lower() not in KINDS:
        raise InvalidSpec(f"{word!r} is not a kind; the kinds are: {', '.join(KIND_WORDS.values())}")
    return KINDS[word.lower()]


def split_kind_name(given: str) -> tuple[str | None, str]:
    """Split KIND/NAME. Anything else is a name, as that of a volume may contain a slash."""
    word, _, name = given.partition("/")
    return (KINDS[word.lower()], name) if name and word.lower() in KINDS else (None, given)


def unserved_errors(kind: str) -> tuple[type[Exception], ...]:
    """Return the errors which only mean that the CRDs or the user's Role are older than this kind."""
    return (Forbidden, SourceGone) if kind in (VOLUME_STANDBY, CLUSTER_BACKUP_BANK) else ()


def title(raw: Raw) -> str:
    """Return how commands name this object, such as backup/db-x7k2p."""
    word = "cbank" if raw["kind"] == CLUSTER_BACKUP_BANK else KIND_WORDS[raw["kind"]]
    return f"{word}/{raw['metadata']['name']}"


def condition(raw: Raw, name: str) -> Raw:
    """Return the condition of this type, or an empty dict."""
    return dict(raw_json(AnyKind(raw).condition(name)))


def has_ended(raw: Raw) -> bool:
    found = raw["kind"] != CLUSTER_BACKUP_BANK and view_by_kind(raw)
    return isinstance(found, RunView) and found.status.completed_at is not None


def new_object(kind: str, label: str, spec: Mapping[str, Any], volume_name: str = "") -> Raw:
    """Return an object to create. Its name is `label`, which may be any text, with a suffix from the API server."""
    name = re.sub("[^a-z0-9]+", "-", label.lower())[:50].strip("-") or KIND_WORDS[kind]
    metadata: Raw = {"generateName": f"{name}-"}
    if volume_name and (value_at(spec, "source.volumeID") or value_at(spec, "source.rootDiskOf")):
        metadata["annotations"] = {VOLUME_NAME_ANNOTATION: volume_name}
    return {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": dict(spec)}


def default_banks(specs: Mapping[str, BackupBankSpec]) -> list[str]:
    """Return the banks that are neither a point-in-time view nor the copy of a cluster's bank; else all of them."""
    copies = {each.copy_to.name for each in specs.values() if each.cluster_bank and each.copy_to}
    return [name for name, each in specs.items() if each.at is None and name not in copies] or list(specs)


@contextmanager
def administrators_only(bank: str) -> Iterator[None]:
    """Explain a refused read of the ClusterBackupBank `bank` or of its Secrets."""
    try:
        yield
    except Forbidden as error:
        error.message = (
            f"Kubernetes does not let you read the credentials of bank/{bank}, which belongs to the cluster; ask an"
            f" administrator. {TEAM_ADVICE}"
        )
        raise


@dataclass(frozen=True)
class Cluster:
    """Reads and creates our objects in one namespace. Every method may raise what KubeApi raises."""

    api: KubeApi
    namespace: str

    @property
    def outages(self) -> Outages:
        return self.api.outages

    @property
    def all_namespaces_refusal(self) -> str:
        return (
            "Kubernetes does not let you list the objects of all namespaces. Omit --all-namespaces (-A) to see"
            f" namespace {self.namespace}, or choose another one with --namespace"
        )

    def all(self, kind: str, selector: str = "", *, everywhere: bool = False) -> Iterator[Raw]:
        """Yield the objects of one of our kinds. Raises InvalidSpec if the cluster does not know the kind."""
        try:
            path = kind_path(kind, None if everywhere else self.namespace)
            yield from map(_strip_managed_fields, self.api.list_all(path, selector))
        except SourceGone:
            self.require_installed()
            raise

    def all_if_served(self, kind: str, selector: str = "", *, everywhere: bool = False) -> Iterator[Raw]:
        """Yield the objects of a kind, or none if the CRDs or the user's Role are older than the kind."""
        with suppress(*unserved_errors(kind)):
            yield from self.all(kind, selector, everywhere=everywhere)

    def require_installed(self) -> None:
        if self.api.get(GROUP_VERSION_PATH) is None:
            raise InvalidSpec(NOT_INSTALLED)

    def get(self, kind: str, name: str) -> Raw | None:
        found = self.api.get(object_path(kind, self.namespace, name)) if _NAME.fullmatch(name) else None
        return found and _strip_managed_fields(found)

    def create(self, body: Raw) -> Raw:
        """Create an object. Raises InvalidSpec also for an unknown field, which would otherwise be dropped silently."""
        return _strip_managed_fields(
            self.api.create(f"{kind_path(body['kind'], self.namespace)}?fieldValidation=Strict", body)
        )

    def path(self, raw: Raw) -> str:
        return object_path(raw["kind"], raw["metadata"].get("namespace", ""), raw["metadata"]["name"])

    def find(self, given: str) -> Raw:
        """Return the object KIND/NAME, or the only object with this NAME. Raises SourceGone, InvalidSpec."""
        kind, name = split_kind_name(given)
        found: list[Raw] = []
        for each in [kind] if kind else KIND_WORDS:
            with suppress(*(() if kind else unserved_errors(each))):
                found += filter(None, [self.get(each, name)])
        if len(found) > 1:
            raise InvalidSpec(f"several objects have the name {name!r}; write {' or '.join(map(title, found))}")
        if not found:
            self.require_installed()
            raise SourceGone(f"namespace {self.namespace} has no {given!r}; `cinderbank get` lists its objects")
        return found[0]

    def bank(self, name: str | None = None) -> Raw:
        """Return the BackupBank with this name; by default the only one, or `main`. A bank with spec.at counts only if
        there is no other, so that a point-in-time view changes no default. Likewise, the bank of a ClusterBackupBank
        counts only if the team has none, and if it does not receive the copies of another. Raises InvalidSpec."""
        banks = {raw["metadata"]["name"]: raw for raw in self.all(BACKUP_BANK)}
        specs = {each: BackupBank(raw).spec for each, raw in banks.items()}
        usual = default_banks({each: spec for each, spec in specs.items() if not spec.cluster_bank} or specs)
        name = name or (usual[0] if len(usual) == 1 else "main")
        if name not in banks and self._is_terminating():
            raise InvalidSpec(
                f"namespace {self.namespace} is Terminating, so its BackupBank is gone. Wait until"
                " the namespace is deleted, and create it again",
                reason="BankNotFound",
            )
        if name not in banks:
            hint = f"choose one with --bank: {', '.join(banks)}" if banks else "create it with `cinderbank init`"
            hint += "" if banks else ". A ClusterBackupBank creates one when a selected namespace gets its first PVC"
            raise InvalidSpec(f"namespace {self.namespace} has no BackupBank {name!r}; {hint}", reason="BankNotFound")
        return banks[name]

    def _is_terminating(self) -> bool:
        try:
            return AnyKind(self.api.get(namespace_path(self.namespace))).is_deleting
        except Forbidden:  # cinderbank's own roles do not allow it
            return False

    def cluster_bank(self, name: str) -> tuple[ClusterBackupBankSpec, Cluster]:
        """Return the spec of a ClusterBackupBank, and the namespace of its Secrets. Raises InvalidSpec, Forbidden."""
        parent = ClusterBackupBank(self.get(CLUSTER_BACKUP_BANK, name))
        if not (parent.status.secrets_namespace and parent.holds("Accepted")):
            raise InvalidSpec(
                f"ClusterBackupBank {name} does not exist, or is not accepted; see `cinderbank get cbank`",
                reason="BankNotFound",
            )
        return ClusterBackupBankSpec.read(parent.raw["spec"], "spec"), Cluster(
            self.api, parent.status.secrets_namespace
        )

    def require_writable(self, backup_specs: Iterable[Raw]) -> None:
        """Raise InvalidSpec (BankReadOnly, BankNotWritable) if one of these specs requests a new backup in a bank that
        cannot be written. A BackupBank that is missing, or that the user may not read, is left to the operator."""
        specs = (view_as(VolumeBackupSpec, each) for each in backup_specs)
        for name in sorted({each.bank_ref.name for each in specs if each.bank_ref.name and not each.backup_id}):
            with suppress(Forbidden):
                bank = BackupBank(self.get(BACKUP_BANK, name))
                if is_read_only(bank.spec) and bank.spec.cluster_bank:
                    message = f"bank/{name} belongs to the cluster and is read-only; ask an administrator"
                    raise InvalidSpec(message, reason="BankReadOnly")
                if is_read_only(bank.spec):
                    raise InvalidSpec(
                        f"bank/{name} is read-only, so it accepts no backups; choose another bank, or create one with"
                        f" `cinderbank init`. After a disaster recovery, run `cinderbank init --failover-from {name}"
                        f" --site NAME --bank {'NEW' if name == 'main' else 'main'}`",
                        reason="BankReadOnly",
                    )
                if (ready := bank.condition("Ready")).reason == "BankNotWritable":
                    raise InvalidSpec(f"bank/{name} accepts no backups: {ready.message}", reason=ready.reason)

    def credentials(self, bank: Raw) -> dict[str, str]:
        """Return the default cloudCredentialsRef: the one that `init` has noted on the bank, else the one that the
        objects of the namespace use, else that of the samples. Raises InvalidSpec if the objects use several.
        The credentials of a ClusterBackupBank are used for its own bank, and for no other."""
        if parent := BackupBank(bank).spec.cluster_bank:
            return {"clusterBank": parent}
        if annotation := BackupBank(bank).metadata.annotations.get(CLOUD_ANNOTATION):
            return parse_credentials(annotation)
        for kind in (VOLUME_BACKUP_POLICY, VOLUME_BACKUP, VOLUME_RESTORE):
            used = sorted(
                {it for it in map(credentials_of, self.all(kind)) if it and not it.startswith(CLUSTER_CREDENTIALS)}
            )
            if len(used) > 1:
                raise InvalidSpec(
                    f"namespace {self.namespace} uses several clouds; choose one with --credentials: {', '.join(used)}"
                )
            if used:
                return parse_credentials(used[0])
        return parse_credentials("openstack")

    def secret(self, name: str) -> dict[str, bytes] | None:
        found = self.api.get(secret_path(self.namespace, name))
        return found and {key: base64.b64decode(value) for key, value in (found.get("data") or {}).items()}

    def cloud(self, credentials: Mapping[str, str]) -> JobCloud:
        """Read the Secret of a cloudCredentialsRef. Raises InvalidSpec."""
        if name := credentials.get("clusterBank"):
            with administrators_only(name):
                spec, home = self.cluster_bank(name)
                return home.cloud(spec.cloud_credentials_ref.dump())
        where = f"Secret {self.namespace}/{credentials['secretName']}"
        data = self.secret(credentials["secretName"]) or {}
        if "clouds.yaml" not in data:
            raise InvalidSpec(f"{where} does not exist, or has no key clouds.yaml", reason="SecretNotFound")
        return JobCloud(credentials["cloudName"], data["clouds.yaml"], data.get("cacert"), where)

    def follow(self, objects: Sequence[Raw], *, max_gets: int | None = None) -> Iterator[list[Raw]]:
        """Yield the current state of these objects forever, once a second or less often if they are slow to read.
        Continue through an outage of the API server. Raises SourceGone if an object is deleted before it has ended."""
        current, pause = list(objects), POLL_SECONDS
        while True:
            yield current
            time.sleep(pause)
            with self.skipping_outage():
                began = time.monotonic()
                listed = self._list_if_many(
                    [raw for raw in current if not has_ended(raw)], max_gets or MAX_GETS_PER_POLL
                )
                current = [
                    raw if has_ended(raw) else listed.get(raw["metadata"]["uid"]) or self.again(raw) for raw in current
                ]
                pause = max(POLL_SECONDS, min(time.monotonic() - began, POLL_SECONDS * 10))

    def skipping_outage(self) -> AbstractContextManager[None]:
        """Let a poll fail in an outage of the API server, unless its requests have already waited for the end."""
        return nullcontext() if self.outages.are_waited_out else suppress(Unavailable)

    def _list_if_many(self, objects: Sequence[Raw], max_gets: int) -> dict[str, Raw]:
        """Return the current objects by UID, but only of kinds with so many objects that a list is cheaper."""
        uids, found = {raw["metadata"]["uid"] for raw in objects}, dict[str, Raw]()
        for kind, count in Counter(raw["kind"] for raw in objects).items():
            if count > max_gets:
                with suppress(Forbidden):  # the user may be allowed to get them, but not to list them
                    found |= {raw["metadata"]["uid"]: raw for raw in self.all(kind) if raw["metadata"]["uid"] in uids}
        return found

    def pause(self) -> None:
        time.sleep(POLL_SECONDS)

    def again(self, raw: Raw) -> Raw:
        """Read the object again. Raises SourceGone if it was deleted, or replaced by one with another UID."""
        found = self.get(raw["kind"], raw["metadata"]["name"])
        if found is None or found["metadata"]["uid"] != raw["metadata"]["uid"]:
            raise SourceGone(f"{title(raw)} was deleted")
        return found


def _strip_managed_fields(raw: Raw) -> Raw:
    """Remove managedFields, as kubectl does. They are half of an object."""
    raw["metadata"].pop("managedFields", None)
    return raw


_CREDENTIAL_FIELDS = ("secretName", "cloudName", "nodesCloudName")


def credentials_of(raw: Raw) -> str:
    """Return the cloudCredentialsRef of an object as text; empty if its kind has none."""
    own, of_template = VolumeBackup(raw).spec, VolumeBackupPolicy(raw).spec.template.spec
    return format_credentials(raw_json(own.cloud_credentials_ref) or raw_json(of_template.cloud_credentials_ref))


def describe_credentials(reference: CloudCredentialsRef) -> str:
    if reference.cluster_bank:
        return f"the cloud of ClusterBackupBank {reference.cluster_bank}"
    return f"{reference.cloud_name} in Secret {reference.secret_name}" if reference.secret_name else "not set"


def format_credentials(reference: Mapping[str, str]) -> str:
    """Convert a cloudCredentialsRef to SECRET[/CLOUD[/NODES]] or cluster:NAME. A slash within a name becomes %2F."""
    if name := reference.get("clusterBank"):
        return CLUSTER_CREDENTIALS + name
    names = (str(reference.get(each) or "").replace("%", "%25").replace("/", "%2F") for each in _CREDENTIAL_FIELDS)
    return "/".join(names).rstrip("/")


def parse_credentials(given: str) -> dict[str, str]:
    """Convert SECRET[/CLOUD[/NODES]] or cluster:NAME to a cloudCredentialsRef."""
    if given.startswith(CLUSTER_CREDENTIALS):
        return {"clusterBank": given.removeprefix(CLUSTER_CREDENTIALS) or DEFAULT_CLUSTER_BANK}
    defaults = {"secretName": "openstack", "cloudName": "openstack"}
    names = map(unquote, given.split("/", 2))
    return defaults | {field: name for field, name in zip(_CREDENTIAL_FIELDS, names, strict=False) if name}
