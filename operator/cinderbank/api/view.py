"""Reads stored objects through their models, one field at a time, so that mypy reports a field that does not exist.

    backup = VolumeBackup(raw)
    bank, volume = backup.spec.bank_ref.name, or_empty(backup.status.source, SourceVolume).name

`ApiModel.read` validates a whole spec or status, and is for code that acts on it. Code that lists, counts or describes
must also show an object that is invalid, or that another release has written. So a view checks only the type of the
field that is read, and never raises. A field that is missing or has another type reads as its default; if it has
none, as "", 0, False, 1970 or a part without fields. Entries of another type are left out of a list or a map. Limits
and patterns are not checked, and an unknown enum value is returned as a string.

To mypy a view is its model. It has only the fields of the model, not its methods; `raw_json` returns its JSON.
"""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from enum import Enum
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, NamedTuple, Union, get_args, get_origin

from pydantic import AwareDatetime, BeforeValidator, Field, TypeAdapter
from pydantic.fields import FieldInfo

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.bank_check import BankCheckSpec, BankCheckStatus
from cinderbank.api.bank_status import BackupBankStatus
from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec, ClusterBackupBankStatus
from cinderbank.api.recovery_point import RecoveryPointSpec, RecoveryPointStatus
from cinderbank.api.volume_backup import VOLUME_NAME_ANNOTATION, VolumeBackupSpec, VolumeBackupStatus
from cinderbank.api.volume_backup_policy import VolumeBackupPolicySpec, VolumeBackupPolicyStatus
from cinderbank.api.volume_restore import VolumeRestoreSpec, VolumeRestoreStatus
from cinderbank.api.volume_standby import VolumeStandbySpec, VolumeStandbyStatus
from cinderbank.model import ApiCondition, ApiModel, Conditions, Time
from cinderbank.runs.state import Phase
from cinderbank.text.time_format import parse_time_or_none

EPOCH = datetime.fromtimestamp(0, UTC)
"""The value of a required time field that is missing."""

_MAPPING = (dict, Mapping)  # the test for dict is several times faster


def view_as[Model: ApiModel](model: type[Model], value: object) -> Model:
    """Wrap JSON in a read-only view with the fields of `model`. Missing or mistyped fields read as their defaults."""
    found: Model = _view_class(model)(value if isinstance(value, _MAPPING) else {})
    return found


def or_empty[Model: ApiModel](part: Model | None, model: type[Model]) -> Model:
    return view_as(model, None) if part is None else part


def raw_json(part: ApiModel | None) -> Mapping[str, Any]:
    """Return the JSON behind a view, with the fields that its model does not know; empty for None."""
    found: object = part
    return found.json if isinstance(found, _View) else {} if part is None else part.dump()


class ObjectMeta(ApiModel):
    name: str = ""
    generate_name: str = ""
    namespace: str = ""
    uid: str = ""
    generation: int = 0
    creation_timestamp: Time | None = None
    deletion_timestamp: Time | None = None
    labels: dict[str, str] = Field(default_factory=dict)
    annotations: dict[str, str] = Field(default_factory=dict)


class ObjectView[Spec: ApiModel, Status: ApiModel]:
    """A view of an object as the API server returns it. Its `kind` is ignored: the items of a list have none."""

    spec_model: type[Spec]
    status_model: type[Status]

    def __init__(self, raw: Mapping[str, Any] | None) -> None:
        self.raw = raw or {}
        self.metadata = view_as(ObjectMeta, self.raw.get("metadata"))
        self.spec = view_as(self.spec_model, self.raw.get("spec"))
        self.status = view_as(self.status_model, self.raw.get("status"))
        self._conditions: dict[str, Mapping[str, Any]] | None = None

    @property
    def is_deleting(self) -> bool:
        """Whether the object has a deletionTimestamp, even an unreadable one."""
        return "deletionTimestamp" in raw_json(self.metadata)

    def condition(self, type_: str) -> ApiCondition:
        """Return the condition of this type. If there is none, all its texts are empty."""
        return view_as(ApiCondition, self._condition_json(type_))

    def holds(self, type_: str) -> bool | None:
        """Return the status of a condition; None if it is Unknown or missing."""
        status = self._condition_json(type_).get("status")
        return status == "True" if status in ("True", "False") else None

    def _condition_json(self, type_: str) -> Mapping[str, Any]:
        if self._conditions is None:
            # Kubernetes fixes these names. A view of each condition would make this several times slower.
            listed = raw_json(self.status).get("conditions")
            self._conditions = {
                name: each
                for each in (reversed(listed) if isinstance(listed, (list, tuple)) else ())
                if isinstance(each, _MAPPING) and isinstance(name := each.get("type"), str)
            }
        return self._conditions.get(type_, {})


class CommonStatus(ApiModel):
    phase: Phase | None = None
    conditions: Conditions | None = None


class AnyKind(ObjectView[ApiModel, CommonStatus]):
    spec_model, status_model = ApiModel, CommonStatus


class BackupBank(ObjectView[BackupBankSpec, BackupBankStatus]):
    spec_model, status_model = BackupBankSpec, BackupBankStatus


class BankCheck(ObjectView[BankCheckSpec, BankCheckStatus]):
    spec_model, status_model = BankCheckSpec, BankCheckStatus


class RecoveryPoint(ObjectView[RecoveryPointSpec, RecoveryPointStatus]):
    spec_model, status_model = RecoveryPointSpec, RecoveryPointStatus


class VolumeBackup(ObjectView[VolumeBackupSpec, VolumeBackupStatus]):
    spec_model, status_model = VolumeBackupSpec, VolumeBackupStatus

    @property
    def volume_name(self) -> str:
        """The volume's name from the status or, until that has it, the spec or annotation. Empty if unknown."""
        if self.status.source:
            return self.status.source.name
        return self.spec.source.volume_name or self.metadata.annotations.get(VOLUME_NAME_ANNOTATION, "")


class VolumeBackupPolicy(ObjectView[VolumeBackupPolicySpec, VolumeBackupPolicyStatus]):
    spec_model, status_model = VolumeBackupPolicySpec, VolumeBackupPolicyStatus


class VolumeRestore(ObjectView[VolumeRestoreSpec, VolumeRestoreStatus]):
    spec_model, status_model = VolumeRestoreSpec, VolumeRestoreStatus


class VolumeStandby(ObjectView[VolumeStandbySpec, VolumeStandbyStatus]):
    spec_model, status_model = VolumeStandbySpec, VolumeStandbyStatus


class ClusterBackupBank(ObjectView[ClusterBackupBankSpec, ClusterBackupBankStatus]):
    spec_model, status_model = ClusterBackupBankSpec, ClusterBackupBankStatus


RunView = VolumeBackup | VolumeRestore
TaskView = VolumeBackup | VolumeRestore | BankCheck
"""The kinds that run once and have a phase."""
ResourceView = (
    BackupBank | BankCheck | RecoveryPoint | VolumeBackup | VolumeBackupPolicy | VolumeRestore | VolumeStandby
)

_BY_KIND: dict[str, type[ResourceView]] = {each.__name__: each for each in get_args(ResourceView)}


def view_by_kind(raw: Mapping[str, Any]) -> ResourceView:
    return _BY_KIND[raw["kind"]](raw)


# A class with a property for each field is made once for each model.


class _View:  # noqa: PLW1641 - JSON has no hash
    __slots__ = ("json",)

    def __init__(self, json: Mapping[str, Any]) -> None:
        self.json = json

    def __eq__(self, other: object) -> bool:
        return isinstance(other, type(self)) and self.json == other.json

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.json!r})"


class _FieldReader(NamedTuple):
    read: Callable[[Any], Any]
    """Converts a JSON value, or returns None if it has another type."""
    empty: Callable[[], Any]
    plain: type | None = None
    """Values of exactly this type are returned without `read`, which saves a call for most fields."""


@cache
def _view_class(model: type[ApiModel]) -> Any:
    fields = {name: _field_property(name, field) for name, field in model.model_fields.items()}
    return type(model.__name__, (_View,), {"__slots__": (), **fields})


def _field_property(name: str, info: FieldInfo) -> property:
    key = info.alias or name
    read, empty, plain = _reader_for(Annotated[(info.annotation, *info.metadata)] if info.metadata else info.annotation)
    default = None if info.is_required() else info.get_default(call_default_factory=True)
    if isinstance(default, ApiModel):
        default = view_as(type(default), default.model_dump(mode="json", by_alias=True, exclude_unset=True))
    needs_new_value = info.is_required() or isinstance(default, dict | list)

    def get(self: _View) -> Any:
        value = self.json.get(key)
        if type(value) is plain or (value is not None and (value := read(value)) is not None):
            return value
        return empty() if needs_new_value else default

    return property(get)


def _reader_for(type_: Any) -> _FieldReader:
    origin, arguments = get_origin(type_), get_args(type_)
    if origin is Annotated:
        is_converted = any(isinstance(each, BeforeValidator) for each in arguments)
        return _pydantic_reader(type_) if is_converted else _reader_for(arguments[0])
    if origin in (Union, UnionType):
        others = [each for each in arguments if each is not NoneType]
        return _reader_for(others[0])._replace(empty=NoneType) if len(others) == 1 else _pydantic_reader(type_)
    if origin is Literal:
        return _reader_for(type(arguments[0]))
    if origin is dict:
        return _map_reader(_reader_for(arguments[1]).read)
    if origin is list or (origin is tuple and arguments[-1] is ...):
        return _sequence_reader(origin, _reader_for(arguments[0]).read)
    return _single_value_reader(type_)


def _single_value_reader(type_: Any) -> _FieldReader:
    if type_ is str:
        return _FieldReader(lambda value: value if isinstance(value, str) else None, str, str)
    if type_ in (int, bool):
        return _FieldReader(lambda value: value if type(value) is type_ else None, type_, type_)
    if type_ is AwareDatetime:
        return _FieldReader(parse_time_or_none, lambda: EPOCH)
    if isinstance(type_, type) and issubclass(type_, Enum):
        members = {each.value: each for each in type_}
        return _FieldReader(lambda value: members.get(value, value) if isinstance(value, str) else None, str)
    if isinstance(type_, type) and issubclass(type_, ApiModel):
        part = _view_class(type_)
        return _FieldReader(lambda value: part(value) if isinstance(value, _MAPPING) else None, lambda: part({}))
    return _pydantic_reader(type_)


def _sequence_reader(sequence_type: Any, read_entry: Callable[[Any], Any]) -> _FieldReader:
    def read(value: Any) -> Any:
        if not isinstance(value, (list, tuple)):
            return None
        return sequence_type([each for each in map(read_entry, value) if each is not None])

    return _FieldReader(read, sequence_type)


def _map_reader(read_entry: Callable[[Any], Any]) -> _FieldReader:
    def read(value: Any) -> Any:
        if not isinstance(value, _MAPPING):
            return None
        return {key: found for key, each in value.items() if (found := read_entry(each)) is not None}

    return _FieldReader(read, dict)


def _pydantic_reader(type_: Any) -> _FieldReader:
    validate = TypeAdapter(type_).validate_python

    def read(value: Any) -> Any:
        try:
            return validate(value)
        except ValueError, TypeError:
            return None

    return _FieldReader(read, NoneType)
