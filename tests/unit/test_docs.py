"""Builds the site of the documentation as `make docs` does, and checks what its generator does not."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
REMOTE = re.compile(r"""(?:\bsrc=|<link[^>]*href=|url\(|@import )["']?(?:https?:)?//[^\s"')]+""")
NOT_RENDERED = re.compile(r"<p>(?:(?!</p>).)*?\n((?:- |1\. |\| ?---|```)[^\n]*)", re.DOTALL)
"""A list, table or code block inside of a paragraph. Unlike GitHub, the site needs an empty line before it."""


def test_the_site_builds_without_warnings_and_loads_nothing_from_the_network(tmp_path: Path) -> None:
    shutil.copytree(ROOT / "docs", tmp_path / "docs")
    shutil.copy(ROOT / "mkdocs.yml", tmp_path)
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    built = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert built.returncode == 0, re.sub(r"\x1b\[[0-9;]*m", "", built.stdout + built.stderr)
    site = tmp_path / "dist/docs"
    files = [path for path in site.rglob("*") if path.suffix in (".html", ".css", ".svg")]
    assert site / "index.html" in files
    for fault in (REMOTE, NOT_RENDERED):
        assert [(path.name, found) for path in files for found in fault.findall(path.read_text())] == []
    links = {(path, to) for path in files for to in re.findall(r'(?:href|src)="([^/"#:][^"#:]*)["#]', path.read_text())}
    assert [(path.name, to) for path, to in links if not (path.parent / to).exists()] == []


def test_the_navigation_has_every_page() -> None:
    pages = {str(path.relative_to(ROOT / "docs")) for path in ROOT.glob("docs/**/*.md") if path.parent.name != "adr"}
    assert set(re.findall(r"\S+\.md", (ROOT / "mkdocs.yml").read_text())) == pages


def test_the_pages_that_messages_and_other_files_name_exist() -> None:
    files = [*ROOT.glob("*.md"), *ROOT.glob("operator/**/*.py"), *ROOT.glob("deploy/**/*.yaml")]
    named = {(path.name, page) for path in files for page in re.findall(r"\bdocs/[\w/-]+\.md", path.read_text())}
    assert named
    assert [(name, page) for name, page in named if not (ROOT / page).exists()] == []
