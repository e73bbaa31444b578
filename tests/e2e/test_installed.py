"""Installs the command as the README says: outside of the checkout, and with the newest libraries that it allows."""

import json
import os
import sys
from pathlib import Path

import pytest

from cinderbank.client.advice import advice_for
from cinderbank.config import installed_version
from tests.fixtures.bank_shell import BankShell
from tests.fixtures.cloud import Content
from tests.fixtures.docs import shell
from tests.fixtures.operator_process import ROOT
from tests.fixtures.readme import INSTALL, try_it
from tests.fixtures.site import RealSites, backup

pytestmark = pytest.mark.nightly

SOURCES = {
    "clone": f"git clone --quiet {ROOT} .; source=.",
    # uv builds the wheel from the source distribution, so that one is tested too.
    "wheel": f"{Path(sys.executable).parent}/uv build --quiet --out-dir dist {ROOT}; source=$(echo dist/*.whl)",
    "git": f"source=git+file://{ROOT}@$(git -C {ROOT} rev-parse HEAD)",
}


@pytest.fixture(scope="module", params=SOURCES)
def installed(request, tmp_path_factory) -> Path:
    """The folder of the programs."""
    folder = tmp_path_factory.mktemp(request.param)
    assert INSTALL.endswith("pip install .")
    install = INSTALL.removesuffix(".") + '"$source"'
    shell(f"unset PYTHONPATH; {SOURCES[request.param]}; {install}", folder, Path(sys.executable), PIP_NO_COMPILE="1")
    return folder / "dist/venv/bin"


def run(installed: Path, words: str, folder: Path, **variables: str) -> str:
    return shell(f"unset PYTHONPATH; {installed}/{words}", folder, XDG_STATE_HOME=str(folder), **variables)


def test_the_first_commands_of_the_readme_work(installed: Path, tmp_path: Path) -> None:
    """It needs no test environment."""
    assert run(installed, "cinderbank --version", tmp_path) == f"cinderbank {installed_version()}\n"
    try_it(installed, tmp_path)


def test_it_backs_up_and_restores(installed: Path, stage: RealSites, tmp_path: Path) -> None:
    a, b, name = stage.site("a"), stage.site("b"), f"installed-{os.urandom(3).hex()}"
    where = run(installed, "python -c 'import cinderbank; print(cinderbank.__file__)'", tmp_path)
    assert Path(where).is_relative_to(installed.parent)
    BankShell(tmp_path, stage.environment, name, "site-a")
    volume_id = a.make_volume(name, Content(size_gib=1, used_mib=12))
    try:
        run(installed, f"cinderbank backup {name} --bank bank.yaml --os-cloud a", tmp_path)
        run(installed, f"cinderbank restore {name} --bank bank.yaml --os-cloud b --yes", tmp_path)
        [restored] = b.cloud.connection.block_storage.volumes(name=name)
        assert b.volume_sha256(restored.id) == a.volume_sha256(volume_id)
    finally:
        a.cloud.delete_volume(volume_id)
        for each in list(b.cloud.connection.block_storage.volumes(name=name)):
            b.cloud.delete_volume(each.id)


def test_describe_has_its_advice(installed: Path, stage: RealSites, tmp_path: Path) -> None:
    """The package has it only through a symbolic link into docs/."""
    site = stage.site("a")
    site.install()
    team = site.namespace(f"installed-{os.urandom(3).hex()}")
    team.apply(team.body, backup("db", source={"volumeID": "11111111-2222-4333-8444-555555555555"}))
    try:
        ready = {"type": "Ready", "status": "False", "reason": "BankNotFound", "message": "no BackupBank main"}
        status = {"observedGeneration": 1, "conditions": [{**ready, "lastTransitionTime": "2026-01-01T00:00:00Z"}]}
        team.run("patch", "vbk", "db", "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))
        words = f"kubectl-cinderbank describe backup/db -n {team.name}"
        said = run(installed, words, tmp_path, KUBECONFIG=str(team.kubeconfig))
        assert advice_for("BankNotFound").meaning.replace("`", "") in " ".join(said.replace("`", "").split())
    finally:
        team.delete("namespace", team.name)
