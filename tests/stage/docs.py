"""Runs the commands of the documentation as they are written."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from cinderbank.api.volume_restore import VolumeRestoreSpec
from tests.stage.operator_process import ROOT
from tests.stage.site import Site


def blocks(page: str, language: str = "bash") -> list[str]:
    """Return the code blocks of a page, such as docs/security.md."""
    return _blocks_in((ROOT / page).read_text(), language)


def block_under(page: str, heading: str) -> str:
    """Return the only bash block between this subheading and the next one. Raises LookupError."""
    found: list[str] = []
    for section in re.split(r"^##+ ", (ROOT / page).read_text(), flags=re.MULTILINE):
        if section.startswith(f"{heading}\n"):
            found += _blocks_in(section, "bash")
    if len(found) != 1:
        raise LookupError(f"{page} has {len(found)} bash blocks under {heading!r}, but a test needs exactly one")
    return found[0]


def _blocks_in(text: str, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)


def chart_values() -> list[str]:
    """Return the argument of each `--set` in the manual that is for Helm, and not for the CLI."""
    restore_fields = "|".join(VolumeRestoreSpec.model_json_schema()["properties"])
    for_cli = re.compile(
        r"cinderbank (init|backup|restore|rollback|retry|schedule|standby) [^`\n]*|--set FIELD"
        rf"|--set ({restore_fields})[.=]"
    )
    pages = {*ROOT.glob("docs/*.md"), *ROOT.glob("docs/reference/*.md")} - {ROOT / "docs/reference/commands.md"}
    found: set[str] = set()
    for page in pages:
        text = for_cli.sub("", page.read_text().replace("\\\n", ""))
        found.update(re.findall(r"--set ('[^']+'|[^\s`]+)", text))
    return sorted(found)


def prepared(folder: Path, site: Site) -> Path:
    """Return the folder, with the files that the pages ask for: deploy/ and the credentials."""
    shutil.copytree(ROOT / "deploy", folder / "deploy")
    (folder / "clouds.yaml").write_text(site.cloud.clouds_yaml)
    # With a line break at the end, as an editor saves them.
    (folder / "access-key-id").write_text(site.stage.environment["S3_ACCESS_KEY"] + "\n")
    (folder / "secret-access-key").write_text(site.stage.environment["S3_SECRET_KEY"] + "\n")
    return folder


def cli_program(folder: Path) -> Path:
    """Write a `cinderbank` program that runs this source tree into the folder, and return it for `shell`."""
    program = folder / "cinderbank"
    program.write_text(f'#!/bin/sh\nPYTHONPATH={ROOT}/operator exec {sys.executable} -m cinderbank "$@"\n')
    program.chmod(0o755)
    return program


def with_openrc(folder: Path) -> None:
    """Replace the clouds.yaml of the folder by an openrc.sh, as Horizon offers it."""
    [entry] = yaml.safe_load((folder / "clouds.yaml").read_text())["clouds"].values()
    values = {name: value for name, value in (entry | entry["auth"]).items() if name != "auth"}
    lines = (f"export OS_{name.upper()}={shlex.quote(str(value))}\n" for name, value in values.items())
    (folder / "openrc.sh").write_text("".join(["#!/usr/bin/env bash\nunset OS_CLOUD\n", *lines]))
    (folder / "clouds.yaml").unlink()


def bank_variables(site: Site, prefix: str) -> dict[str, str]:
    """Return what docs/tutorial.md asks for about the bank."""
    known = site.stage.environment
    keys = {"AWS_ACCESS_KEY_ID": known["S3_ACCESS_KEY"], "AWS_SECRET_ACCESS_KEY": known["S3_SECRET_KEY"]}
    return {**keys, "S3_ENDPOINT": known["S3_ENDPOINT"], "S3_BUCKET": known["S3_BUCKET"], "S3_PREFIX": prefix}


def shell(commands: str, folder: Path, *programs: Path, code: int = 0, **variables: str) -> str:
    """Run them in the folder, with these programs on PATH. Returns their output; they must exit with `code`."""
    path = os.pathsep.join([*(str(each.parent) for each in programs), os.environ["PATH"]])
    done = subprocess.run(
        ["bash", "-euo", "pipefail", "-c", commands],
        cwd=folder, env={**os.environ, "PATH": path, **variables}, capture_output=True, text=True, timeout=1500,
    )  # fmt: skip
    assert done.returncode == code, f"{commands}\n{done.stdout}{done.stderr}"
    return done.stdout
