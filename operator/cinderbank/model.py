"""The base of all custom resource models: field names, validation rules and common field types.

Reading is lenient: unknown fields are dropped, because an older operator may meet a newer CRD. Writing is exact
(`dump`). The field `size_gib` is `sizeGiB` in Kubernetes. If a model has the field names of a dataclass,
`model_validate` creates the model from the dataclass, and `to` converts it back.
"""

import dataclasses
import re
from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import Annotated, Any, ClassVar, Final, Literal, Self

from pydantic import (
    AfterValidator,
    AwareDatetime,
    BaseModel,
    ConfigDict,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    PlainSerializer,
    TypeAdapter,
    ValidationError,
    WithJsonSchema,
    create_model,
    model_validator,
)
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import PydanticCustomError
from pydantic_core.core_schema import CoreSchema, no_info_after_validator_function

from cinderbank import facts
from cinderbank.errors import BrokenInvariant, InvalidSpec
from cinderbank.text.docstrings import inherit_docstrings
from cinderbank.text.durations import read_duration

CEL_RULES_KEY = "x-kubernetes-validations"

_ACRONYMS = {"id": "ID", "ids": "IDs", "gib": "GiB", "mib": "MiB", "arn": "ARN"}


def camel_case(field: str) -> str:
    """Convert `volume_id` to `volumeID`. As in Kubernetes, acronyms are in capitals, except at the start."""
    first, *rest = field.split("_")
    return first + "".join(_ACRONYMS.get(word, word.capitalize()) for word in rest)


class ApiModel(BaseModel):
    """Base class of every part of a spec or a status."""

    model_config = ConfigDict(
        alias_generator=camel_case,
        validate_by_name=True,
        validate_by_alias=True,
        extra="ignore",
        frozen=True,
        from_attributes=True,
        defer_build=True,  # a command uses few of the models that it imports
    )

    rules: ClassVar[tuple[dict[str, str], ...]] = ()
    """CEL validations of the whole object; see `rule`."""

    @classmethod
    def __get_pydantic_json_schema__(cls, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        schema = handler(core)
        if cls.rules:
            handler.resolve_ref_schema(schema)[CEL_RULES_KEY] = list(cls.rules)
        return schema

    @classmethod
    def read(cls, raw: object, where: str) -> Self:
        """Validate JSON from an API server or a file, and return the model. Raise InvalidSpec with the path of the
        first invalid field, prefixed by `where`, its value and the reason."""
        try:
            return cls.model_validate({} if raw is None else raw)
        except ValidationError as error:
            fault = error.errors(include_url=False)[0]
            path = ".".join([where, *map(str, fault["loc"])])
            value = "" if fault["type"] == "missing" else f" is {short_repr(fault['input'])}"
            raise InvalidSpec(f"{path}{value}: {fault['msg']}") from error

    @classmethod
    def values_of(cls, state: Any) -> dict[str, Any]:
        """Return the fields of the dataclass `state` by name. Raise BrokenInvariant for one that this model would drop.
        To rename a stored field, rename it in both, and give the model's field the stored name as its alias."""
        values = {each.name: getattr(state, each.name) for each in dataclasses.fields(state)}
        if unknown := values.keys() - cls.model_fields.keys():
            raise BrokenInvariant(f"{cls.__name__} cannot store {', '.join(sorted(unknown))} of {type(state).__name__}")
        return values

    def dump(self) -> dict[str, Any]:
        """Return the JSON that Kubernetes expects: camelCase names and no nulls."""
        return self.model_dump(mode="json", by_alias=True, exclude_none=True)

    def to[T](self, kind: type[T]) -> T:
        """Convert to a dataclass whose fields have the same names."""
        found: T = type_adapter(kind).validate_python(self.model_dump())
        return found


def model_with_fields_of(
    source: type[ApiModel], fields: Container[str], name: str, doc: str | None = None
) -> type[ApiModel]:
    """Return a new model with these fields of `source`, in its order and with its descriptions."""
    copies: dict[str, Any] = {key: (it.annotation, it) for key, it in source.model_fields.items() if key in fields}
    model: type[ApiModel] = create_model(name, __base__=ApiModel, __module__=source.__module__, __doc__=doc, **copies)
    inherit_docstrings(model, source)
    return model


type_adapter: Callable[[Any], TypeAdapter[Any]] = cache(TypeAdapter)
"""Returns the cached pydantic adapter of a type, which converts a dict to a dataclass."""


def short_repr(value: object, limit: int = 80) -> str:
    text = repr(value)
    return text if len(text) <= limit else text[: limit - 3] + "..."


def truncate_text(text: str, limit: int) -> str:
    """Truncate `text` to `limit` characters. The API server would refuse a status with a text that is too long."""
    return text if len(text) <= limit else text[: limit - 1] + "…"


def rule(cel: str, message: str, *, field: str | None = None) -> dict[str, str]:
    """Return a CEL validation rule. `message` is shown to the user, and `field` is the field that it refers to."""
    found = {"rule": cel, "message": message}
    if field is not None:
        found["fieldPath"] = f".{field}"
    return found


def immutable_rule(field: str, way_out: str, *, required: bool = False) -> dict[str, str]:
    """Return a CEL rule that forbids setting, changing or removing `field`. `way_out` is the advice in its message."""
    same = f"self.{field} == oldSelf.{field}"
    if not required:
        same = f"has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || {same})"
    return rule(same, f"{field} cannot be changed; {way_out}", field=field)


def set_once_rule(field: str, way_out: str) -> dict[str, str]:
    """Return a CEL rule that allows setting `field`, but forbids changing or removing it."""
    same = f"!has(oldSelf.{field}) || has(self.{field}) && self.{field} == oldSelf.{field}"
    return rule(same, f"{field} cannot be changed; {way_out}", field=field)


def exactly_one_rule(*fields: str) -> dict[str, str]:
    present = ", ".join(f"has(self.{field})" for field in fields)
    return rule(
        f"[{present}].filter(one, one).size() == 1", f"set exactly one of {', '.join(fields[:-1])} and {fields[-1]}"
    )


def one_way_rule(field: str, message: str) -> dict[str, str]:
    return rule(
        f"!(has(oldSelf.{field}) && oldSelf.{field}) || (has(self.{field}) && self.{field})", message, field=field
    )


@dataclass(frozen=True)
class FieldRule:
    """Adds a CEL rule to a field. Only the API server evaluates it."""

    cel: str
    message: str

    def __get_pydantic_json_schema__(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        schema = handler(core)
        return {**schema, CEL_RULES_KEY: [*schema.get(CEL_RULES_KEY, ()), rule(self.cel, self.message)]}


@dataclass(frozen=True)
class RegexRule:
    """A text that must match `regex`, checked by both the API server and the operator. It becomes a CEL rule, because
    the error of a schema's `pattern` shows only the regex. `regex` must contain neither a single quote (it becomes a
    raw CEL string) nor a top-level | (it is anchored)."""

    regex: str
    message: str

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        return no_info_after_validator_function(self._check, handler(source))

    def __get_pydantic_json_schema__(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        return FieldRule(f"self.matches(r'{self.regex}')", self.message).__get_pydantic_json_schema__(core, handler)

    def _check(self, text: str) -> str:
        # In RE2 $ matches only the end of the text; in Python also before a final newline.
        if re.fullmatch(self.regex.removeprefix("^").removesuffix("$"), text) is None:
            raise PydanticCustomError("pattern", "{why}", {"why": self.message})
        return text


@dataclass(frozen=True)
class TruncateTo:
    """Truncates a status field to `limit` characters, so that a long text from a cloud cannot invalidate the status."""

    limit: int

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        return no_info_after_validator_function(lambda text: truncate_text(text, self.limit), handler(source))

    def __get_pydantic_json_schema__(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        return {**handler(core), "maxLength": self.limit}


Count = Annotated[int, Field(ge=0)]
ShortText = Annotated[str, TruncateTo(1024)]
Text = Annotated[str, TruncateTo(32768)]


def kubernetes_time(at: datetime) -> str:
    """Format a time as RFC 3339 in UTC with Z, with microseconds only if there are any."""
    return at.astimezone(UTC).isoformat().replace("+00:00", "Z")


Time = Annotated[AwareDatetime, PlainSerializer(kubernetes_time, return_type=str, when_used="json")]
"""A point in time. It is written in UTC and without loss, so that reading returns the same value."""


def seconds_until(until: datetime, now: datetime, longest: timedelta) -> float:
    """Return the seconds until `until`, or 0 if it has passed. Also return 0 if it is more than `longest` away, because
    such a time was written while the clock was wrong."""
    return (until - now).total_seconds() if now < until <= now + longest else 0.0


_LABEL = "[a-z0-9]([a-z0-9-]*[a-z0-9])?"
UUID_PATTERN = "^[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}$"


def uuid_checks(message: str) -> tuple[object, ...]:
    return Field(max_length=36), RegexRule(UUID_PATTERN, message), AfterValidator(str.lower)


ObjectName = Annotated[
    str,
    Field(max_length=253),
    RegexRule(
        f"^{_LABEL}([.]{_LABEL})*$", "must be the name of a Kubernetes object in this namespace, such as openstack"
    ),
]
SiteName = Annotated[
    str,
    Field(max_length=63),
    RegexRule(f"^{_LABEL}$", "must be a short name of lower-case letters, digits and -, such as paris-1"),
]
VolumeUUID = Annotated[
    str, *uuid_checks("must be a volume's UUID as shown by `openstack volume list`; for a name use volumeName")
]
BackupULID = Annotated[
    str,
    Field(max_length=26),
    RegexRule(
        "^[0-9A-HJKMNP-TV-Z]{26}$",
        "must be a backup ID: 26 upper-case letters and digits, as in status.backupID of a VolumeBackup",
    ),
]
Tags = Annotated[
    dict[str, Annotated[str, Field(max_length=255)]],
    FieldRule("self.all(key, key.size() >= 1 && key.size() <= 63)", "a tag's name must have 1 to 63 characters"),
]
CloudID = Annotated[str, Field(max_length=64, pattern="^[A-Za-z0-9][A-Za-z0-9._-]*$")]
"""An id from a cloud. The pattern prevents a forged one from changing a URL."""

# --- durations, as Go and Kubernetes write them, and with days and weeks; ours are 1 second to 30 days ---

_DURATION_PATTERN = "^([0-9]{1,2}w([0-9]{1,2}d)?|[0-9]{1,2}d|[0-9]{1,7}[hms])([0-9]{1,7}[hms])*$"
_DURATION_MESSAGE = "must be a duration from 1s to 720h (30d) in w, d, h, m and s, such as 15m, 1h30m or 7d"
_MAX_DURATION = timedelta(days=30)
_CEL_SECONDS = (
    "duration('0s' + self.find('([0-9]+[hms])+$')).getSeconds()"
    " + 86400 * int('0' + self.find('[0-9]+d').replace('d', ''))"
    " + 604800 * int('0' + self.find('[0-9]+w').replace('w', ''))"
)
"""A duration in seconds, as a CEL expression. CEL's duration() supports neither days nor weeks."""

Duration = Annotated[
    str,
    Field(max_length=24),
    RegexRule(_DURATION_PATTERN, _DURATION_MESSAGE),
    WithJsonSchema(
        {
            "type": "string",
            "maxLength": 24,
            # One rule instead of two: duration() fails for another format, which would hide this message.
            CEL_RULES_KEY: [
                rule(
                    f"self.matches('{_DURATION_PATTERN}') && [{_CEL_SECONDS}].all(s, s >= 1 && s <= {_MAX_DURATION.total_seconds():.0f})",
                    _DURATION_MESSAGE,
                )
            ],
        }
    ),
]


def parse_duration(text: str, field: str) -> timedelta:
    """Parse a duration of 1 second to 30 days, such as `1h30m`. Raise InvalidSpec, naming `field`, if invalid."""
    found = read_duration(text) if re.fullmatch(_DURATION_PATTERN, text) else None
    if not found or found > _MAX_DURATION:
        raise InvalidSpec(f"{field} is {short_repr(text)}: {_DURATION_MESSAGE}")
    return found


# --- references to other objects: always in the same namespace, which separates tenants -----------

SecretKey = Annotated[
    str,
    Field(max_length=253),
    RegexRule("^[A-Za-z0-9._-]+$", "must be a key of the Secret: letters, digits, dots, - and _"),
]
CloudName = Annotated[
    str, Field(max_length=253), RegexRule("^[^ ]+$", "must be the name of an entry below `clouds:` in clouds.yaml")
]


_CREDENTIALS_MESSAGE: Final = "set either secretName and cloudName, or only clusterBank"
DEFAULTED_KEY = "x-defaulted"
DEFAULTED = Field(json_schema_extra={DEFAULTED_KEY: True})
"""Marks a required field that the CRD lets users omit, because the operator sets it before it reads the spec."""


class CloudCredentialsRef(ApiModel):
    """The cloud to use, and the Secret with its credentials."""

    rules = (
        rule(
            "has(self.clusterBank) ? !(has(self.secretName) || has(self.cloudName) || has(self.nodesCloudName))"
            " : has(self.secretName) && has(self.cloudName)",
            _CREDENTIALS_MESSAGE,
        ),
    )

    secret_name: ObjectName | None = None
    """Name of a Secret in this namespace that has the OpenStack credentials under the key clouds.yaml, in the standard
    format. For a private certificate authority, add its certificate (PEM) under the key cacert."""
    cloud_name: CloudName | None = None
    """Name of the entry under `clouds:` in clouds.yaml, for example openstack."""
    nodes_cloud_name: CloudName | None = None
    """Name of a second entry in the same clouds.yaml, for the project of the cluster's nodes. Set it to use the Device
    transport for volumes in another project. The temporary or new volume is then transferred to the nodes' project
    while it is attached."""
    cluster_bank: ObjectName | None = None
    """Name of a ClusterBackupBank whose credentials are used instead of a Secret. They reach only the PVCs of this
    namespace, and work only with the BackupBank of a ClusterBackupBank."""

    @model_validator(mode="after")
    def _require_one_source(self) -> Self:
        own = self.secret_name, self.cloud_name
        if any((*own, self.nodes_cloud_name)) if self.cluster_bank else not all(own):
            raise PydanticCustomError("one_source", _CREDENTIALS_MESSAGE)
        return self


class ObjectRef(ApiModel):
    """An object in the same namespace. The field that has this type says of which kind."""

    name: ObjectName
    """Name of an object in this namespace."""


class CASecretRef(ObjectRef):
    """A Secret with the certificate of a certificate authority."""

    key: SecretKey = "ca.crt"
    """Key of the Secret that contains the certificates (PEM)."""


# --- the definition of a kind; `api.crds` generates its CRD --------------------------------------

GROUP = "cinderbank.io"
VERSION = "v1alpha1"
API_VERSION = f"{GROUP}/{VERSION}"
FINALIZER = f"{GROUP}/protect"
CATEGORY = "cinderbank"

NAME_RULE = rule(
    "self.metadata.name.size() <= 63",
    "metadata.name must be at most 63 characters, so that it fits into labels and metrics",
)


@dataclass(frozen=True, slots=True)
class Column:
    """A column of `kubectl get`. `wide` ones are shown only with `-o wide`."""

    name: str
    path: str
    description: str
    type: str = "string"
    wide: bool = False


def condition_path(type_: str, part: str = "status") -> str:
    return f'.status.conditions[?(@.type=="{type_}")].{part}'


AGE_COLUMN = Column("Age", ".metadata.creationTimestamp", "Age of this object", type="date")
REASON_COLUMN = Column("Reason", condition_path("Ready", "reason"), "Reason of the Ready condition")
MESSAGE_COLUMN = Column("Message", condition_path("Ready", "message"), "Message of the Ready condition", wide=True)
# Not of type date: kubectl shows that as an age, and one in the future as <invalid>.
LOCKED_UNTIL_COLUMN = Column(
    "Locked-Until", ".status.lockedUntil", "When the Object Lock of the backup expires", wide=True
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Resource:
    kind: str
    plural: str
    short_name: str
    description: str
    spec: type[ApiModel]
    status: type[ApiModel]
    columns: tuple[Column, ...]
    status_default: dict[str, Any] = field(default_factory=dict)
    """The status of a new object, before the operator has seen it."""
    watched: bool = True
    """False for a kind that kopf does not watch: the operator does not work on it, or must run without access to it."""
    is_namespaced: bool = True

    @property
    def crd_name(self) -> str:
        return f"{self.plural}.{GROUP}"


class ApiCondition(ApiModel):
    """A standard Kubernetes condition, which `kubectl wait` and GitOps tools can read."""

    type: Annotated[str, Field(max_length=316)]
    """Type of the condition, such as Ready, Reconciling or Stalled."""
    status: Literal["True", "False", "Unknown"]
    """Status of the condition: True, False or Unknown."""
    reason: Annotated[str, Field(min_length=1), TruncateTo(1024)]
    """Machine-readable reason in CamelCase. It is stable, so scripts can rely on it."""
    message: Text
    """Human-readable explanation, including what to do. The wording may change in any release."""
    last_transition_time: Time
    """When the status of this condition last changed."""
    observed_generation: Count | None = None
    """The metadata.generation that this condition describes."""


Conditions = Annotated[
    tuple[ApiCondition, ...],
    Field(max_length=16, json_schema_extra={"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]}),
]

INITIAL_CONDITIONS = [
    {
        "type": "Ready",
        "status": "Unknown",
        "reason": "Pending",
        "message": "Waiting for the operator",
        "lastTransitionTime": "1970-01-01T00:00:00Z",
    }
]
"""Default of status.conditions. Without it, kstatus reports Current before the operator has seen the object."""


def find_condition(conditions: Iterable[ApiCondition] | None, type_: str) -> ApiCondition | None:
    return next((each for each in conditions or () if each.type == type_), None)


def merge_conditions(
    found: Iterable[facts.Condition], previous: object, generation: int, now: datetime
) -> tuple[ApiCondition, ...]:
    """Convert the conditions `found` to status.conditions. A condition whose status is unchanged keeps its
    lastTransitionTime from `previous`, the stored JSON, in which invalid entries are ignored."""
    since: dict[tuple[str, str], datetime] = {}
    for raw in previous if isinstance(previous, list | tuple) else ():
        with suppress(ValueError):  # includes pydantic's ValidationError
            old = ApiCondition.model_validate(raw)
            since[old.type, old.status] = old.last_transition_time
    return tuple(
        ApiCondition.model_validate(
            {
                "type": each.type,
                "status": each.status,
                "reason": each.reason or "Unknown",
                "message": each.message,
                "last_transition_time": since.get((each.type, each.status), now.replace(microsecond=0)),
                "observed_generation": generation,
            }
        )
        for each in found
    )
