#!/usr/bin/env python3
"""Copies the version from pyproject.toml, its only source, into the files that cannot read it from there.

`make manifest` runs it, and then renders the manifests from the chart. With --check nothing is written, and it exits with 1
if a copy differs.
"""

import re
import sys
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
NUMBER = r"\d+\.\d+\.\d+(?:-[\w.]+)?"
COPIES = {
    "Dockerfile": ["ARG VERSION="],
    "README.md": ["$IMAGE:"],
    "deploy/chart/Chart.yaml": ["\nversion: ", "\nappVersion: "],
    "deploy/gitops/flux/flux.yaml": ["tag: v"],
    "docs/files.md": ["/cinderbank-files:"],
    "docs/getting-started.md": ["$IMAGE:", "newTag: "],
    "docs/gitops.md": ["?ref=v"],
    "docs/tutorial.md": ["$IMAGE:"],
}
"""The texts after which each file has the version."""


def main(check: bool) -> None:
    version = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]
    for name, prefixes in COPIES.items():
        before = text = (ROOT / name).read_text("utf-8")
        for prefix in prefixes:
            text, count = re.subn(f"(?<={re.escape(prefix)}){NUMBER}", version, text)
            if not count:
                sys.exit(f"{name} has no version after {prefix!r}: correct COPIES in deploy/version.py")
        if text != before:
            if check:
                sys.exit(f"{name} does not have version {version} of pyproject.toml: run `make manifest`")
            (ROOT / name).write_text(text, "utf-8")


if __name__ == "__main__":
    main(check="--check" in sys.argv[1:])
