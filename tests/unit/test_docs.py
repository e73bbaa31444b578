"""Builds the site of the documentation as `make docs` does, and checks what its generator does not."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from tests import nightly, suites
from tests.bench import names, report, tables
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


def test_the_readme_has_one_table_of_times_which_is_that_of_the_benchmark() -> None:
    found = re.findall(r"(?m)(?:^\|.*\n)+", (ROOT / "README.md").read_text())
    headline = tables.blanks("headline", report.read(ROOT / "docs"))["seconds"]
    assert [each.strip() for each in found if re.search(r"\d s\** \|", each)] == [headline]


def test_the_figures_on_the_first_screen_are_measured() -> None:
    screen, results = (ROOT / "README.md").read_text().partition("\n## ")[0], report.read(ROOT / "docs")
    ratios, headline = report.as_json(results)["ratios"], results["headline"].measurements
    workloads = names.PG_LIGHT, names.PG_ZIPF, names.PG_HEAVY
    saved = [100 - 100 / ratios[f"night_{each}_vs_cinder_backup"] for each in workloads]
    [file] = (each for each in results["files"].measurements if each.case == names.file_system_case("ext4", 100))
    figures = [
        *(
            f"{summary(headline, names.ONE_PERCENT, it, names.LARGE).median:.0f} s"
            for it in (names.OWN_CEPH, names.ZSTD)
        ),
        f"{min(saved):.0f} to {max(saved):.0f} %",
        f"{summary(results['standby'].measurements, names.RESTORE, names.OWN_CEPH, names.LARGE).median:.1f} s",
        f"{ratios['standby_failover_vs_cinder_backup_zstd']:.0f} times",
        f"{file.counts[names.FETCHED_BYTES] / tables.MIB:.1f} MiB",
    ]
    assert [each for each in figures if f" {each}" not in screen] == []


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
