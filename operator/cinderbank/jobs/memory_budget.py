"""Gives a Kubernetes Job its memory budget.

The kubelet puts the container's resources into its environment, so they include what a LimitRange or a webhook has
set. They are not in the job file, because the image of an earlier release would refuse an unknown field.
"""

from collections.abc import Mapping
from typing import Any

from cinderbank.bank.store.resources import DEFAULT_BUDGET_BYTES
from cinderbank.errors import InvalidSpec

REQUEST_VARIABLE = "CINDERBANK_JOB_MEMORY_REQUEST_BYTES"
LIMIT_VARIABLE = "CINDERBANK_JOB_MEMORY_LIMIT_BYTES"
_MAX_SHARE_OF_LIMIT = 0.8
"""The limit also covers the kernel's socket buffers and the files in /tmp."""


def budget_variables() -> list[dict[str, Any]]:
    """Return the entries for `env` of the container. Without a limit, the kubelet reports the memory of the node."""
    return [
        {"name": REQUEST_VARIABLE, "valueFrom": {"resourceFieldRef": {"resource": "requests.memory"}}},
        {"name": LIMIT_VARIABLE, "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}},
    ]


def read_budget_bytes(environment: Mapping[str, str]) -> int:
    """Return the memory request, but at least the default, and always less than the limit. Raises InvalidSpec."""
    budget_bytes = max(DEFAULT_BUDGET_BYTES, _read_bytes(environment, REQUEST_VARIABLE))
    if limit_bytes := _read_bytes(environment, LIMIT_VARIABLE):
        return min(budget_bytes, int(_MAX_SHARE_OF_LIMIT * limit_bytes))
    return budget_bytes


def _read_bytes(environment: Mapping[str, str], name: str) -> int:
    text = environment.get(name) or "0"
    if not text.isdecimal():
        raise InvalidSpec(f"{name} is {text!r}; set it to a number of bytes, or remove it", reason="InvalidJob")
    return int(text)
