"""Takes a safeguard out of a copy of the source."""

import ast
import shutil
from typing import NamedTuple

from tests.simulation.support.processes import ROOT

SOURCE = ROOT / "operator/cinderbank"


class Replace(NamedTuple):
    """Changes one expression of a function. Write `old` as `ast.unparse` does."""

    old: str
    new: str


def mutated(file, function, result):
    """Returns the text of a file whose function only returns the expression `result`, or has that replacement."""
    tree = ast.parse((SOURCE / file).read_text())
    found = [each for each in ast.walk(tree) if isinstance(each, ast.FunctionDef) and each.name == function]
    assert len(found) == 1, f"{file} has {len(found)} functions named {function}; update its row in MUTANTS"
    if isinstance(result, Replace):
        body = ast.unparse(found[0].body)
        assert body.count(result.old) == 1, f"{function} must have {result.old} once; update its row in MUTANTS"
        body = body.replace(result.old, result.new)
    else:
        body = f"return {result}"
    found[0].body = ast.parse(body).body
    return ast.unparse(tree)


def source_with(file, function, result, folder):
    """Copies the source into `folder`, with one function mutated, and returns that."""
    path = shutil.copytree(SOURCE, folder / "cinderbank") / file
    path.write_text(mutated(file, function, result))
    return folder
