"""Reads the docstrings of a class's fields from its source, for the CRDs and the reference.

pydantic can do this too, but only while it creates the class, which would make every command parse all its models.
"""

import ast
import inspect
import sys
from functools import cache
from itertools import pairwise

_SOURCES: dict[type, type] = {}


def inherit_docstrings(generated: type, source: type) -> None:
    """Give the fields of a class without source code the texts that they have in `source`."""
    _SOURCES[generated] = source


def field_docstrings(model: type) -> dict[str, str]:
    """Return the text that follows each field, by the field's name. A subclass that declares a field again replaces its
    text. Only the classes at the top level of a module count."""
    found: dict[str, str] = {}
    for each in reversed(model.__mro__):
        if each in _SOURCES:
            found |= field_docstrings(_SOURCES[each])
        elif each.__module__.startswith("cinderbank."):
            found |= _declared_fields(each)
    return {name: text for name, text in found.items() if text}


def _declared_fields(model: type) -> dict[str, str]:
    definition = _classes_of(model.__module__).get(model.__qualname__)
    statements = [] if definition is None else definition.body
    fields = {}
    for statement, following in pairwise([*statements, None]):
        if isinstance(statement, ast.AnnAssign) and isinstance(statement.target, ast.Name):
            fields[statement.target.id] = _text_of(following)
    return fields


def _text_of(statement: ast.stmt | None) -> str:
    match statement:
        case ast.Expr(ast.Constant(str(text))):
            return inspect.cleandoc(text)
    return ""


@cache
def _classes_of(module: str) -> dict[str, ast.ClassDef]:
    tree = ast.parse(inspect.getsource(sys.modules[module]))
    return {each.name: each for each in tree.body if isinstance(each, ast.ClassDef)}
