"""Prints the public names of a tree, one a line. The list of a release is made once, and never loses a line.

    git archive RELEASE | tar x -C TREE
    python tests/releases/names.py TREE > tests/releases/RELEASE.txt

tests/unit/compat/test_released_names.py requires that today's tree offers every name of every list.
"""

import argparse
import ast
import dataclasses
import inspect
import io
import json
import re
import sys
import tomllib
from contextlib import redirect_stderr, redirect_stdout
from enum import Enum
from functools import cache
from importlib import import_module
from pathlib import Path

import yaml
from pydantic.alias_generators import to_camel


def read_yaml(path):
    return yaml.load(path.read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))


def in_schema(path, schema):
    """Yield the fields of a JSON schema, and the values of its enums."""
    yield path
    yield from (f"{path}={value}" for value in schema.get("enum", []))
    inner = {f"{path}.{name}": each for name, each in schema.get("properties", {}).items()}
    inner[f"{path}[]"] = schema.get("items") or schema.get("additionalProperties")
    for name, each in inner.items():
        if isinstance(each, dict):
            yield from in_schema(name, each)


def resources(tree):
    for path in tree.glob("crds/*.cinderbank.io.yaml"):
        spec = read_yaml(path)["spec"]
        names = spec["names"]
        for alias in (names["plural"], *names.get("shortNames", []), *names.get("categories", [])):
            yield f"kind {names['kind']} {alias}"
        for version in filter(lambda each: each["served"], spec["versions"]):
            yield from in_schema(f"crd {names['kind']}/{version['name']}", version["schema"]["openAPIV3Schema"])


def help_of(words):
    """Return the help of a command; None if there is no such command."""
    with redirect_stdout(io.StringIO()) as text, redirect_stderr(text):
        try:
            code = import_module("cinderbank.cli").main([*words, "--help"])
        except SystemExit as end:
            code = end.code
    return None if code else text.getvalue()


def commands(words=()):
    """Yield commands, options and choices, as --help shows them. A word that begins a line of a help is a command if it
    has a help of its own."""
    text, name = help_of(words), " ".join(["cinderbank", *words])
    for head in re.findall(r"^  ([-{]\S+(?: \S+)*)", text, re.MULTILINE):
        if head == "-h, --help":
            continue
        flags = [each.split()[0] for each in head.split(", ") if each.startswith("-")]
        choices = [one for each in re.findall(r"\{(\S+)\}", head)[:1] for one in each.split(",")]
        yield from (f"option {name} {flag}" for flag in flags)
        yield from (f"option {name} {flag}={one}" for flag in flags or ["ARGUMENT"] for one in choices)
    for first, second in set(re.findall(r"^ {2,4}([a-z][a-z-]*)(?: ([a-z]+))?(?: [A-Z-]+)*  ", text, re.MULTILINE)):
        below = [*words, *filter(None, (first, second))]
        if help_of(below) not in (None, text):
            yield from (f"command cinderbank {' '.join(each)}" for each in ([*words, first], below))
            yield from commands(below)


def bank_file():
    model = import_module("cinderbank.cli.bank_file").BankFile
    if dataclasses.is_dataclass(model):  # version 0.1.0
        names = [re.sub("Id", "ID", to_camel(each.name)) for each in dataclasses.fields(model) if each.name != "folder"]
    else:
        names = [each.alias for each in model.model_fields.values()]
    return (f"bankfile {name}" for name in names)


def rows(page):
    """Yield the cells of the table rows of a page of the reference, which is generated from the code."""
    for line in page.read_text().splitlines():
        if line.startswith("| `"):
            yield [cell.strip(" `") for cell in line.split("|")[1:]]


def settings_and_metrics(tree):
    yield from (f"setting {name}" for name, *_ in rows(tree / "docs/reference/settings.md"))
    for name, kind, labels, *_ in rows(tree / "docs/reference/metrics.md"):
        yield f"metric {name} {kind}"
        yield from (f"metric {name} label {label}" for label in re.findall(r"\w+", labels))


def in_values(path, values):
    yield path
    for name, each in values.items() if isinstance(values, dict) else ():
        yield from in_values(f"{path}.{name}", each)


def installation(tree):
    chart = tree / "deploy/chart"
    for path in (*tree.glob("deploy/**/*"), *tree.glob("crds/*")):
        if path.is_file() and {"__pycache__", "templates"}.isdisjoint(path.relative_to(tree).parts):
            yield f"path {path.relative_to(tree)}"
    if chart.is_dir():
        yield from in_values("chart values", read_yaml(chart / "values.yaml"))
        yield from in_schema("chart values", json.loads((chart / "values.schema.json").read_text()))
        yield from (f"alert {name}" for name in re.findall(r"- alert: (\w+)", (chart / "alerts.yaml").read_text()))


def routes(tree):
    """Yield the paths that the operator matches, and those that the page serves."""
    package = tree / "operator/cinderbank"
    for path in package.rglob("*.py"):
        yield from (f"route operator {each}" for each in re.findall(r'case "(/\w+)":', path.read_text()))
    if (package / "ui").is_dir():
        yield from (f"route page {each}" for each in import_module("cinderbank.ui.server").FILES)
        fixed = re.findall(r'"/api/(\w+)"', (package / "ui/server.py").read_text())
        actions = re.findall(r"\bpage\.(\w+)", (package / "cli/ui.py").read_text())
        yield from (f"route page /api/{each}" for each in fixed + actions)


def interfaces(tree):
    """Return all names but those of Python. The package of `tree` MUST be the one that is imported."""
    return {
        *resources(tree),
        *commands(),
        *bank_file(),
        *settings_and_metrics(tree),
        *installation(tree),
        *routes(tree),
    }


@cache
def syntax_of(path):
    return ast.parse(path.read_text())


def defined_in(path):
    for node in syntax_of(path).body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield node.name
        elif isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None:
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                yield from (each.id for each in ast.walk(target) if isinstance(each, ast.Name))


def parameters(value):
    """Return the parameters of a function or class without their types and defaults, as in `(a, b=0, *, c)`."""
    is_ours = getattr(value, "__module__", "").startswith("cinderbank")
    if (
        not is_ours
        or not (inspect.isfunction(value) or inspect.isclass(value))
        or getattr(value, "_is_protocol", False)
    ):
        return ""
    try:
        signature = inspect.signature(value)
    except ValueError:  # it is constructed by a built-in class
        return ""
    bare, holds_place = [], False
    for each in reversed(signature.parameters.values()):
        # The private state of a dataclass is left out, unless a public parameter has its position after it.
        if not each.name.startswith("_") or each.default is each.empty or holds_place:
            bare.insert(0, each.replace(annotation=each.empty, default=each.empty if each.default is each.empty else 0))
            holds_place = each.kind <= each.POSITIONAL_OR_KEYWORD
    return str(inspect.Signature(bare))


def methods(path, name):
    """Yield the public methods and properties that the class `name` defines."""
    for node in syntax_of(path).body:
        if isinstance(node, ast.ClassDef) and node.name == name:
            for each in node.body:
                if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef) and not each.name.startswith("_"):
                    yield each.name


def python_names(tree):
    # Versions 0.1.0 to 0.3.0, which all have this number, offer every name. Later ones add only those in `__all__`.
    offers_all = tomllib.loads((tree / "pyproject.toml").read_text())["project"]["version"] == "0.1.0"
    for path in (tree / "operator").glob("cinderbank/**/*.py"):
        parts = path.relative_to(tree / "operator").with_suffix("").parts
        if parts[-1] == "__main__":
            continue
        module = import_module(".".join(parts).removesuffix(".__init__"))
        for name in defined_in(path) if offers_all else vars(module).get("__all__", ()):
            if name.startswith("_") or name == "log":
                continue
            value = getattr(module, name)
            if inspect.isclass(value) and issubclass(value, Enum):
                yield from (f"python {module.__name__}:{name}.{member}" for member in value.__members__)
            else:
                yield f"python {module.__name__}:{name}{parameters(value)}"
            for method in methods(path, name):
                yield f"python {module.__name__}:{name}.{method}{parameters(getattr(value, method))}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tree", type=Path)
    parser.add_argument("--no-python", action="store_true", help="leave out functions, classes and constants")
    arguments = parser.parse_args()
    sys.path.insert(0, str(arguments.tree.resolve() / "operator"))
    names = interfaces(arguments.tree).union(() if arguments.no_python else python_names(arguments.tree))
    print(*sorted(names), sep="\n")


if __name__ == "__main__":
    main()
