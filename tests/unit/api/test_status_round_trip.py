"""Every field of a status survives under its stored name, and so does a run's state. No type checker sees these names."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, fields, is_dataclass
from datetime import UTC, datetime
from enum import Enum
from pathlib import Path
from types import NoneType, UnionType
from typing import Annotated, Union, get_args, get_origin, get_type_hints

import pytest
import yaml
from pydantic import BaseModel, TypeAdapter, ValidationError

from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.api.volume_backup import VolumeBackupStatus
from cinderbank.api.volume_backup_policy import VolumeBackupPolicyStatus
from cinderbank.api.volume_restore import VolumeRestoreStatus
from cinderbank.backup.steps import BackupState
from cinderbank.errors import BrokenInvariant
from cinderbank.policy.schedule import ScheduleState
from cinderbank.runs.state import Phase, RunReport

NOW = datetime(2026, 11, 22, 20, 0, tzinfo=UTC)
REPORT = RunReport(Phase.PENDING, ())
SAMPLES = {
    bool: (True, False),
    int: (3,),
    datetime: (NOW,),
    str: ("abc", "01JD0000000000000000000000", f"sha256:{'ab' * 32}", "ReadWriteOnce"),
}
NOT_STORED = {
    *(f"VolumeFacts.{name}" for name in ("attachment_ids", "updated_at", "source_volume_id")),
    *(f"FreeQuota.{name}" for name in ("snapshots", "per_volume_gib", "of_types", "type_names", "snapshots_take_gib")),
    *(f"ChunkPresence.{name}" for name in ("problem_reason", "cause")),
}
"""Fields that only an observation has."""
BACKUP_ID = "01JD0000000000000000000000"
CRDS = Path(__file__).parents[3] / "crds"
TEXTS = ("abc", BACKUP_ID, "ab" * 16, "sha256:ab", "0-1", "")


def model_in(annotation):
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return annotation
    return next(filter(None, map(model_in, get_args(annotation))), None)


def samples(hint, model):
    """Returns values of this type. `model` stores the dataclass within it, if there is one."""
    origin, arguments = get_origin(hint), get_args(hint)
    if origin in (Union, UnionType):
        return [value for each in arguments if each is not NoneType for value in samples(each, model)]
    if origin is tuple:
        length = 1 if ... in arguments else len(arguments)
        return [(value,) * length for value in samples(arguments[0], model)]
    if origin is Mapping:
        return [{"key": value} for value in samples(arguments[1], model)]
    if is_dataclass(hint):
        return [with_every_field(hint, model)]
    hint = getattr(hint, "__supertype__", hint)
    return list(hint) if issubclass(hint, Enum) else SAMPLES[hint]


def accepts(stored, value):
    try:
        TypeAdapter(Annotated[stored.annotation, None, *stored.metadata]).validate_python(value)
    except ValidationError:
        return False
    return True


def with_every_field(kind, model):
    """Returns an instance of the dataclass in which no field, at any depth, has its default."""
    hints, values = get_type_hints(kind), {}
    for each in fields(kind):
        name = f"{kind.__name__}.{each.name}"
        if name in NOT_STORED:
            continue
        assert each.name in model.model_fields, f"{model.__name__} would drop {name}"
        stored = model.model_fields[each.name]
        tried = samples(hints[each.name], model_in(stored.annotation))
        usable = [value for value in tried if value != each.default and accepts(stored, value)]
        assert usable, f"SAMPLES has no valid value for {name}"
        values[each.name] = usable[0]
    return kind(**values)


def as_stored(status):
    return json.loads(json.dumps(status.dump()))


def status_schema(resource):
    crd = yaml.load((CRDS / f"{resource.crd_name}.yaml").read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    return crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"]


def with_every_property(schema, field=""):
    """Returns JSON that has all that this schema of a CRD declares."""
    match schema:
        case {"enum": values}:
            return values[-1]
        case {"properties": properties}:
            return {name: with_every_property(each, name) for name, each in properties.items()}
        case {"type": "object"}:
            return {"key": with_every_property(schema["additionalProperties"])}
        case {"type": "array"}:
            return [with_every_property(schema["items"])] * max(1, schema.get("minItems", 1))
        case {"type": "boolean"}:
            return True
        case {"type": "integer" | "number"}:
            return min(max(3, schema.get("minimum", 0)), schema.get("maximum", 1 << 60))
        case {"type": "string"} if re.search(
            "(?i)backupID$|MissingID$", field
        ):  # the models are stricter than the CRDs
            return BACKUP_ID
        case {"format": "date-time"}:
            return "2026-11-22T20:00:00Z"
    lengths = range(schema.get("minLength", 0), schema.get("maxLength", 100) + 1)
    usable = [each for each in TEXTS if len(each) in lengths and re.search(schema.get("pattern", ""), each)]
    assert usable, f"TEXTS has no valid value for {schema}"
    return usable[0]


@pytest.mark.parametrize("resource", ALL_RESOURCES, ids=lambda each: each.kind)
def test_every_field_of_a_crd_survives_under_its_stored_name(resource):
    stored = with_every_property(status_schema(resource))
    assert as_stored(resource.status.read(stored, "status")) == stored


def test_the_state_of_a_rollback_has_the_names_that_releases_have_stored():
    state = with_every_field(VolumeRestoreStatus.state_class, VolumeRestoreStatus)
    stored = as_stored(VolumeRestoreStatus.of(state, REPORT, None, 1, NOW))
    assert stored["persistentVolumeClaim"]["name"] == state.pvc.name
    assert stored["swap"]["claimUID"] == state.rollback.pvc_uid
    assert stored["swap"]["claimFields"] == state.rollback.pvc_fields


@pytest.mark.parametrize("status", [VolumeBackupStatus, VolumeRestoreStatus])
def test_every_field_of_a_run_survives(status):
    state = with_every_field(status.state_class, status)
    assert status.remembered(as_stored(status.of(state, REPORT, None, 1, NOW))) == state


def test_every_field_of_a_policy_survives():
    state = with_every_field(ScheduleState, VolumeBackupPolicyStatus)
    stored = as_stored(VolumeBackupPolicyStatus().remembering(state))
    assert VolumeBackupPolicyStatus.read(stored, "status").to(ScheduleState) == state


def test_a_field_that_the_status_lacks_is_not_dropped():
    @dataclass(frozen=True)
    class Renamed(BackupState):
        new_name: str = ""

    with pytest.raises(BrokenInvariant, match="new_name"):
        VolumeBackupStatus.of(Renamed(), REPORT, None, 1, NOW)
