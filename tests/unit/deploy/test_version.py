"""The version has one source, pyproject.toml. Everything that shows it follows that."""

import re
import runpy
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import yaml

from cinderbank.cli import main
from tests.fixtures.releases import RELEASES

ROOT = Path(__file__).resolve().parents[3]
VERSION = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
COPIES = runpy.run_path(ROOT / "deploy/version.py")["COPIES"]
CHANGELOG = (ROOT / "CHANGELOG.md").read_text()


def stamp(root, *options):
    return subprocess.run([sys.executable, root / "deploy/version.py", *options], capture_output=True, text=True)


def write_project(root, name, version):
    (root / "pyproject.toml").write_text(f'[project]\nname = "{name}"\nversion = "{version}"\n')


@pytest.mark.parametrize("word", ["version", "--version"])
def test_the_cli_prints_it(word, capsys):
    assert main([word]) == 0
    assert capsys.readouterr().out == f"cinderbank {VERSION}\n"


def test_every_copy_is_current():
    assert stamp(ROOT, "--check").stderr == ""
    [locked] = [it for it in tomllib.loads((ROOT / "uv.lock").read_text())["package"] if it["name"] == "cinderbank"]
    assert locked["version"] == VERSION
    texts = [path.read_text() for path in ROOT.glob("deploy/**/*.yaml")]
    assert {tag for text in texts for tag in re.findall(r"image: \S*cinderbank:(\S+)", text)} == {VERSION}
    assert {tag for text in texts for tag in re.findall(r"(?:tag: |ref=|targetRevision: )v(\d\S+)", text)} == {VERSION}


def test_a_new_version_reaches_every_copy(tmp_path):
    for name in (*COPIES, "deploy/version.py"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    write_project(tmp_path, "cinderbank", "9.8.7")
    assert "run `make manifest`" in stamp(tmp_path, "--check").stderr
    assert stamp(tmp_path).returncode == stamp(tmp_path, "--check").returncode == 0
    chart = yaml.safe_load((tmp_path / "deploy/chart/Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == "9.8.7"
    assert VERSION not in (tmp_path / "Dockerfile").read_text()


def test_the_changelog_has_a_section_for_each_version_and_the_commit_of_each_release():
    newest, *earlier = re.findall(r"^## \[(.*?)\]", CHANGELOG, re.MULTILINE)
    assert newest == VERSION
    assert re.findall(r"^\| ([\d.]+) \| `(\w+)` \|", CHANGELOG, re.MULTILINE) == [
        *zip(earlier, reversed(RELEASES), strict=True)
    ]


def test_docs_and_messages_name_versions_and_not_commits():
    patterns = ("*.md", "docs/**/*.md", "operator/**/*.py", "crds/*.yaml", "deploy/**/*.yaml")
    files = [path for pattern in patterns for path in ROOT.glob(pattern) if path.name != "CHANGELOG.md"]
    commit = re.compile("|".join([*(each[:7] for each in RELEASES), r"first\s+release"]))
    assert [path.name for path in files if commit.search(path.read_text())] == []
