"""Creates the users, projects, endpoints, application credentials, volume types and quotas of a new site.

Each step skips what exists already, so an interrupted `up` can be repeated.
"""

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.environment.commands import run
from tests.environment.files import PRIVATE, write_atomically
from tests.environment.openstack.rest import RestClient
from tests.environment.openstack.services import service_environment

if TYPE_CHECKING:
    from tests.environment.openstack.site import OpenStackSite

CREDENTIALS = "credentials.json"
CREDENTIAL_NAME = "cinderbank"
# Different names at the two sites; the second project of site a sees nothing of the first.
PROJECTS: dict[str, tuple[str, ...]] = {"a": ("alpha", "gamma"), "b": ("beta",), "z": ("zeta",)}
# Cloud in clouds.yaml -> site and project.
CLOUDS = {"a": ("a", "alpha"), "a-gamma": ("a", "gamma"), "b": ("b", "beta"), "z": ("z", "zeta")}
ENCRYPTION = {"provider": "luks", "cipher": "aes-xts-plain64", "key_size": 256, "control_location": "front-end"}
SHARED_QUOTA = {"volumes": 100, "snapshots": 100}
"""Of each site's first project. Three contract tests at once, the nodes and the benchmarks work there, and need more
than Cinder's ten. All other projects have the defaults."""


def bootstrap(site: OpenStackSite) -> None:
    """Keystone's own first user, project, roles and endpoint; nothing new when run again."""
    from tests.environment.openstack.site import ADMIN_PASSWORD

    interfaces = ("public", "internal", "admin")
    urls = [word for i in interfaces for word in (f"--bootstrap-{i}-url", site.auth_url)]
    run(
        site.venv / "bin" / "keystone-manage",
        "--config-file", site.settings("keystone"),
        "bootstrap", "--bootstrap-password", ADMIN_PASSWORD,
        "--bootstrap-region-id", site.region, *urls,
        env=service_environment(site), cwd=site.folder,
    )  # fmt: skip


def identity(site: OpenStackSite) -> None:
    """Service users, catalogue, and the projects with a user and an application credential each."""
    _service_users(site)
    _catalog(site)
    credentials = {name: _project(site, name) for name in PROJECTS[site.letter]}
    write_atomically(site.folder / CREDENTIALS, json.dumps(credentials, indent=1), PRIVATE)


def volume_types(site: OpenStackSite) -> None:
    """A type named like the back end, and `luks` on RBD, whose volumes are encrypted, where wanted."""
    url = f"{site.volume_url}/types"
    there = {each["name"] for each in site.admin.call("GET", f"{url}?is_public=None")["volume_types"]}
    for name in site.volume_types:
        if name in there:
            continue
        backend = "rbd" if name == "luks" else site.backend
        body = {"name": name, "extra_specs": {"volume_backend_name": backend}}
        made = site.admin.call("POST", url, {"volume_type": body})["volume_type"]
        if name == "luks":
            encryption = {"encryption": ENCRYPTION}
            site.admin.call("POST", f"{url}/{made['id']}/encryption", encryption)


def quota(site: OpenStackSite) -> None:
    """Raises the quota of the site's first project, as an administrator would."""
    project_id = site.projects[PROJECTS[site.letter][0]]["project_id"]
    site.admin.call("PUT", f"{site.volume_url}/os-quota-sets/{project_id}", {"quota_set": SHARED_QUOTA})


def cloud_names(sites: list[OpenStackSite]) -> list[str]:
    letters = [site.letter for site in sites]
    return [name for name, (letter, _) in CLOUDS.items() if letter in letters] + [f"{each}-admin" for each in letters]


def write_clouds(sites: list[OpenStackSite], path: Path, own_project: str | None = None) -> None:
    """clouds.yaml, written as JSON: every YAML reader takes it, and we need no library.

    With `own_project` the clouds that are named like a site are projects of that name, made if they are not there, for
    who works beside others and must not see what is theirs.
    """
    by_letter = {site.letter: site for site in sites}
    clouds: dict[str, Any] = {}
    for name, (letter, project) in CLOUDS.items():
        if (site := by_letter.get(letter)) is None:
            continue
        if own_project is not None and name == letter:
            credential = _project(site, own_project)
        else:
            credential = site.projects[project]
        clouds[name] = {
            "auth_type": "v3applicationcredential",
            "auth": {
                "auth_url": site.auth_url,
                "application_credential_id": credential["application_credential_id"],
                "application_credential_secret": credential["application_credential_secret"],
            },
            **_common(site),
        }
    for site in sites:
        clouds[f"{site.letter}-admin"] = {
            "auth": {
                "auth_url": site.auth_url,
                "username": "admin",
                "password": "rig-admin",
                "project_name": "admin",
                "user_domain_name": "Default",
                "project_domain_name": "Default",
            },
            **_common(site),
        }
    write_atomically(path, json.dumps({"clouds": clouds}, indent=2) + "\n", PRIVATE)


def _common(site: OpenStackSite) -> dict[str, Any]:
    return {"region_name": site.region, "identity_api_version": "3", "interface": "public"}


def _service_users(site: OpenStackSite) -> None:
    from tests.environment.openstack.site import SERVICE_PASSWORD

    role_ids = {name: _ensure(site, "role", name)["id"] for name in ("service", "admin")}
    project = _ensure(site, "project", "service", domain_id="default")
    for name in ("glance", "cinder", "barbican", "nova"):
        user = _ensure(site, "user", name, domain_id="default", password=SERVICE_PASSWORD)
        for role_id in role_ids.values():
            _grant(site, project["id"], user["id"], role_id)


def _catalog(site: OpenStackSite) -> None:
    add_to_catalog(site, "glance", "image", site.image_url)
    add_to_catalog(site, "cinder", *site.volume_service)
    # Nobody listens there until `up --only barbican`.
    add_to_catalog(site, "barbican", "key-manager", site.key_manager_url)
    # The Cinder CSI driver does not start without one. Nobody listens there until `up --only nova`.
    add_to_catalog(site, "nova", "compute", site.compute_url)


def add_to_catalog(site: OpenStackSite, name: str, kind: str, url: str) -> None:
    service = _ensure(site, "service", name, type=kind)
    endpoints = site.admin.identity("GET", f"/endpoints?service_id={service['id']}")["endpoints"]
    there = {each["interface"] for each in endpoints}
    for interface in ("public", "internal", "admin"):
        if interface not in there:
            endpoint = {"service_id": service["id"], "interface": interface, "region_id": site.region, "url": url}
            site.admin.identity("POST", "/endpoints", {"endpoint": endpoint})


def _project(site: OpenStackSite, name: str) -> dict[str, str]:
    password = f"rig-{name}"
    project = _ensure(site, "project", name, domain_id="default")
    user = _ensure(site, "user", name, domain_id="default", password=password)
    _grant(site, project["id"], user["id"], _ensure(site, "role", "member")["id"])
    credential = _application_credential(site, user["id"], name, password)
    return {
        "project_id": project["id"],
        "username": name,
        "password": password,
        "application_credential_id": credential["id"],
        "application_credential_secret": credential["secret"],
    }


def _application_credential(site: OpenStackSite, user_id: str, name: str, password: str) -> dict[str, str]:
    """A new one: its secret is told only once, so one of an interrupted `up` is of no use."""
    path = f"/users/{user_id}/application_credentials"
    cloud = RestClient(site.auth_url, name, password, name)
    for old in cloud.identity("GET", path)["application_credentials"]:
        if old["name"] == CREDENTIAL_NAME:
            cloud.identity("DELETE", f"{path}/{old['id']}")
    body = {"application_credential": {"name": CREDENTIAL_NAME, "unrestricted": False}}
    made: dict[str, str] = cloud.identity("POST", path, body)["application_credential"]
    return made


def _ensure(site: OpenStackSite, kind: str, name: str, **values: Any) -> dict[str, Any]:
    """The thing of this kind and name, made if it is not there."""
    found: list[dict[str, Any]] = site.admin.identity("GET", f"/{kind}s?name={name}")[f"{kind}s"]
    if found:
        return found[0]
    made: dict[str, Any] = site.admin.identity("POST", f"/{kind}s", {kind: {"name": name, **values}})[kind]
    return made


def _grant(site: OpenStackSite, project_id: str, user_id: str, role_id: str) -> None:
    site.admin.identity("PUT", f"/projects/{project_id}/users/{user_id}/roles/{role_id}")
