"""Builds the site of the documentation as `make docs` does, and checks what its generator does not."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from tests import nightly, suites
from tests.bench import names, report
from tests.bench.measurement import summary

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
    pages = {str(path.relative_to(ROOT / "docs")) for path in ROOT.glob("docs/**/*.md")}
    assert set(re.findall(r"\S+\.md", (ROOT / "mkdocs.yml").read_text())) == pages


def anchors(page: Path) -> set[str]:
    text = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)
    headings = re.findall(r"^#+ (.*)", text, re.MULTILINE)
    slugs = {re.sub(r"[^\w -]", "", each.lower()).replace(" ", "-") for each in headings}
    return slugs | set(re.findall(r'<a id="([\w-]+)">', text))


def test_the_pages_and_sections_that_messages_and_other_files_name_exist() -> None:
    files = [*ROOT.glob("*.md"), *ROOT.glob("operator/**/*.py"), *ROOT.glob("deploy/**/*.yaml")]
    link = re.compile(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?")
    named = {(path.name, page, anchor) for path in files for page, anchor in link.findall(path.read_text())}
    assert named
    assert [(name, page) for name, page, _ in named if not (ROOT / page).exists()] == []
    assert [(name, page, anchor) for name, page, anchor in named if anchor and anchor not in anchors(ROOT / page)] == []


def test_the_source_files_that_the_manual_names_exist() -> None:
    pages = [*ROOT.glob("docs/*.md"), *ROOT.glob("docs/reference/*.md")]
    named = {(page.name, path) for page in pages for path in re.findall(r"`(\w+/[\w/]+\.py)`", page.read_text())}
    assert named
    tops = (ROOT, ROOT / "operator/cinderbank")
    assert [(page, path) for page, path in named if not any((top / path).exists() for top in tops)] == []


# Patterns that tell from the titles of a column and a row which measurement a cell of the README shows.
TOOLS = {
    "Ceph": names.OWN_CEPH,
    "Device": names.OWN,
    "Glance": names.OWN_GLANCE,
    "zlib": names.ZLIB,
    "zstd": names.ZSTD,
}
ACTIONS = {
    "(first|full) backup": names.FULL,
    "without changes|unchanged": names.INCREMENTAL,
    r"\b1 %": names.ONE_PERCENT,
    "restore": names.RESTORE,
}
CASES = {r"\b2 GiB.*half": "half", r"\b8 GiB|^(?!.*GiB)": names.LARGE}


def look_up(title: str, patterns: dict[str, str]) -> str:
    found = [name for pattern, name in patterns.items() if re.search(pattern, title, re.IGNORECASE)]
    assert len(found) == 1, f"{title!r} must match exactly one of {list(patterns)}"
    return found[0]


def times_in(table: str) -> dict[tuple[str, str, str], int | None]:
    """Return the seconds in a Markdown table by action, tool and case. Only the best time of a row may be bold."""
    (_, *tools), _, *rows = (line.strip("|").split("|") for line in table.splitlines())
    times = {}
    for title, *cells in rows:
        row = [None if "\N{EN DASH}" in cell else int(cell.strip(" *").removesuffix(" s")) for cell in cells]
        for tool, cell, seconds in zip(tools, cells, row, strict=True):
            assert "**" not in cell or seconds == min(filter(None, row)), title
            times[look_up(title, ACTIONS), look_up(tool, TOOLS), look_up(title, CASES)] = seconds
    assert len(times) == len(rows) * len(tools)
    return times


def test_each_table_of_times_in_the_readme_agrees_with_one_run_of_the_benchmark() -> None:
    readme, results = (ROOT / "README.md").read_text(), report.read(ROOT / "docs")
    runs = [*([part] for part in results.values()), [results["ceph"], results["transports"]]]
    tables = [each for each in re.findall(r"(?m)(?:^\|.*\n)+", readme) if re.search(r"\d s\** \|", each)]
    assert tables
    dates = set()
    for shown in map(times_in, tables):
        comparisons = []
        for run in runs:
            measured = [each for part in run for each in part.measurements]
            recorded = {key: round(it.median) if (it := summary(measured, *key)) else None for key in shown}
            comparisons.append((recorded, run))
        closest, run = max(comparisons, key=lambda each: len(each[0].items() & shown.items()))
        assert shown == closest
        dates |= {part.began[:10] for part in run}
    assert set(re.findall(r"`make bench[^.]*?(\d{4}-\d\d-\d\d)", readme)) <= dates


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
        "stolen-keys": ("`lock: {mode:",),
    }
    for page, texts in needed.items():
        assert [each for each in texts if each not in (ROOT / f"docs/{page}.md").read_text()] == [], page
