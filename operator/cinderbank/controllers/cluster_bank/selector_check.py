"""Finds the parts of a ClusterBackupBank's selectors that no label can match. Pure functions.

Kubernetes refuses such selectors. The CRD cannot, because an object that an earlier release has accepted stays valid.
"""

from collections.abc import Iterable, Iterator

from cinderbank.api.cluster_backup_bank import ClusterBackupBankSpec
from cinderbank.errors import InvalidSpec
from cinderbank.runs.pvc.interface import is_object_name
from cinderbank.runs.pvc.metadata import is_label_key, is_label_value

INVALID_SELECTOR = "InvalidSelector"
_NAME_LABEL = "kubernetes.io/metadata.name"


def selector_error(spec: ClusterBackupBankSpec) -> InvalidSpec | None:
    """Return the first key or value that can never match, with its remedy."""
    for field, key, values in _requirements(spec):
        if problem := _why_no_match(key, values):
            message = f"{field}: {problem}. The namespaces that the rest of the selector matches are served"
            return InvalidSpec(message, reason=INVALID_SELECTOR)
    return None


def _requirements(spec: ClusterBackupBankSpec) -> Iterator[tuple[str, str, Iterable[str]]]:
    """Yield the field, the key and the values of each condition on a label."""
    for key, value in spec.namespace_selector.match_labels.items():
        yield "spec.namespaceSelector.matchLabels", key, [value]
    for index, requirement in enumerate(spec.namespace_selector.match_expressions):
        yield f"spec.namespaceSelector.matchExpressions[{index}]", requirement.key, requirement.values
    if spec.policy is not None and spec.policy.exclude is not None:
        for key, value in spec.policy.exclude.match_labels.items():
            yield "spec.policy.exclude.matchLabels", key, [value]


def _why_no_match(key: str, values: Iterable[str]) -> str:
    if not is_label_key(key):
        return f"no label can have the name {key[:320]!r}; write one such as team or example.org/team, without patterns"
    for value in values:
        if key == _NAME_LABEL and not _is_namespace_name(value):
            return (
                f"no namespace can have the name {value!r}; list each name in full and in lower case, or give the"
                " namespaces a label and select that"
            )
        if not is_label_value(value):
            return (
                f"no label can have the value {value!r}; list each value in full, with only letters, digits, -, _ and"
                " dots"
            )
    return ""


def _is_namespace_name(text: str) -> bool:
    return is_object_name(text) and "." not in text
