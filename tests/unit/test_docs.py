"""Builds the site of the documentation as `make docs` does, and checks what its generator does not."""

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest
import yaml

from tests import nightly, suites

ROOT = Path(__file__).resolve().parents[2]
REMOTE = re.compile(r"""(?:\bsrc=|<link[^>]*href=|url\(|@import )["']?(?:https?:)?//[^\s"')]+""")
NOT_RENDERED = re.compile(r"<p>(?:(?!</p>).)*?\n((?:- |1\. |\| ?---|```)[^\n]*)", re.DOTALL)
"""A list, table or code block inside of a paragraph. Unlike GitHub, the site needs an empty line before it."""

DOCS = ROOT / "docs"
CONFIG = yaml.safe_load((ROOT / "mkdocs.yml").read_text())
PAGES = {str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md")}
DECISIONS = {page for page in PAGES if page.startswith("adr/0")}
MANUAL = PAGES - DECISIONS - {"internals.md", "concurrency.md", "security-checks.md", "testing.md"}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    tmp_path = tmp_path_factory.mktemp("site")
    shutil.copytree(ROOT / "docs", tmp_path / "docs")
    shutil.copy(ROOT / "mkdocs.yml", tmp_path)
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    built = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert built.returncode == 0, re.sub(r"\x1b\[[0-9;]*m", "", built.stdout + built.stderr)
    return tmp_path / "dist/docs"


def test_the_site_builds_without_warnings_and_loads_nothing_from_the_network(site: Path) -> None:
    files = [path for path in site.rglob("*") if path.suffix in (".html", ".css", ".svg")]
    assert site / "index.html" in files
    for fault in (REMOTE, NOT_RENDERED):
        assert [(path.name, found) for path in files for found in fault.findall(path.read_text())] == []
    links = {(path, to) for path in files for to in re.findall(r'(?:href|src)="([^/"#:][^"#:]*)["#]', path.read_text())}
    assert [(path.name, to) for path, to in links if not (path.parent / to).exists()] == []


def test_the_navigation_has_every_page_of_the_manual() -> None:
    assert set(re.findall(r"[\w/-]+\.md", str(CONFIG["nav"]))) == MANUAL


def test_the_site_and_its_search_have_only_the_manual(site: Path) -> None:
    expected = {page.replace(".md", ".html") for page in MANUAL}
    built = {str(path.relative_to(site)) for path in site.rglob("*.html") if "<article" in path.read_text()}
    assert built - {"404.html"} == expected
    entries = json.loads((site / "search.json").read_text())["items"]
    assert {each["location"].partition("#")[0] for each in entries} == expected


def test_the_manual_links_to_no_page_that_the_site_leaves_out() -> None:
    left_out = {DOCS / page for page in PAGES - MANUAL}
    found = []
    for page in sorted(MANUAL):
        found += [f"{page}: {file.name}" for file, _ in links_of(DOCS / page) if file in left_out]
    assert found == []


def test_no_link_is_broken_in_the_repository() -> None:
    broken = []
    for page in (*ROOT.glob("*.md"), *ROOT.glob("tests/*.md"), *DOCS.rglob("*.md")):
        for file, anchor in links_of(page):
            if not file.exists() or (anchor and anchor not in anchors(file)):
                broken.append(f"{page.relative_to(ROOT)}: {file.name}#{anchor}")
    assert broken == []


def prose(page: Path) -> str:
    return re.sub(r"^```.*?^```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def links_of(page: Path) -> Iterator[tuple[Path, str]]:
    """Yield the file and the anchor of each link within the repository."""
    for path, anchor in re.findall(r"\]\(([\w./-]*)(?:#([\w-]+))?\)", prose(page)):
        yield (page.parent / (path or page.name)).resolve(), anchor


@cache
def anchors(page: Path) -> set[str]:
    text = prose(page)
    headings = re.findall(r"^#+ (.*)", text, re.MULTILINE)
    slugs = {re.sub(r"[^\w -]", "", each.lower()).replace(" ", "-") for each in headings}
    return slugs | set(re.findall(r'<a id="([\w-]+)">', text))


def test_the_pages_and_sections_that_messages_and_other_files_name_exist() -> None:
    files = [*ROOT.glob("*.md"), *DOCS.rglob("*.md"), *ROOT.glob("operator/**/*.py"), *ROOT.glob("deploy/**/*.yaml")]
    link = re.compile(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?")
    named = {(path.name, page, anchor) for path in files for page, anchor in link.findall(path.read_text())}
    assert named
    assert [(name, page) for name, page, _ in named if not (ROOT / page).exists()] == []
    assert [(name, page, anchor) for name, page, anchor in named if anchor and anchor not in anchors(ROOT / page)] == []


def test_the_source_files_that_the_manual_names_exist() -> None:
    pages = [*ROOT.glob("docs/*.md"), *ROOT.glob("docs/reference/*.md"), DOCS / "adr/bank-format.md"]
    named = {(page.name, path) for page in pages for path in re.findall(r"`(\w+/[\w/]+\.py)`", page.read_text())}
    assert named
    tops = (ROOT, ROOT / "operator/cinderbank")
    assert [(page, path) for page, path in named if not any((top / path).exists() for top in tops)] == []


def test_the_page_on_security_names_every_resource_that_a_role_opens() -> None:
    section = (ROOT / "docs/reference/rbac.md").read_text().split("## Operator permissions")[1]
    section = section.split("\n## ")[0].lower()
    objects = [
        each for path in ROOT.glob("deploy/*.yaml") for each in yaml.load_all(path.read_text(), yaml.CSafeLoader)
    ]
    resources = {name for each in objects for rule in (each or {}).get("rules", ()) for name in rule["resources"]}
    assert "pods/exec" in resources
    assert {name for name in resources if name.removesuffix("/status") not in section} == set()


def test_the_page_on_testing_has_a_row_for_each_suite_and_each_nightly_part() -> None:
    first_cells = re.findall(r"^\| (`.*?`) \|", (ROOT / "docs/testing.md").read_text(), re.MULTILINE)
    named = set(re.findall(r"`([\w-]+)`", " ".join(first_cells)))
    assert {*suites.SUITES, *nightly.PARTS} - named == {"style", "types", "layers", "rig"}


def test_the_recovery_pages_have_the_steps_that_follow_a_restore() -> None:
    needed = {
        "disaster-recovery": ("--failover-from", "(failback.md)"),
        "failback": ("full backup",),
        "files": ("`apt-get install guestfish libguestfs-tools", "force_tcg"),
        "stolen-keys": ("\nlock: {mode:",),
    }
    for page, texts in needed.items():
        assert [each for each in texts if each not in (ROOT / f"docs/{page}.md").read_text()] == [], page
