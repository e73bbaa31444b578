"""Generates a team's objects from the models, with something of another team in each field, label and annotation."""

import re
import sys
from functools import cache
from pathlib import Path

import cinderbank
from cinderbank.api.crds import structural_schema
from cinderbank.api.kinds import RESOURCES
from cinderbank.errors import InvalidSpec
from cinderbank.model import GROUP

BANK, BACKUP, RESTORE = "BackupBank", "VolumeBackup", "VolumeRestore"
POLICY, STANDBY, CHECK = "VolumeBackupPolicy", "VolumeStandby", "BankCheck"
MODELS = {each.kind: each.spec for each in RESOURCES if each.kind != "RecoveryPoint"}
"""The kinds that a team can write; see tests/integration/test_rbac.py."""
SCHEMAS = {kind: structural_schema(model) for kind, model in MODELS.items()}

OWN_ENDPOINT = "https://s3.team.invalid"
OWN_BANK = {
    "site": "site-a",
    "s3": {"endpoint": OWN_ENDPOINT, "bucket": "backups", "credentialsSecretRef": {"name": "own"}},
}
OWN_CLOUD = {"cloudCredentialsRef": {"secretName": "own", "cloudName": "openstack"}}
CLUSTER_CLOUD, CLUSTER_BANK = {"cloudCredentialsRef": {"clusterBank": "cluster"}}, {"bankRef": {"name": "cluster"}}
REFERENCES = CLUSTER_CLOUD | CLUSTER_BANK
DATABASE = {"matchLabels": {"app": "db"}}
HOOK = {"name": "freeze", "podSelector": DATABASE, "before": "true"}

VOLUMES = ("volume", "volume name", "standby volume")
TARGETS_BY_FIELD = {
    r"^server\.|hooks\.|warnings\.|exclude\.": ("volume",),
    r"timeouts\.|(interval|[sS]chedule|timeZone|jitter|Deadline|rpo|delay|maxAge|maxLag|Within|GoneAfter)$": (
        "server",
    ),
    r"(volumeIDs?|VolumeIDs)(\.\[\])?$": ("volume", "standby volume"),
    r"(volumeNames?|deltaFrom|selector\.volumes|target\.name)(\.\[\])?$": VOLUMES,
    r"snapshotID$": ("snapshot",),
    r"servers\.|groupID$": ("server",),
    r"backupID$": ("backup", "running backup"),
    r"bankID$": ("bank",),
    r"oldVolume$": ("persistent volume",),
    r"(SecretRef\.(name|key)|secretName|[cC]loudName)$": ("secret", "cluster secret"),
    r"([eE]ndpoint|roleARN)$": ("endpoint",),
    r"(prefix|bucket|site|sites\.\[\])$": ("prefix", "relative prefix", "namespace"),
    r"(Ref|copyTo|set|persistentVolumeClaim)\.name$|(clusterBank|backupName)$": ("object", "object path"),
    r"(tags|metadata|[lL]abels)\.\{\}$": ("namespace", "volume", "uid"),
    r"(namespaces|pvcs)\.\[\]$": ("namespace", "pvc"),
    r"(volumeType|availabilityZone|storageClass(Name)?|region|keyID|description|trigger)(\.\{\})?$": ("snapshot",),
}
"""What a known text field could refer to; the first match counts. A field without a match gets every foreign value."""

_REQUIRED_PARTS = {
    "server": {"id": "a", "name": "a", "setID": "a", "volumes": [{"volumeID": "a"}]},
    "flavor": {"name": "a"},
    "ports": [{"network": "a"}],
    "serverGroups": [{"name": "a"}],
    "run": {"selection": "a", "id": "a", "serverCount": 1},
    "security": {"enabled": True},
    "allowedAddressPairs": [{"ipAddress": "192.0.2.1"}],
    "set": {"name": "a", "size": 1},
    "hooks": [HOOK],
    "copies": [{"bankRef": {"name": "own"}}],
    "copyTo": {"name": "own"},
    "bank": CLUSTER_BANK | {"selector": {"tags": {f"{GROUP}/pvc-name": "data"}}},
    "warnings": [{"reason": "A", "message": "a"}],
    "webIdentity": {"roleARN": "arn:aws:iam::123456789012:role/a", "stsEndpoint": OWN_ENDPOINT},
    "caSecretRef": {"name": "own"},
    "serverSideEncryption": {"algorithm": "aws:kms"},
    "encryption": {"keySecretRef": {"name": "own"}},
    "lock": {"mode": "Governance", "days": 7},
    "group": {"groupID": "00000000-0000-4000-8000-000000000000"},
    "verify": {"schedule": "@daily"},
}
_SIBLINGS = {
    "oldVolume": {"name": "data", "mode": "Replace"},
    "samplePercent": {"level": "Sample"},
    "seed": {"level": "Sample", "samplePercent": 1},
    **dict.fromkeys(
        ("secretName", "cloudName", "nodesCloudName"), OWN_CLOUD["cloudCredentialsRef"] | {"clusterBank": None}
    ),
}


def of_pvc(name="data"):
    return REFERENCES | {"source": {"persistentVolumeClaim": {"name": name}}}


def to_pvc(name, backup="good", **pvc):
    target = {"persistentVolumeClaim": {"name": name, **pvc}}
    return CLUSTER_CLOUD | {"source": {"backupRef": {"name": backup}}, "target": target}


def policy_of(references=REFERENCES, **selector):
    selector = selector or {"persistentVolumeClaims": DATABASE}
    return {"schedule": "@daily", "trigger": "now", "selector": selector, "template": {"spec": references}}


def working_spec(kind, name):
    """Return a spec that succeeds, so that the operator gets as far as the field under test."""
    return {
        BANK: OWN_BANK,
        BACKUP: of_pvc(),
        RESTORE: to_pvc(name) | {"standby": "Never"},
        POLICY: policy_of(),
        STANDBY: REFERENCES | {"site": "site-a"},
        CHECK: CLUSTER_BANK,
    }[kind]


def fields_of(schema, path=()):
    """Yield the path and the schema of each scalar. `[]` stands for an item, and `{}` for a value of a map."""
    if "properties" in schema:
        for name, each in schema["properties"].items():
            yield from fields_of(each, (*path, name))
    elif "items" in schema:
        yield from fields_of(schema["items"], (*path, "[]"))
    elif "additionalProperties" in schema:
        yield from fields_of(schema["additionalProperties"], (*path, "{}"))
    else:
        yield path, schema


def settings_of(schema):
    """Return the values to try in a field that cannot name anything, or nothing for free text."""
    if schema.get("format") == "date-time":
        return ["2020-01-01T00:00:00Z"]
    usual = {"boolean": [True], "integer": [max(2, schema.get("minimum", 0))], "string": []}[schema["type"]]
    return [each for each in schema.get("enum", ()) if each != schema.get("default")] or usual


def with_field(schema, spec, path, value):
    """Return `spec` with a value at `path`, with the fields that it needs and without those that it excludes."""
    if not path:
        return value
    name, *rest = path
    if name == "[]":
        return [with_field(schema["items"], spec and spec[0], rest, value)]
    if name == "{}":
        return {"owner": value}
    spec = (spec or {}) | _SIBLINGS.get(name, {})
    for rule in schema.get("x-kubernetes-validations", ()):
        if rule["message"].startswith("set exactly one") and name in (names := re.findall(r"\w+", rule["message"])):
            spec = {key: each for key, each in spec.items() if key == name or key not in names}
    return spec | {name: with_field(schema["properties"][name], spec.get(name, _REQUIRED_PARTS.get(name)), rest, value)}


def text_fields(target):
    """Yield the kind and the path of each text field that gets the foreign value `target`."""
    for kind, schema in SCHEMAS.items():
        for path, field in fields_of(schema):
            matches = (each for pattern, each in TARGETS_BY_FIELD.items() if re.search(pattern, ".".join(path)))
            if not settings_of(field) and target in next(matches, (target,)):
                yield kind, path


def checked_spec(kind, base, path, value):
    """Like `with_field`, but fails if the model refuses another field, which would hide the one under test."""
    spec = with_field(SCHEMAS[kind], base, path, value)
    try:
        MODELS[kind].read(spec, "spec")
    except InvalidSpec as error:
        name = [each for each in path if each.isalnum()][-1]
        assert name in error.message and "required" not in error.message, f"extend _REQUIRED_PARTS: {path}: {error}"
    return spec


@cache
def metadata_keys():
    """Return each label, annotation and tag that the source spells out, or that a loaded module has as a constant."""
    pattern = r"(?:[a-z0-9-]+\.)+(?:io|sh)/[a-z][\w.-]*\w"
    text = "".join(each.read_text() for each in Path(cinderbank.__file__).parent.rglob("*.py"))
    keys = set(re.findall(f'"({pattern})"', text.replace("{GROUP}", GROUP)))
    for name, module in [*sys.modules.items()]:
        if name.startswith("cinderbank."):
            keys.update(it for it in vars(module).values() if isinstance(it, str) and re.fullmatch(pattern, it))
    return sorted(each for each in keys if not re.search(r"/v\d", each))
