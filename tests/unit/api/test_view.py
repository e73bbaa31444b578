"""A view reads every field of every kind as its model does, and still reads what the model would refuse."""

from datetime import UTC, datetime

import pytest

from cinderbank.api import view as views
from cinderbank.api.backup_bank import AccessMode
from cinderbank.api.kinds import RESOURCES
from cinderbank.api.view import (
    EPOCH,
    BackupBank,
    VolumeBackup,
    VolumeRestore,
    or_empty,
    raw_json,
    view_as,
    view_by_kind,
)
from cinderbank.model import ApiModel, ObjectRef
from cinderbank.runs.state import Phase

TIME = "2026-03-01T02:00:00Z"
JUNK = [
    None,
    "text",
    7,
    1.5,
    True,
    [],
    [None, 7, "text", [], {}],
    {},
    {"name": [], "key": 7},
    "0001-01-01T00:00:00+01:00",
]
EVERY_KIND = pytest.mark.parametrize("resource", RESOURCES, ids=lambda each: each.kind)


def filled(schema, definitions):
    """Returns JSON with a value for every field of a schema."""
    if "$ref" in schema:
        return filled(definitions[schema["$ref"].rpartition("/")[2]], definitions)
    if "anyOf" in schema:
        return filled(schema["anyOf"][0], definitions)
    if "enum" in schema:
        return schema["enum"][-1]
    if "properties" in schema:
        return {name: filled(each, definitions) for name, each in schema["properties"].items()}
    if schema["type"] == "object":
        return {"key": filled(schema["additionalProperties"], definitions)}
    if schema["type"] == "array":
        return [filled(schema["items"], definitions)]
    text = TIME if schema.get("format") == "date-time" else "3-9"
    return {"string": text, "integer": 7, "number": 1.5, "boolean": not schema.get("default")}[schema["type"]]


def whole(resource):
    schemas = {part: getattr(resource, part).model_json_schema() for part in ("spec", "status")}
    return {"kind": resource.kind} | {part: filled(each, each.get("$defs", {})) for part, each in schemas.items()}


def models_below(model):
    found, todo = {}, [model]
    while todo:
        each = todo.pop()
        if isinstance(each, type) and issubclass(each, ApiModel):
            found[each.__name__] = each
            todo += [field.annotation for field in each.model_fields.values()]
        todo += getattr(each, "__args__", ())
    return found


def as_json(value, models):
    """Reads every field of a view."""
    if model := models.get(type(value).__name__):
        return {field.alias: as_json(getattr(value, name), models) for name, field in model.model_fields.items()}
    if isinstance(value, datetime):
        return value.isoformat().replace("+00:00", "Z")
    if value == (3, 9):  # a range of bytes
        return "3-9"
    return [as_json(each, models) for each in value] if isinstance(value, tuple | list) else value


@EVERY_KIND
def test_every_field_reads_as_it_is_stored(resource):
    raw = whole(resource)
    for part in ("spec", "status"):
        assert as_json(getattr(view_by_kind(raw), part), models_below(getattr(resource, part))) == raw[part]


@EVERY_KIND
def test_junk_in_one_field_leaves_the_others_readable(resource):
    raw = whole(resource)
    for part in ("spec", "status"):
        models = models_below(getattr(resource, part))
        for name in raw[part]:
            for junk in JUNK:
                read = as_json(getattr(view_by_kind(raw | {part: raw[part] | {name: junk}}), part), models)
                assert read | {name: None} == raw[part] | {name: None}


@pytest.mark.parametrize("junk", JUNK, ids=repr)
def test_an_object_without_readable_parts_has_the_defaults(junk):
    backup = VolumeBackup({"metadata": junk, "spec": junk, "status": junk})
    assert (backup.metadata.name, backup.metadata.labels, backup.metadata.creation_timestamp) == ("", {}, None)
    assert (backup.spec.bank_ref.name, backup.spec.retry_limit, backup.spec.timeouts.clone) == ("", 3, "1h")
    assert (backup.status.phase, backup.status.source, backup.status.intents) == (None, None, ())
    assert (backup.condition("Ready").reason, backup.holds("Ready")) == ("", None)


def test_a_field_of_another_type_reads_as_a_missing_one():
    source = {"volumeID": 5, "sizeGiB": True, "name": "db", "metadata": {"a": "b", "c": 1}, "serverIDs": ["s", 2]}
    raw = {"status": {"source": source, "failures": "3", "startTime": "2026-03-01T02:00:00", "outcome": {"time": 4}}}
    status = VolumeBackup(raw).status
    assert (status.source.id, status.source.size_gib, status.source.name) == ("", 0, "db")
    assert (status.source.metadata, status.source.server_ids) == ({"a": "b"}, ("s",))
    assert (status.failures, status.started_at, status.outcome.at) == (0, None, EPOCH)


def test_what_another_release_has_written_is_kept():
    status = {"phase": "Thawing", "transport": "Nvme", "backupID": "not an id", "new": 1}
    read = VolumeRestore({"status": status}).status
    assert (read.phase, read.transport, read.backup_id) == ("Thawing", "Nvme", "not an id")
    assert raw_json(read) == status


def test_values_have_the_types_of_the_model():
    status = VolumeBackup({"status": {"phase": "Completed", "snapshotTime": "2026-03-01T03:00:00+01:00"}}).status
    assert status.phase is Phase.COMPLETED
    assert (status.snapshot_taken_at, status.snapshot_taken_at.tzinfo) == (datetime(2026, 3, 1, 2, tzinfo=UTC), UTC)
    assert BackupBank(None).spec.access_mode is AccessMode.READ_WRITE


def test_a_condition_is_found_among_junk():
    conditions = [None, {"status": "True"}, {"type": "Stalled", "status": []}, {"type": "Ready", "status": "False"}]
    bank = BackupBank({"status": {"conditions": conditions}})
    assert (bank.holds("Ready"), bank.holds("Stalled"), bank.holds("Copied")) == (False, None, None)
    assert (bank.condition("Ready").status, bank.condition("Copied").type) == ("False", "")


def test_a_field_that_the_model_lacks_is_an_error():
    with pytest.raises(AttributeError, match="volume_id"):
        _ = VolumeBackup({"status": {"volume_id": "v", "volumeID": "v"}}).status.volume_id


def test_a_missing_part_can_be_read_as_an_empty_one():
    assert [or_empty(part, ObjectRef).name for part in (None, view_as(ObjectRef, {"name": "a"}))] == ["", "a"]


def test_views_are_equal_if_their_json_is():
    assert view_as(ObjectRef, {"name": "a"}) == view_as(ObjectRef, {"name": "a"}) != view_as(ObjectRef, {"name": "b"})
    assert (raw_json(ObjectRef(name="a")), raw_json(None)) == ({"name": "a"}, {})


@EVERY_KIND
def test_each_kind_has_a_view_with_its_models(resource):
    kind = getattr(views, resource.kind)
    assert type(view_by_kind({"kind": resource.kind})) is kind
    assert (kind.spec_model, kind.status_model) == (resource.spec, resource.status)
