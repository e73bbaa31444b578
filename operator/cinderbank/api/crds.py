"""Generates the CRDs from the models. `make crds` writes them, and a test compares them."""

import hashlib
import json
from functools import partial
from typing import Any

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue
from pydantic_core import core_schema

from cinderbank.api.kinds import ALL_RESOURCES
from cinderbank.model import (
    CATEGORY,
    CEL_RULES_KEY,
    DEFAULTED_KEY,
    GROUP,
    NAME_RULE,
    VERSION,
    ApiModel,
    Column,
    Resource,
)
from cinderbank.text import kube_yaml
from cinderbank.text.docstrings import field_docstrings

HASH_ANNOTATION = f"{GROUP}/schema-hash"
"""Annotation of each CRD with the hash of its schema, to compare a cluster with the output of `cinderbank crds`."""

KEEP_ANNOTATIONS = {
    "helm.sh/resource-policy": "keep",
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}
"""Make Helm, Argo CD and Flux keep the CRDs on uninstall, because deleting a CRD deletes all its objects."""

HEADER = """\
# Generated from the models in operator/cinderbank by `make crds`.
# Do not edit: change the models, and run that.
"""


def render_crds() -> dict[str, str]:
    """Return the YAML text of every CRD by file name."""
    dump = partial(kube_yaml.dump, width=100, allow_unicode=True)
    return {f"{each.crd_name}.yaml": f"{HEADER}---\n{dump(build_crd(each))}" for each in ALL_RESOURCES}


def schema_hash(resource: Resource) -> str:
    text = json.dumps(_resource_schema(resource), sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def build_crd(resource: Resource) -> dict[str, Any]:
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": resource.crd_name,
            "labels": {"app.kubernetes.io/name": "cinderbank"},
            "annotations": {HASH_ANNOTATION: schema_hash(resource), **KEEP_ANNOTATIONS},
        },
        "spec": {
            "group": GROUP,
            "scope": "Namespaced" if resource.is_namespaced else "Cluster",
            "names": {
                "kind": resource.kind,
                "listKind": f"{resource.kind}List",
                "plural": resource.plural,
                "singular": resource.kind.lower(),
                "shortNames": [resource.short_name],
                # RecoveryPoints have no category: a thousand would hide the rest of `kubectl get cinderbank`.
                # With a cluster-scoped kind, that command would fail for teams.
                **({"categories": [CATEGORY]} if resource.is_namespaced and resource.kind != "RecoveryPoint" else {}),
            },
            "versions": [
                {
                    "name": VERSION,
                    "served": True,
                    "storage": True,
                    "subresources": {"status": {}},
                    "additionalPrinterColumns": [_printer_column(each) for each in resource.columns],
                    "schema": {"openAPIV3Schema": _resource_schema(resource)},
                }
            ],
        },
    }


def _printer_column(column: Column) -> dict[str, Any]:
    found: dict[str, Any] = {
        "name": column.name,
        "type": column.type,
        "description": column.description,
        "jsonPath": column.path,
    }
    return {**found, "priority": 1} if column.wide else found


def _resource_schema(resource: Resource) -> dict[str, Any]:
    status = structural_schema(resource.status)
    if resource.status_default:
        status["default"] = resource.status_default
    return {
        "description": resource.description,
        "type": "object",
        "required": ["spec"],
        "properties": {
            "apiVersion": {"description": f"{GROUP}/{VERSION}: group and version of this object.", "type": "string"},
            "kind": {"description": f"{resource.kind}: the kind of this object.", "type": "string"},
            "metadata": {"type": "object"},
            "spec": structural_schema(resource.spec),
            "status": status,
        },
        CEL_RULES_KEY: [NAME_RULE],
    }


def structural_schema(model: type[ApiModel]) -> dict[str, Any]:
    """Return the JSON Schema of `model` without $ref, null, title and other keywords that the API server refuses."""
    schema = model.model_json_schema(by_alias=True, schema_generator=_OpenApi3Generator, mode="validation")
    definitions = schema.pop("$defs", {})
    return _to_structural(schema, definitions)


class _OpenApi3Generator(GenerateJsonSchema):
    def model_schema(self, schema: core_schema.ModelSchema) -> JsonSchemaValue:
        """Describe each field by its docstring, unless it has an explicit description."""
        result = super().model_schema(schema)
        fields = schema["cls"].model_fields
        for name, text in field_docstrings(schema["cls"]).items():
            if name in fields and fields[name].description is None:
                result["properties"][fields[name].alias]["description"] = text
        return result

    def nullable_schema(self, schema: core_schema.NullableSchema) -> JsonSchemaValue:
        """Return the schema of the inner type, because Kubernetes omits a field instead of setting it to null."""
        return self.generate_inner(schema["schema"])


def _to_structural(schema: dict[str, Any], definitions: dict[str, Any]) -> dict[str, Any]:
    merged = _resolve_ref(schema, definitions)
    if isinstance(merged.get("default"), dict):
        # The API server accepts no null in a default, so keys without a value are left out.
        merged = {**merged, "default": _without_null(merged["default"])}
    result = {
        key: value
        for key, value in merged.items()
        # This drops the keyword `title`. A property named title is a key of `properties` and is not affected.
        if key != "title" and not (key == "default" and value in (None, False, 0, "", [], {}))
    }
    if "description" in result:
        result["description"] = result["description"].replace("\n", " ")
    # Empty defaults are dropped: they have no effect and cause differences between Git and the cluster.
    if "const" in result:
        result["enum"] = [result.pop("const")]
    if result.get("type") == "integer":
        result["format"] = "int64"
    if "properties" in result:
        result["properties"] = {name: _to_structural(part, definitions) for name, part in result["properties"].items()}
        for name, part in result["properties"].items():
            if part.pop(DEFAULTED_KEY, False):
                result["required"] = [each for each in result["required"] if each != name]
        if result.get("required") == []:
            del result["required"]
    for key in ("items", "additionalProperties"):
        if isinstance(result.get(key), dict):
            result[key] = _to_structural(result[key], definitions)
    return {key: result[key] for key in sorted(result, key=_keyword_sort_key)}


def _resolve_ref(schema: dict[str, Any], definitions: dict[str, Any]) -> dict[str, Any]:
    """Return `schema` with its $ref resolved. Its own keywords, such as a field's description, take precedence."""
    if "$ref" not in schema:
        return schema
    name = schema["$ref"].removeprefix("#/$defs/")
    own = {key: value for key, value in schema.items() if key != "$ref"}
    return {**_resolve_ref(definitions[name], definitions), **own}


def _without_null(default: dict[str, Any]) -> dict[str, Any]:
    return {
        key: _without_null(value) if isinstance(value, dict) else value
        for key, value in default.items()
        if value is not None
    }


_FIRST_KEYWORDS = ("description", "type", "format", "default", "enum")


def _keyword_sort_key(key: str) -> tuple[int, str]:
    if key in _FIRST_KEYWORDS:
        return _FIRST_KEYWORDS.index(key), ""
    last = ("required", "properties", CEL_RULES_KEY)
    return (len(_FIRST_KEYWORDS) + 1 + last.index(key), "") if key in last else (len(_FIRST_KEYWORDS), key)
