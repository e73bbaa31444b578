"""Scripts may extend and implement the released Protocols of client/run_specs.py."""

from dataclasses import make_dataclass
from pkgutil import resolve_name
from typing import Protocol

import pytest

specs = resolve_name("cinderbank.client.run_specs")


def implementing(protocol, **own):
    values = {"volumes": ["db"], "claim": ["data"], "tag": [], "set": [], **own}
    return make_dataclass("Own", values, bases=(protocol,), frozen=True)(*values.values())


@pytest.mark.parametrize("name", ["RunArguments", "BackupArguments", "RestoreArguments"])
def test_a_protocol_can_extend_them(name):
    class Extended(getattr(specs, name), Protocol):
        owner: str

    assert specs.RunArguments in Extended.__mro__


def test_a_subclass_builds_backup_specs():
    arguments = implementing(specs.BackupArguments, description=None, full=True)
    assert specs.backup_specs(arguments, "main", {})["db"]["incremental"] == "Full"


def test_a_subclass_builds_restore_specs():
    unset = dict.fromkeys(("as_of", "site", "name", "to_claim", "type", "zone"))
    found = specs.restore_specs(implementing(specs.RestoreArguments, size_gib=2, **unset), "main", {}, "team")
    assert found["db"]["target"] == {"sizeGiB": 2}
    assert found["claim/data"]["target"] == {"sizeGiB": 2, "persistentVolumeClaim": {"name": "data"}}
