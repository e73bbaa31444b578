"""Reads the reference of the custom resources as a user does, following its links, and compares it with the CRDs."""

import re
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from cinderbank.api.crds import build_crd
from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.api.reference import INTERNAL, UNSUPPORTED, render_reference
from cinderbank.model import CEL_RULES_KEY, Resource
from tests.unit.test_docs import MANUAL

ROOT = Path(__file__).parents[3]
LINK = re.compile(r"\]\(#([\w-]+)\)")


class Row(NamedTuple):
    type: str
    description: str


@cache
def sections() -> dict[str, str]:
    """Return the text of each section by its anchor."""
    found = {}
    for section in render_reference().split("\n### ")[1:]:
        heading, _, text = section.partition("\n")
        anchor = heading.lower().replace(" ", "-")
        assert anchor not in found
        found[anchor] = text
    return found


@cache
def rows(anchor: str) -> dict[str, Row]:
    found = {}
    for paths, kind, description in re.findall(r"(?m)^\| (`.*?) \| (.*?) \| (.*) \|$", sections()[anchor]):
        for path in re.findall("`(.*?)`", paths):
            found[path] = Row(kind, description.replace("\\|", "|"))
    return found


def read_object(anchor: str, parent: str) -> Iterator[tuple[str, Row]]:
    """Yield all fields that a reader finds below `parent`, with paths relative to it."""
    for path in rows(anchor):
        if path.rpartition(".")[0] == parent:
            yield from read_field(anchor, path)


def read_field(anchor: str, path: str) -> Iterator[tuple[str, Row]]:
    row = rows(anchor)[path]
    name = path.rpartition(".")[2]
    if not row.type:  # the row of a group, which names another section and the parent of the fields there
        [target] = LINK.findall(row.description)
        parents = re.findall("`(.*?)`", row.description)
        yield from read_field(target, ".".join([*parents, name]))
        return
    yield name, row
    brackets = "[]" if row.type.startswith("list of") else ""
    if link := LINK.search(row.type):
        children = read_object(link[1], "spec" if link[1].endswith("-spec") else "")
    else:
        children = read_object(anchor, path + brackets)
    for child, child_row in children:
        yield f"{name}{brackets}.{child}", child_row


def fields_of(schema: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    for name, field in schema.get("properties", {}).items():
        yield prefix + name, {**field, "is_required": name in schema.get("required", ())}
        yield from fields_of(field, f"{prefix}{name}.")
        yield from fields_of(field.get("items", {}), f"{prefix}{name}[].")
        yield from fields_of(field.get("additionalProperties", {}), f"{prefix}{name}.*.")


def crd_fields(resource: Resource, part: str) -> dict[str, dict[str, Any]]:
    [version] = build_crd(resource)["spec"]["versions"]
    return dict(fields_of(version["schema"]["openAPIV3Schema"]["properties"][part]))


def is_below(path: str, parents: set[str]) -> bool:
    return any(path.startswith((f"{parent}.", f"{parent}[].")) for parent in parents)


def marked(fields: dict[str, dict[str, Any]], mark: str) -> set[str]:
    return {path for path, field in fields.items() if field["description"].startswith(mark)}


@cache
def status_paths(kind: str) -> tuple[set[str], set[str]]:
    """Return the shown and the internal paths of a kind's status, without brackets."""
    [resource] = [each for each in ALL_RESOURCES if each.kind == kind]
    every = {path.replace("[]", "") for path in crd_fields(resource, "status")}
    shown = {path.replace("[]", "") for path, _ in read_object(f"{kind.lower()}-status", "status")}
    return shown, every - shown


def named_paths(text: str) -> set[str]:
    """Return each path below `status` that the text names, without brackets."""
    without_brackets = re.sub(r"\[[^][\s]*\](?=\.)", "", text)
    return set(re.findall(r"\bstatus\.(\w+(?:\.\w+)*)", without_brackets))


@pytest.mark.parametrize("part", ["spec", "status"])
@pytest.mark.parametrize("resource", ALL_RESOURCES, ids=lambda each: each.kind)
def test_every_public_field_is_reachable_with_its_description_default_and_rules(resource: Resource, part: str) -> None:
    fields = crd_fields(resource, part)
    internal = marked(fields, INTERNAL)
    closed = internal | marked(fields, UNSUPPORTED)
    expected = {path: field for path, field in fields.items() if path not in internal and not is_below(path, closed)}
    found = dict(read_object(f"{resource.kind.lower()}-{part}", part))
    assert found.keys() == expected.keys()
    for path, field in expected.items():
        row = found[path]
        assert row.description.startswith(field["description"]), path
        for value in field.get("enum", ()):
            assert f"`{value}`" in row.type, path
        if part == "status":
            continue  # only the operator has to follow its rules
        assert ("**Required.**" in row.description) == field["is_required"], path
        if "default" in field and field["type"] != "object":
            assert f"Defaults to `{field['default']}`." in row.description, path
        linked = "".join(sections()[each] for each in LINK.findall(row.type))
        for rule in field.get(CEL_RULES_KEY, ()):
            assert rule["message"] in row.description + linked, path


@pytest.mark.parametrize("resource", ALL_RESOURCES, ids=lambda each: each.kind)
def test_no_spec_field_and_no_printer_column_is_internal(resource: Resource) -> None:
    assert marked(crd_fields(resource, "spec"), INTERNAL) == set()
    _, internal = status_paths(resource.kind)
    assert named_paths(" ".join(column.path for column in resource.columns)) & internal == set()


def test_the_manual_the_alerts_and_the_health_checks_name_no_internal_field() -> None:
    """A text does not say which kind it means, so a path counts as internal only if no kind shows it."""
    shown: set[str] = set()
    internal: set[str] = set()
    for resource in ALL_RESOURCES:
        shown |= status_paths(resource.kind)[0]
        internal |= status_paths(resource.kind)[1]
    files = [ROOT / "README.md", ROOT / "deploy/chart/alerts.yaml", *(ROOT / "docs" / page for page in MANUAL)]
    files += [*ROOT.glob("deploy/gitops/**/*.*"), *ROOT.glob("deploy/samples/**/*.yaml")]
    named = {(file.name, path) for file in files for path in named_paths(file.read_text())}
    assert ("alerts.md", "missedChange") in named and "intents" in internal
    assert {(name, path) for name, path in named if path in internal - shown} == set()


def test_a_shared_type_and_a_shared_group_of_fields_are_described_once() -> None:
    page = "".join(sections().values())
    for anchor, path in (("condition", "lastTransitionTime"), ("volumebackup-status", "status.temporaries")):
        assert page.count(rows(anchor)[path].description) == 1


def test_each_shared_type_has_several_uses() -> None:
    links = Counter(LINK.findall("".join(sections().values())))
    shared = [anchor for anchor in sections() if not anchor.endswith(("-spec", "-status"))]
    assert [anchor for anchor in shared if links[anchor] < 2] == []
