"""Finds and creates the application credentials of the user who is logged in."""

from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from openstack.proxy import Proxy

from cinderbank.errors import CinderbankError, InvalidSpec, Unsupported
from cinderbank.openstack.http import Call, JsonBody, parse_created, read, write
from cinderbank.openstack.session import Connection

_ADMINISTRATIVE_ROLES = ("admin", "manager")


@dataclass(frozen=True, slots=True)
class ApplicationCredential:
    id: str
    name: str
    secret: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Identity:
    """Whom a token stands for."""

    user_id: str
    project_id: str


def identity_of(connection: Connection) -> Identity:
    """Sends no request while the token is valid."""
    access = _access_of(connection)
    return Identity(access.user_id, access.project_id)


def find_credential_id(connection: Connection, name: str) -> str | None:
    """Return the ID of the user's credential with this name. Raises Forbidden, Unsupported, Unavailable."""
    call = Call("list", "application credentials", not_found=Unsupported)
    body = JsonBody(read(_keystone(connection), _credentials_path(connection), call, params={"name": name}), call)
    named = [each for each in body.objects("application_credentials") if each.text("name") == name]
    return named[0].needed_text("id") if named else None


def create_credential(connection: Connection, name: str, secret: str, description: str) -> ApplicationCredential:
    """Create a credential for the project of the token. It does not expire, and cannot create further credentials.
    Raises Forbidden (policy, limit, or a delegated token), InvalidSpec (roles that Keystone cannot delegate),
    Unsupported, Conflict (the name is taken), Unavailable, OutcomeUnknown."""
    call = Call("create", "an application credential", makes=True, bad_request=InvalidSpec, not_found=Unsupported)
    roles = [{"id": role_id} for role_id in _roles_to_delegate(connection)]
    fields = {"name": name, "secret": secret, "description": description, "roles": roles, "unrestricted": False}
    body = {"application_credential": fields}
    try:
        response = write(_keystone(connection), "POST", _credentials_path(connection), call, body, expected=(201,))
    except CinderbankError as error:
        # Keystone's text says why it refuses, but it quotes a request that does not match its schema.
        error.message = error.message.replace(secret, "***")
        error.args = (error.message,)
        raise

    def parse(content: object) -> ApplicationCredential:
        created = JsonBody(content, call).inner("application_credential")
        return ApplicationCredential(created.needed_text("id"), name, created.needed_text("secret"))

    return parse_created(response, call, parse)


def _roles_to_delegate(connection: Connection) -> list[str]:
    """Return the IDs of the token's roles, without the administrative ones of a member: `admin` in one project is valid
    for the whole cloud. Other roles stay, because a cloud may require its own, as Barbican does with `creator`."""
    access = _access_of(connection)
    names = {role_id: name.lower().strip("_") for role_id, name in zip(access.role_ids, access.role_names, strict=True)}
    if "member" not in names.values():
        return list(names)
    return [role_id for role_id, name in names.items() if name not in _ADMINISTRATIVE_ROLES]


def _access_of(connection: Connection) -> Any:
    auth: Any = connection.session.auth
    return auth.get_access(connection.session)


def _keystone(connection: Connection) -> Proxy:
    """Return a proxy for the URL of the login. The catalog may name a Keystone that only the cloud itself reaches."""
    auth: Any = connection.session.auth
    url = auth.auth_url.rstrip("/").removesuffix("/v3")
    return Proxy(session=connection.session, service_type="identity", endpoint_override=f"{url}/v3")


def _credentials_path(connection: Connection) -> str:
    return f"/users/{quote(identity_of(connection).user_id, safe='')}/application_credentials"
