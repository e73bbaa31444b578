"""What people type: FIELD=VALUE."""

import pytest

from cinderbank.client.spec_overrides import with_fields
from cinderbank.errors import InvalidSpec


def test_fields_get_the_type_of_the_schema() -> None:
    fields = {"description": "007", "spec.retryLimit": "0", "hold": "true", "tags.a.b/c": "no", "transport": ""}
    expected = {"description": "007", "retryLimit": 0, "hold": True, "tags": {"a.b/c": "no"}}
    assert with_fields("VolumeBackup", {"transport": "Vdi"}, fields.items()) == expected


def test_a_source_replaces_the_other() -> None:
    found = with_fields("VolumeBackup", {"source": {"volumeName": "db"}}, [("source.volumeID", "1")])
    assert found == {"source": {"volumeID": "1"}}
    old = {"source": {"bank": {"selector": {"volumeName": "db", "site": "a"}}}}
    found = with_fields("VolumeRestore", old, [("source.bank.selector.volumeID", "1")])
    assert found == {"source": {"bank": {"selector": {"volumeID": "1", "site": "a"}}}}


def test_an_unknown_field_is_refused() -> None:
    with pytest.raises(InvalidSpec, match=r"spec.target .*'type'.*volumeType"):
        with_fields("VolumeRestore", {}, [("target.type", "ssd")])
