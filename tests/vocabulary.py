"""Refuses retired words in the names and the prose of the source, the tests and the manual: `python -m tests.vocabulary`.

Text in backticks and code blocks is exempt, so that prose can cite a stored key. Strings are exempt too: a field
whose stored name has a retired word gets that name as its alias.
"""

import ast
import io
import re
import sys
import tokenize
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[1]
EXEMPT = ("tests/vocabulary.py", "tests/environment/openstack/drivers/")
"""This file lists the words. The drivers run inside OpenStack, whose settings name their modules."""
GENERATED_PAGE = "custom-resources.md"
"""Its prose is checked in the docstrings from which it is generated. It also lists released column titles."""
RETIRED = {
    r"(?<!volume )claims?(?! refs?\b| templates?\b)": "PVC",
    r"tick(s|ed|ing)?": "reconciliation",
    r"(un)?seal(s|ed|ing)?": "commit record, commit (or encrypt)",
    r"swap(s|ped|ping)?(?! space| partition)": "rollback, replacement",
    r"(unrolled|rolls?)(?!( \S+){0,4} (back|out)\b)": "deletion record",
    r"tombs?|(en)?tombed": "tombstone",
    r"(?<!garbage )collection": "garbage collection, gc",
    r"borrow\w*|lend(s|ing|ers?|able)?|lent": "reuse, reusable",
    r"(?<!in )flight": "pool",
    r"pace": "concurrency",
    r"shelf|shelves|recall": "volume listing, search cache",
    r"deeds?": "mutation",
    r"(?<!style )sheets?": "plan table",
    r"turns(?!( \S+){0,9} (into|on|off|out)\b)": "queue",
    r"room": "free quota, memory or space",
    r"(?<!every )(?<!at )nights?": "daily or incremental backup",
    r"rights": "permissions",
    r"(?<!key )rings?|rig": "test suite, test environment",
    r"takers?": "the restore that requests the lease",
    r"pass(ed|es)? over": "skipped",
    r"(is|are|not|stays?) whole": "intact, complete",
    r"beside the store": "with a nearby object store",
}
"""Each retired word, and what to write instead."""
PATTERN = re.compile(r"\b(?:" + "|".join(f"(?P<w{n}>{word})" for n, word in enumerate(RETIRED)) + r")\b", re.I)
CITED = re.compile(r"```.*?```|`[^`]*`|\]\([^)]*\)|<[^<>\n]*>|(?<![\w-])--[\w-]+|(?<!\S)\S*\w[./]\w\S*", re.S)
"""Code, link targets, HTML tags, options, paths and dotted names."""


@cache
def _is_suspect(word):
    """A quick test that spares most texts the slow patterns. The three words belong to retired phrases."""
    return word in ("over", "whole", "beside") or bool(PATTERN.match(word))


def retired_in_prose(text, first_line=1):
    """Yields the line, the word and its replacement."""
    if not any(map(_is_suspect, re.findall("[a-z]+", text.lower()))):
        return
    prose = CITED.sub(lambda cited: "_" * len(cited[0]), text).replace("\n", " ").replace("-", " ")
    for found in PATTERN.finditer(prose):
        # A phrase such as "garbage collection" can be broken by a line break and its indentation.
        before = " ".join(prose[max(0, found.start() - 40) : found.start()].split()) + " "
        if PATTERN.match(before + " ".join(prose[found.start() : found.end() + 150].split()), len(before)):
            replacement = list(RETIRED.values())[int(found.lastgroup[1:])]
            yield first_line + text.count("\n", 0, found.start()), found[0], replacement


def defined_names(node, scope=()):
    """Yields the line and the qualified name of each class, function, parameter, attribute and variable."""
    for child in ast.iter_child_nodes(node):
        inner = scope
        match child:
            case ast.ClassDef(name=name, bases=[ast.Name(id="TypedDict")]):  # its fields are keys of JSON
                yield child.lineno, (*scope, name)
                continue
            case ast.FunctionDef(name=name) if name.startswith("pytest_"):  # pytest names its hooks
                inner = (*scope, name)
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
                yield child.lineno, (inner := (*scope, name))
            case ast.arg(arg=name) | ast.Name(id=name, ctx=ast.Store()) | ast.alias(asname=str(name)):
                yield child.lineno, (*scope, name)
            case ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store()):
                yield child.lineno, (*scope[:1], name)
        yield from defined_names(child, inner)


def retired_in_names(tree):
    """Yields the line, the qualified name and the replacement of its retired word."""
    for line, name in defined_names(tree):
        words = " ".join(re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+", name[-1]))
        yield from ((line, ".".join(name), replacement) for _, _, replacement in retired_in_prose(words))


def prose_of_source(source, tree):
    """Yields each docstring, log message and comment with its first line."""
    for node in ast.walk(tree):
        match node:
            case (
                ast.Expr(value=ast.Constant(value=str(text)))
                | ast.Call(func=ast.Attribute(value=ast.Name(id="log")), args=[ast.Constant(value=str(text)), *_])
            ):
                yield text, node.lineno
    if any(any(retired_in_prose(each)) for each in re.findall("#.*", source)):  # the tokenizer is slow
        tokens = tokenize.generate_tokens(io.StringIO(source).readline)
        yield from ((each.string, each.start[0]) for each in tokens if each.type == tokenize.COMMENT)


def findings(root):
    """Yields a message for each use of a retired word."""
    pages = [*root.glob("*.md"), *root.glob("docs/*.md"), *root.glob("docs/reference/*.md")]
    pages += root.glob("docs/adr/bank-format.md")
    found = {path: list(retired_in_prose(path.read_text())) for path in pages if path.name != GENERATED_PAGE}
    for path in (*root.glob("operator/**/*.py"), *root.glob("tests/**/*.py")):
        if str(path.relative_to(root)).startswith(EXEMPT):
            continue
        tree = ast.parse(source := path.read_text())
        found[path] = list(retired_in_names(tree))
        found[path] += retired_in_prose(path.stem.replace("_", " "))
        found[path] += [each for prose in prose_of_source(source, tree) for each in retired_in_prose(*prose)]
    for path in sorted(found):
        for line, word, replacement in sorted(set(found[path])):
            yield f'{path.relative_to(root)}:{line}: "{word}" has a retired word; write: {replacement}'


if __name__ == "__main__":
    sys.exit("\n".join(findings(ROOT)) or 0)
