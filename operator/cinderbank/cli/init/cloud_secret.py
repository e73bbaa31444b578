"""Tests the cloud credentials of `cinderbank init`, and decides what its Secret with clouds.yaml gets."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field

import yaml

from cinderbank.cli.init.application_credential import (
    ALTERNATIVES,
    PasswordLogin,
    credential_of_init,
    obtain_credential,
)
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.init.stored_secrets import SecretData, tolerate_unreachable
from cinderbank.cli.output.formats import say
from cinderbank.client.clouds import open_connection, read_cloud
from cinderbank.client.cluster import Cluster
from cinderbank.client.diagnostics.findings import is_unreachable
from cinderbank.controllers.context.clouds import CACERT, CLOUDS_YAML
from cinderbank.errors import CinderbankError, InvalidSpec
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw
from cinderbank.openstack.application_credentials import identity_of
from cinderbank.openstack.session import CloudEntry, describe_connection, load_clouds, parse_cloud
from cinderbank.text.mappings import deep_merge
from cinderbank.text.text_files import decode_pem


@dataclass
class CloudSecret:
    """The planned content of the Secret. The clouds that the command does not set are kept."""

    name: str
    clouds: Raw = field(repr=False)
    """The entries of clouds.yaml, by name."""
    authorities: bytes = b""
    """The CA certificates, if they change."""
    is_changed: bool = False
    passwords: dict[str, PasswordLogin] = field(default_factory=dict)
    """The clouds that still need an application credential."""

    def complete(self, cluster: Cluster) -> SecretData:
        """Create the missing application credentials, and return the entries to write. See `obtain_credential`."""
        entries = {CACERT: self.authorities} if self.authorities else {}
        clouds = dict(self.clouds)
        for key, login in self.passwords.items():
            clouds[key] = login.entry_with(obtain_credential(cluster, self.name, login))
            entries[login.intent_entry] = b""
        if self.is_changed:
            entries[CLOUDS_YAML] = yaml.safe_dump({"clouds": clouds}).encode()
        return {self.name: entries}


def plan_cloud_secret(
    cluster: Cluster, arguments: InitOptions, credentials: Mapping[str, str], *, is_new: bool
) -> CloudSecret:
    """Test each new cloud, and return the plan. Changes nothing. Raises InvalidSpec and the errors of a login."""
    name = credentials["secretName"]
    stored = cluster.secret(name) or {}
    plan = CloudSecret(name, {})
    with suppress(InvalidSpec):  # an invalid file is replaced
        plan.clouds = deep_merge(load_clouds(stored.get(CLOUDS_YAML, b"")), {"clouds": {}})["clouds"]
    wanted = _read_wanted_clouds(arguments, credentials, plan.clouds)
    keeps_other_clouds = bool(plan.clouds.keys() - wanted.keys())
    authorities = decode_pem(stored.get(CACERT, b""), f"Secret {name}, {CACERT}") if keeps_other_clouds else b""
    for key, cloud in wanted.items():
        before = plan.clouds.get(key)
        entry = _entry_of(cloud)
        is_same = before is not None and _is_same_cloud(before, entry)
        if _has_password(entry) and not _may_store_password(arguments):
            login = _log_in(cloud)
            reusable = credential_of_init(before)
            if reusable and login.can_use(reusable):
                say(f"Secret {name} keeps the application credential {reusable.name}.")
                plan.clouds[key], is_same = login.entry_with(reusable), True
            else:
                say(f"Secret {name} gets a new application credential for this project, instead of your password.")
                plan.passwords[key] = login
        else:
            with tolerate_unreachable(), open_connection(cloud) as connection:
                say(f"Cloud: {describe_connection(connection)}, from {cloud.secret}.")
            plan.clouds[key] = entry
        if before is not None and not is_same:
            _check_replacement(arguments, credentials, before, is_new=is_new)
        plan.is_changed = True
        if cloud.authorities and cloud.authorities not in authorities:
            authorities = plan.authorities = b"\n".join(filter(None, (authorities, cloud.authorities)))
    return plan


def _read_wanted_clouds(arguments: InitOptions, credentials: Mapping[str, str], stored: Raw) -> dict[str, JobCloud]:
    """Return the user's clouds that are to be stored, by their name in the Secret."""
    name, cloud_name = credentials["secretName"], credentials["cloudName"]
    wanted = {}
    if cloud_name not in stored or arguments.clouds_file or arguments.os_cloud:
        wanted[cloud_name] = read_cloud(arguments.clouds_file, arguments.os_cloud, lambda text: say(f"Warning: {text}"))
    elif _has_password(stored[cloud_name]) and not _may_store_password(arguments):
        say(
            f"Secret {name} already has the cloud {cloud_name}, with a password that the role edit can read."
            " --clouds-file or --os-cloud replaces it with an application credential."
        )
    else:
        say(f"Secret {name} already has the cloud {cloud_name}; --clouds-file or --os-cloud replaces it.")
    if arguments.nodes_cloud:
        wanted[credentials["nodesCloudName"]] = read_cloud(arguments.clouds_file, arguments.nodes_cloud)
    elif (nodes := credentials.get("nodesCloudName")) and nodes not in stored | wanted:
        raise InvalidSpec(f"Secret {name} has no cloud {nodes!r} for the nodes; add --nodes-cloud")
    return wanted


def _may_store_password(arguments: InitOptions) -> bool:
    """No team can read the Secrets of a ClusterBackupBank, which are in the operator's namespace."""
    return bool(arguments.cluster or arguments.store_password)


def _entry_of(cloud: JobCloud) -> Raw:
    """Return the cloud's entry of clouds.yaml. If it logs in otherwise, a password is left over from an openrc or a
    secure.yaml, and is dropped."""
    entry: Raw = load_clouds(cloud.clouds_yaml)["clouds"][cloud.name]
    if "password" in parse_cloud(cloud.clouds_yaml, cloud.name).auth_type:
        return entry
    return deep_merge(entry, {"password": None, "auth": {"password": None}})


def _has_password(entry: Raw) -> bool:
    with suppress(InvalidSpec):
        return "password" in _parse_entry(entry).auth
    return False


def _log_in(cloud: JobCloud) -> PasswordLogin:
    """Test a password that must not be stored. Unlike other credentials, it is of no use if only the cluster reaches
    the cloud."""
    try:
        with open_connection(cloud) as connection:
            say(f"Cloud: {describe_connection(connection)}, from {cloud.secret}.")
            return PasswordLogin(cloud, identity_of(connection))
    except CinderbankError as error:
        advice = (
            f" No application credential can be created from here. {ALTERNATIVES}." if is_unreachable(error) else ""
        )
        error.message = f"{error.message.rstrip('.')}.{advice} Nothing was changed"
        raise


def _check_replacement(arguments: InitOptions, credentials: Mapping[str, str], before: Raw, *, is_new: bool) -> None:
    """Raise InvalidSpec if a new bank would replace credentials that other banks may use, unless the user names them."""
    name = credentials["secretName"]
    if is_new and not arguments.credentials:
        raise InvalidSpec(
            f"Secret {name} has other credentials, which may be in use. Add `--credentials"
            f" {name}/{credentials['cloudName']}` to replace them, or name another Secret there"
        )
    if replaced := credential_of_init(before):
        say(
            f"The application credential {replaced.name} is replaced. If it still exists, its user can delete it once"
            " the running backups and restores have ended."
        )


def _is_same_cloud(first: Raw, second: Raw) -> bool:
    """Return True if two entries of clouds.yaml are equal in all the settings that the operator reads."""
    with suppress(InvalidSpec):
        return _parse_entry(first) == _parse_entry(second)
    return False


def _parse_entry(entry: Raw) -> CloudEntry:
    return parse_cloud(yaml.safe_dump({"clouds": {"it": entry}}).encode(), "it")
