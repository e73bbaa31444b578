"""Each command gets its options as a frozen dataclass, and nothing untyped travels beyond the parsing."""

import ast
from dataclasses import MISSING, fields
from pathlib import Path

import pytest

from cinderbank import cli, client
from cinderbank.cli import registry
from cinderbank.cli.command import options_of

PARSER = Path(cli.__file__).with_name("command.py")


@pytest.mark.parametrize("name", registry.documented_commands())
def test_each_option_is_an_attribute_of_its_name(name):
    command = registry.load(name)
    assert command.kind.__dataclass_params__.frozen
    offered = {each.attribute for each in options_of(command)}
    required = {each.name for each in fields(command.kind) if each.default is MISSING}
    assert required <= offered <= {each.name for each in fields(command.kind)}
    renamed = [each.names for each in options_of(command) if "dest" in each.how]
    assert renamed in ([], [("--from",)]), "only a keyword of Python needs another name"


def is_untyped(node):
    match node:
        case (
            ast.Attribute(attr="Namespace" | "__dict__")
            | ast.alias(name="Namespace" | "SimpleNamespace")
            | ast.Name(id="vars")
        ):
            return True
    return False


def test_only_the_parser_sees_a_namespace():
    paths = [path for package in (cli, client) for path in Path(package.__file__).parent.rglob("*.py")]
    assert [path for path in paths if any(map(is_untyped, ast.walk(ast.parse(path.read_text()))))] == [PARSER]
