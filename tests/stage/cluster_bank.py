"""A site with a real node whose operator serves a ClusterBackupBank, with its administrator and its teams."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from tests.rig.helm import helm
from tests.rig.up import up
from tests.stage import image
from tests.stage.docs import blocks, cli_program, prepared, shell
from tests.stage.namespace import Namespace, Object, Refused
from tests.stage.shop import delete_with_volumes
from tests.stage.site import OPERATOR_NAMESPACE, Site

INSTALL, CREATE, CHECK = blocks("docs/cluster-bank.md")
DEPLOYMENT = "deployment/cinderbank-operator"
SELECTOR_KEY = "kubernetes.io/metadata.name"


class User:
    """Runs the commands of the manual with the kubeconfig of `home`."""

    def __init__(self, home: Namespace, folder: Path, **variables: str) -> None:
        self.home, self.folder = home, folder
        self.variables = {"KUBECONFIG": str(home.kubeconfig), "OS_CLIENT_CONFIG_FILE": "", **variables}

    def runs(self, commands: str, *, code: int = 0, **variables: str) -> str:
        began_at, programs = time.monotonic(), (cli_program(self.folder), self.home.kubectl)
        output = shell(f"exec 2>&1\n{commands}", self.folder, *programs, code=code, **(self.variables | variables))
        print(f"$ {commands}\n{output}({time.monotonic() - began_at:.0f} s)")
        return output


def team_member(site: Site, namespace: str, folder: Path) -> User:
    """Return a user who has only the role `edit` in this namespace, and no file with credentials."""
    home = site.namespace(namespace)
    home.run("create", "serviceaccount", "member")
    home.run("create", "rolebinding", "member", "--clusterrole=edit", f"--serviceaccount={namespace}:member")
    kubeconfig = site.cluster.kubeconfig_for_service_account(namespace, "member")
    folder.mkdir()
    return User(Namespace(home.kubectl, kubeconfig, namespace), folder)


def limited_to(init: str, namespaces: list[str]) -> str:
    """Add a selector to an `init` command, because other tests leave PVCs in the cluster."""
    conditions = json.dumps([{"key": SELECTOR_KEY, "operator": "In", "values": namespaces}])
    return f"{init.rstrip()} --set 'namespaceSelector.matchExpressions={conditions}'"


def _render_chart(site: Site, folder: Path, values: Object) -> str:
    """Return what the manual's `helm install` creates. Helm takes over no objects that other tests have applied."""
    repository, tag = image.push(site.stage.rig).rsplit(":", 1)
    (folder / "values.json").write_text(json.dumps({"image": {"tag": tag}, **values}))
    command = f"{INSTALL.replace('helm install', 'helm template').rstrip()} --values values.json --no-hooks"
    return shell(command, folder, helm(), IMAGE=repository, KEYSTONE_URL=site.stage.rig.site(site.letter).auth_url)


@contextmanager
def administrator(site: Site, folder: Path, namespaces: list[str], values: Object, **variables: str) -> Iterator[User]:
    """Run the operator as the chart's Pod. Deletes the namespaces, the Secrets and the added permissions at the end."""
    system = site.namespace(OPERATOR_NAMESPACE)
    manifest = _render_chart(site, prepared(folder, site), values)
    site.install()
    system.run("delete", DEPLOYMENT)  # with the settings that other tests have added
    existing = system.run("get", "-f", "-", "-o", "name", "--ignore-not-found", stdin=manifest).split()
    applied = system.run("apply", "--server-side", "--force-conflicts", "-f", "-", "-o", "name", stdin=manifest).split()
    existing += system.run("get", "secrets", "-o", "name").split()

    def uninstall() -> None:
        system.run("scale", DEPLOYMENT, "--replicas=0")
        system.run("wait", "pod", "--selector=app.kubernetes.io/component=operator", "--for=delete", "--timeout=200s")
        if added := {*applied, *system.run("get", "secrets", "-o", "name").split()}.difference(existing):
            system.run("delete", "--ignore-not-found", *added)

    with ExitStack() as at_end:
        at_end.callback(uninstall)
        at_end.callback(system.run, "delete", "clusterbackupbank", "cluster", "--ignore-not-found")
        for home in map(site.namespace, namespaces):
            at_end.callback(delete_with_volumes, home)
        at_end.callback(system.run, "delete", "namespace", *namespaces, "--wait=false", "--ignore-not-found")
        try:
            system.run("rollout", "status", DEPLOYMENT, "--timeout=200s")
            yield User(system, folder, **variables)
        except BaseException as error:
            with suppress(Refused):  # the operator may not have started
                print(error, system.run("get", "cbank,bank,vbp,vbk,vrs,pvc,pod", "--all-namespaces", "-o", "wide"))
                print(system.run("logs", DEPLOYMENT, "--tail=10"))
            raise


@contextmanager
def site_down(site: Site, optional_part: str = "devices") -> Iterator[None]:
    """Kill the site's cloud, its cluster and its node with all Pods, but not the shared registry. Restarts them at the end."""
    supervisor = site.stage.rig.supervisor
    for name in supervisor.recorded():
        if name.startswith((f"site-{site.letter}.", f"{site.cluster.name}.")) and not name.endswith(".registry"):
            supervisor.kill(name)
    try:
        yield
    finally:
        up()
        up(only=(optional_part,))
