"""Exchanges a password for an application credential, so that `cinderbank init` need not store the password.

The name and the secret of a credential are chosen here, and are recorded in the Secret before Keystone is asked to create
it. A command that was killed therefore finds it again. No credential is ever deleted. docs/adr/0075 has the reasons.
"""

import hashlib
import secrets
from contextlib import suppress
from dataclasses import dataclass, field, replace

import yaml

from cinderbank.cli import kube_context
from cinderbank.cli.init.stored_secrets import create_namespace, delete_if_empty, write_secret
from cinderbank.cli.output.formats import say
from cinderbank.client.clouds import open_connection
from cinderbank.client.cluster import Cluster
from cinderbank.errors import AuthRefused, Forbidden, Permanent, SourceGone
from cinderbank.jobs.job import JobCloud
from cinderbank.kube.objects import Raw
from cinderbank.openstack.application_credentials import (
    ApplicationCredential,
    Identity,
    create_credential,
    find_credential_id,
    identity_of,
)
from cinderbank.openstack.session import ENDPOINT_OVERRIDES, load_clouds, parse_cloud

NAME_PREFIX = "cinderbank-"
ALTERNATIVES = (
    "Give init an application credential instead, or add --store-password to store the password, which everybody with"
    " the role edit in this namespace can then read"
)
_CONNECTION_KEYS = ("interface", "endpoint_type", "verify", "insecure", *ENDPOINT_OVERRIDES)


@dataclass(frozen=True, slots=True)
class PasswordLogin:
    """A cloud whose password works, and whom it stands for."""

    cloud: JobCloud = field(repr=False)
    identity: Identity

    @property
    def intent_entry(self) -> str:
        """The entry of the Secret that records a credential of this user and project until clouds.yaml has it."""
        digest = hashlib.sha256(f"{self.identity.user_id} {self.identity.project_id}".encode())
        return f"pending-credential-{digest.hexdigest()[:16]}"

    def entry_with(self, credential: ApplicationCredential) -> Raw:
        """Return the entry of clouds.yaml for this cloud with that credential. Only known settings are taken over,
        because the password may be in several places."""
        cloud = parse_cloud(self.cloud.clouds_yaml, self.cloud.name)
        given = load_clouds(self.cloud.clouds_yaml)["clouds"][cloud.name]
        settings = {key: value for key, value in given.items() if key.replace("-", "_") in _CONNECTION_KEYS}
        if cloud.region_name:
            settings["region_name"] = cloud.region_name
        auth = {
            "auth_url": cloud.auth_url,
            "application_credential_id": credential.id,
            "application_credential_name": credential.name,
            "application_credential_secret": credential.secret,
        }
        return settings | {"auth_type": "v3applicationcredential", "auth": auth}

    def can_use(self, credential: ApplicationCredential) -> bool:
        """Return True if the credential works, for the same user and project. It is sent only to the user's Keystone,
        whatever URL the Secret has. Raises Unavailable."""
        content = yaml.safe_dump({"clouds": {self.cloud.name: self.entry_with(credential)}}).encode()
        with suppress(AuthRefused), open_connection(replace(self.cloud, clouds_yaml=content)) as connection:
            return identity_of(connection) == self.identity
        return False


def credential_of_init(entry: object) -> ApplicationCredential | None:
    """Return the credential in an entry of clouds.yaml if `init` has created it. Any other may expire or lack roles."""
    auth = entry.get("auth") if isinstance(entry, dict) else None
    if not isinstance(auth, dict):
        return None
    found = ApplicationCredential(
        *(str(auth.get(f"application_credential_{it}", "")) for it in ("id", "name", "secret"))
    )
    return found if found.id and found.secret and found.name.startswith(NAME_PREFIX) else None


def obtain_credential(cluster: Cluster, secret_name: str, login: PasswordLogin) -> ApplicationCredential:
    """Return the credential that an interrupted command has created, or a new one. The caller removes
    `login.intent_entry` when it stores the credential. Raises Forbidden if the cloud refuses, and Retryable."""
    recorded = (cluster.secret(secret_name) or {}).get(login.intent_entry, b"")
    return _resume(login, recorded) or _create(cluster, secret_name, login)


def _resume(login: PasswordLogin, recorded: bytes) -> ApplicationCredential | None:
    name, _, secret = recorded.decode(errors="replace").partition(" ")
    if not secret:
        return None
    credential_id = None
    # A cloud that refuses the list will refuse to create one too, and that error names the alternatives.
    with open_connection(login.cloud) as connection, suppress(Permanent):
        credential_id = find_credential_id(connection, name)
    if credential_id is None:  # the command ended before Keystone got its request
        return None
    credential = ApplicationCredential(credential_id, name, secret)
    return credential if login.can_use(credential) else None


def _create(cluster: Cluster, secret_name: str, login: PasswordLogin) -> ApplicationCredential:
    # Keystone requires a name that is unique for the user, who may have this namespace in several clusters.
    name = f"{NAME_PREFIX}{cluster.namespace}-{secrets.token_hex(6)}"
    secret = secrets.token_urlsafe(48)  # bcrypt ignores what exceeds 72 bytes
    description = f"For backups: Secret {cluster.namespace}/{secret_name}, context {kube_context.context_name()}"
    had_secret = cluster.secret(secret_name) is not None
    with open_connection(login.cloud) as connection:
        _record_intent(cluster, secret_name, {login.intent_entry: f"{name} {secret}".encode()})
        try:
            credential = create_credential(connection, name, secret, description)
        except Permanent as error:
            # Keystone has refused, so there is nothing to find again. After any other error, the record must stay.
            write_secret(cluster, secret_name, {login.intent_entry: b""})
            if not had_secret:
                delete_if_empty(cluster, secret_name)
            message = f"{error.message}; this cloud may forbid them, or limit their number. {ALTERNATIVES}"
            raise Forbidden(message) from error
    say(f"Created the application credential {name}.")
    return credential


def _record_intent(cluster: Cluster, secret_name: str, entries: dict[str, bytes]) -> None:
    try:
        write_secret(cluster, secret_name, entries)
    except SourceGone:
        create_namespace(cluster)
        write_secret(cluster, secret_name, entries)
