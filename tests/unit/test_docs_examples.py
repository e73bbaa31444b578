"""Parses every command line and manifest of the manual with the CLI's parser and the models of the API."""

import json
import re
import shlex
import subprocess
from contextlib import suppress
from functools import cache, reduce
from itertools import takewhile
from pathlib import Path
from textwrap import dedent

import pytest
import yaml

from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.cli import registry
from cinderbank.cli.bank_config.file import BankFile
from cinderbank.cli.command import build_parser, options_of
from cinderbank.controllers.cluster_bank.defaults import missing_references
from cinderbank.errors import InvalidSpec
from cinderbank.model import API_VERSION
from tests.fixtures.docs import chart_values

ROOT = Path(__file__).resolve().parents[2]
PAGES = sorted(
    str(path.relative_to(ROOT))
    for each in ("README.md", "docs/*.md", "docs/reference/*.md", "docs/adr/bank-format.md")
    for path in ROOT.glob(each)
)
BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"(?:^ *|^\$ |[|;&] +|[$<]\(|/bin/|\* +|\b[A-Z_]+=\S+ +)(?=cinderbank +(.*))", re.MULTILINE)
BACKUP_ID = "01JGZ0000000000000000000AB"
VARIABLES = {"AT": "2026-03-01T12:00:00Z", "TIME": "yesterday 09:00", "LABELS": "app=db"}
VARIABLES |= {"OLD_ID": "3f9a1c5e7b2d4086"}
VARIABLES |= {"S3_ENDPOINT": "https://s3.example.org"} | dict.fromkeys(
    ("BACKUP", "BACKUP_ID", "BACKUP_IDS", "COPY_ID"), BACKUP_ID
)
SPECS = {each.kind: each.spec for each in ALL_RESOURCES}


def blocks_in(page):
    return [(language, dedent(text)) for language, text in BLOCK.findall((ROOT / page).read_text())]


def expanded(text):
    text = re.sub(r"\$\{\w+:\+(.*?)\}", r"\1", text)
    return re.sub(r"\$(\w+)", lambda name: VARIABLES.get(name[1], "sample"), text)


def command_lines(script):
    """Yields the arguments of each call of the CLI, with sample values for the variables."""
    for line in COMMAND.findall(script.replace("\\\n", " ")):
        words = shlex.shlex(re.sub(r" \d>", " >", expanded(line)), posix=True, punctuation_chars=True)
        words.whitespace_split = True
        yield list(takewhile(lambda word: not re.fullmatch(r"[|&;<>()]+", word), words))


def parse_command(words):
    line = registry.split(words)
    assert line.name not in registry.GROUPS or line.rest in (["--help"], ["--version"]), words
    if line.name not in registry.GROUPS:
        parser = build_parser(shlex.join(words), None, registry.load(line.name).declared)
        parser.parse_intermixed_args(line.arguments)


@pytest.mark.parametrize("page", PAGES)
def test_the_command_lines_parse(page):
    for language, text in blocks_in(page):
        if language in ("bash", "sh"):
            subprocess.run(["bash", "-n"], input=text, text=True, check=True)
        if language == "console":
            text = "\n".join(re.findall(r"^\$ (?:.*\\\n)*.*", text, re.MULTILINE))
        for words in command_lines(text) if language != "yaml" else ():
            parse_command(words)


@pytest.mark.parametrize("page", PAGES)
def test_the_commands_and_options_in_sentences_exist(page):
    """These have placeholders and leave out arguments, so only their names can be checked."""
    for text in re.findall(r"`cinderbank\s([^`|]+)", BLOCK.sub("", (ROOT / page).read_text())):
        line = registry.split(text.split())
        if line.name in registry.GROUPS:
            assert not line.rest or not line.rest[0][0].islower(), text
        else:
            known = {name for each in options_of(registry.load(line.name)) for name in each.names} | {"--help"}
            assert set(re.findall(r"(?<!\S)--?[a-zA-Z][\w-]*", text)) <= known, text


def unknown_fields(value, schema):
    """The models ignore unknown fields, and the API server rejects them."""
    if isinstance(value, list):
        return [name for each in value for name in unknown_fields(each, schema.get("items", {}))]
    if not isinstance(value, dict) or "properties" not in schema:
        return []
    known = schema["properties"]
    return [name for key in value for name in (unknown_fields(value[key], known[key]) if key in known else [key])]


@cache
def schema_of(kind):
    [path] = [ROOT / f"crds/{each.crd_name}.yaml" for each in ALL_RESOURCES if each.kind == kind]
    return yaml.load(path.read_text(), yaml.CSafeLoader)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]


def parse_manifest(manifest):
    assert manifest["apiVersion"] == API_VERSION
    assert not unknown_fields(manifest, schema_of(manifest["kind"])), manifest
    SPECS[manifest["kind"]].read(manifest["spec"], "spec")


def with_default_references(manifest):
    """Adds the references that the operator fills in for a team."""
    for path in missing_references(manifest):
        reference = reduce(lambda part, name: part.setdefault(name, {}), path.split("."), manifest)
        reference["name" if path.endswith("bankRef") else "clusterBank"] = "cluster"
    return manifest


def is_valid_excerpt(fields):
    """True for a valid part of a custom resource, of a bank configuration file, or of the chart's values."""
    for name in ("bank", "backup", "policy", "restore"):
        [sample] = yaml.safe_load_all((ROOT / f"deploy/samples/{name}.yaml").read_text())
        with suppress(AssertionError, InvalidSpec):
            parse_manifest(sample | {"spec": sample["spec"] | fields.get("spec", fields)})
            return True
    with suppress(ValueError):
        bucket = {} if "directory" in fields else {"endpoint": "https://s3.example.org", "bucket": "backups"}
        BankFile.model_validate(bucket | fields)
        return True
    return not unknown_fields(fields, json.loads((ROOT / "deploy/chart/values.schema.json").read_text()))


@pytest.mark.parametrize("page", PAGES)
def test_the_manifests_parse(page):
    for language, block in blocks_in(page):
        texts = [block] if language == "yaml" else re.findall(r"-f - <<END\n(.*?)^END", block, re.MULTILINE | re.DOTALL)
        for document in (each for text in texts for each in yaml.safe_load_all(expanded(text))):
            if document.get("kind") in SPECS or document.get("apiVersion") == API_VERSION:
                parse_manifest(with_default_references(document) if page == "docs/teams.md" else document)
            elif not document.keys() & {"kind", "metadata", "scrape_configs"}:  # those are for other programs
                assert is_valid_excerpt(document), document


def test_each_value_for_helm_is_in_the_chart():
    known = json.loads((ROOT / "deploy/chart/values.schema.json").read_text())["properties"]
    names = {re.split(r"[.=]", value.strip("'"))[0] for value in chart_values()}
    assert "jobs" in names
    assert names <= known.keys()


def test_mistakes_are_found():
    script = 'A=1 cinderbank get \\\n  -n "$NAMESPACE" 2>&1 | wc; cinderbank backup --no-such-option  # comment'
    right, wrong = command_lines(script)
    assert right == ["get", "-n", "sample"]
    with pytest.raises(SystemExit):
        parse_command(wrong)
    assert is_valid_excerpt({"spec": {"retention": {"keepLast": 1}}})
    assert not is_valid_excerpt({"spec": {"retention": {"keepLast": 1, "keepDayly": 7}}})
    assert not is_valid_excerpt({"spec": {"retention": {"keepLast": "many"}}})
