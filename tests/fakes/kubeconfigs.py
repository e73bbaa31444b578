"""Kubeconfig files, and what kubectl makes of several of them."""

import json
from pathlib import Path

from kubernetes.client import Configuration

from cinderbank.kube.kubeconfig import KubeLogin
from cinderbank.kube.session import KubeSession

MERGES = {
    # KUBECONFIG: the context, the file that gives the server, and whether the files disagree
    "staging:production": ("staging", "staging", True),
    "production:staging:production": ("production", "production", True),
    ":missing::empty:staging:./staging:": ("staging", "staging", False),
    "blank:staging:production": ("staging", "staging", True),
    "pointer:staging:production": ("production", "production", True),
    "pointer:production": ("production", "production", False),
    "~/production:staging": ("staging", "staging", True),
    "namesake:staging": ("staging", "namesake", True),
    "staging:namesake": ("staging", "staging", True),
}


def write_kubeconfigs(folder: Path, url: str) -> None:
    """The path of each server and each token is the name of its file. So is the namespace, which `namesake` lacks."""
    files = {
        "blank": {"current-context": "", "clusters": None, "contexts": None, "users": None},
        "pointer": {"current-context": "production"},
    }
    for file, name in (("staging", "staging"), ("production", "production"), ("namesake", "staging")):
        context = {"cluster": name, "user": name} | ({"namespace": name} if name == file else {})
        files[file] = {
            "current-context": name,
            "contexts": [{"name": name, "context": context}],
            "clusters": [{"name": name, "cluster": {"server": f"{url}/{file}"}}],
            "users": [{"name": name, "user": {"token": file}}],
        }
    for file, content in files.items():
        (folder / file).write_text(json.dumps(content))
    (folder / "empty").touch()


def session_with(url):
    """Without credentials."""
    return KubeSession(lambda: KubeLogin(Configuration(host=url)))
