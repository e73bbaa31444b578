"""Tests conventions of the code base that no other tool checks."""

import ast
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SOURCES = sorted((ROOT / "operator").rglob("*.py"))
BANNED_NAMES = {"utils", "util", "helpers", "helper", "common", "manager", "misc"}


def test_operator_is_no_package() -> None:
    """A package of that name at the root would shadow the standard library's `operator`."""
    assert not (ROOT / "operator" / "__init__.py").exists()
    ask = "import operator, sys; sys.exit('eq' not in vars(operator))"
    assert subprocess.run([sys.executable, "-c", ask], cwd=ROOT).returncode == 0


@pytest.mark.parametrize("path", SOURCES, ids=lambda p: str(p.relative_to(ROOT)))
def test_module(path: Path) -> None:
    assert path.stem not in BANNED_NAMES
    text = path.read_text()
    tree = ast.parse(text)
    if text.strip():
        assert ast.get_docstring(tree), "a module says what it decides or touches"


@pytest.mark.parametrize("path", SOURCES, ids=lambda p: str(p.relative_to(ROOT)))
def test_nobody_waits_inside_the_sdk(path: Path) -> None:
    """Waiting is a step of the engine; wait_for_status blocks a thread and knows only ERROR."""
    assert not re.search(r"\bwait_for_(status|delete|server|image|volume)\b", path.read_text())


@pytest.mark.parametrize("page", ["ARCHITECTURE.md", "CONTRIBUTING.md", "docs/internals.md", "docs/security-checks.md"])
def test_the_files_that_a_newcomer_is_sent_to_exist(page: str) -> None:
    named = re.findall(r"`([\w./-]+(?:\.py|/))`", (ROOT / page).read_text())
    assert named
    tops = ("operator", "tests", "deploy")
    files = {f"/{path.relative_to(ROOT)}" for top in tops for path in (ROOT / top).rglob("*")} | {f"/{t}" for t in tops}
    assert [name for name in named if not any(file.endswith(f"/{name.rstrip('/')}") for file in files)] == []


def named(node: ast.expr) -> str:
    """The last part of a name: `f` of f and of module.f."""
    return node.attr if isinstance(node, ast.Attribute) else getattr(node, "id", "")


def parameters(node: ast.AST) -> list[str]:
    """What a call of this definition gives by position."""
    if isinstance(node, ast.FunctionDef):
        return [a.arg for a in (*node.args.posonlyargs, *node.args.args) if a.arg != "self"]
    if isinstance(node, ast.ClassDef) and node.decorator_list:
        return [
            line.target.id
            for line in node.body
            if isinstance(line, ast.AnnAssign)
            and isinstance(line.target, ast.Name)
            and "ClassVar" not in ast.unparse(line.annotation)
        ]
    return []


def reasons_in_code() -> set[str]:
    """Every CamelCase reason that an error, an outcome, a condition or an Event is given.

    By name or by position, as a literal or as a constant of a module. A reason that is computed, or
    that a function returns, is not seen.
    """
    nodes = [node for path in SOURCES for node in ast.walk(ast.parse(path.read_text()))]
    place: dict[str, int] = {}
    constants: dict[str, str] = {}
    members: dict[str, str] = {}  # of classes, which neither NAME nor module.NAME refers to
    in_classes = {line for node in nodes if isinstance(node, ast.ClassDef) for line in node.body}
    for node in nodes:
        if "reason" in (words := parameters(node)):
            assert isinstance(node, ast.FunctionDef | ast.ClassDef)
            place[node.name] = words.index("reason")
        if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant):
            scope = members if node in in_classes else constants
            scope |= {named(target): str(node.value.value) for target in node.targets}
    given: list[ast.expr] = []
    for node in nodes:
        if isinstance(node, ast.Call):
            given += [word.value for word in node.keywords if word.arg == "reason"]
            at = place.get(named(node.func))
            given += node.args[at : at + 1] if at is not None else []
        if isinstance(node, ast.Assign) and named(node.targets[0]) == "default_reason":
            given.append(node.value)
    found = {
        str(value.value) if isinstance(value, ast.Constant) else constants.get(named(value), "") for value in given
    }
    modules = {path.stem for path in SOURCES}
    found |= {
        members.get(it.attr, "") for it in given if isinstance(it, ast.Attribute) and named(it.value) not in modules
    }
    # "None" is the reason that a call without one is given.
    return {reason for reason in found - {"None"} if re.fullmatch("[A-Z][A-Za-z]*[a-z]", reason)}


def test_every_reason_is_explained_in_the_docs() -> None:
    lines = (ROOT / "docs/reference/reasons.md").read_text().splitlines()
    told = " ".join(line.split("|")[1] for line in lines if line.startswith("| `"))
    assert reasons_in_code() - set(re.findall("`([A-Za-z]+)`", told)) == set()


def test_only_user_yaml_loads_yaml() -> None:
    """Also through a library: these functions of kubernetes, kopf and openstacksdk read the user's files themselves."""
    loads = r"\byaml\.\w*(?:load|Load|parse|compose|scan)|from yaml\b|import yaml as"
    by_library = r"load_kube_config|load_config\b|list_kube_config|KubeConfigMerger|new_client_from|kopf\.login_|openstack\.connect\("
    found = [path.name for path in SOURCES if re.search(f"{loads}|{by_library}", path.read_text())]
    assert found == ["user_yaml.py"]


def test_the_folders_of_unit_tests_mirror_the_source() -> None:
    unit = ROOT / "tests/unit"
    folders = {path.parent.relative_to(unit) for path in unit.rglob("test_*.py")}
    places = (ROOT / "operator/cinderbank", ROOT / "tests", ROOT)
    assert [each for each in folders if not any((place / each).is_dir() for place in places)] == []


def test_only_the_transport_packages_name_a_transport() -> None:
    """Other code uses runs/transport/traits.py. runs/state.py defines the names."""
    by_name = r'Transport\.(CEPH|DEVICE|GLANCE)\b|[=!]= "(Ceph|Device|Glance)"|\b(Ceph|Device|Glance)Transport\b'
    by_type = r"isinstance\(.*, (RbdVolume|Device)\)"
    modules = {str(path.relative_to(ROOT / "operator/cinderbank")): path for path in SOURCES}
    found = [name for name, path in modules.items() if re.search(f"{by_name}|{by_type}", path.read_text())]
    # ports/jobs.py tells the job runner which device to attach.
    assert [name for name in found if "transport/" not in name] == ["ports/jobs.py", "runs/state.py"]
