"""Writes YAML that means the same to kubectl as to PyYAML: manifests, CRDs and kubeconfigs."""

import re
from typing import Any

import yaml

_TYPED_IN_GO = re.compile(
    r"""[yn]
    | [-+]? (0x[0-9a-f]+ | 0o[0-7]+ | 0b[-+]?[01]+ | (\.\d+ | \d+(\.\d*)?) (e[-+]?\d+)?)
    | \d{4}-\d\d?-\d\d? ([t\ ].*)?""",
    re.VERBOSE | re.IGNORECASE | re.ASCII,
)
"""Booleans, numbers (without their underscores) and timestamps of go-yaml. PyYAML quotes only some of them."""


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        """Repeat equal parts instead of writing anchors, as Kubernetes tools do."""
        return True


def _represent_text(dumper: _Dumper, text: str) -> yaml.ScalarNode:
    style = "'" if _TYPED_IN_GO.fullmatch(text.replace("_", "")) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style)


_Dumper.add_representer(str, _represent_text)


def dump(*documents: object, width: int = 80, allow_unicode: bool = False) -> str:
    """Return the documents as YAML, with their keys in the given order. Without `allow_unicode` it is ASCII."""
    return yaml.dump_all(documents, Dumper=_Dumper, sort_keys=False, width=width, allow_unicode=allow_unicode)
