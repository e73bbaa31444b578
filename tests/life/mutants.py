"""Takes a safeguard out of a copy of the source."""

import ast
import shutil

from tests.life.processes import ROOT


def source_with(file, function, result, folder):
    """Copies the source into `folder`, and returns that. There, the function only returns the expression `result`."""
    path = shutil.copytree(ROOT / "operator/cinderbank", folder / "cinderbank") / file
    tree = ast.parse(path.read_text())
    [found] = [each for each in ast.walk(tree) if isinstance(each, ast.FunctionDef) and each.name == function]
    found.body = ast.parse(f"return {result}").body
    path.write_text(ast.unparse(tree))
    return folder
