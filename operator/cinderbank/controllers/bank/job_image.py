"""Finds the container image of the operator's Jobs, which teams cannot read in its PodTemplate."""

import time

from cinderbank.api.bank_status import MAX_IMAGE_CHARACTERS
from cinderbank.controllers.context.clients import Context
from cinderbank.errors import CinderbankError
from cinderbank.kube.jobs import TEMPLATE
from cinderbank.kube.paths import namespace_path
from cinderbank.system.cache import TtlCache

_MAX_AGE_SECONDS = 60.0
"""The banks of all namespaces share one read."""


class JobImage:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._cache: TtlCache[str, str] = TtlCache(_MAX_AGE_SECONDS, _MAX_AGE_SECONDS, time.monotonic)

    def read(self, last_known: str | None) -> str | None:
        """Return the image, or None without a PodTemplate. A failed request must not fail the validation of a bank."""
        try:
            return self._cache.get(TEMPLATE, lambda _: self._read_template()) or None
        except CinderbankError:
            return last_known

    def _read_template(self) -> str:
        found = self._context.api.get(f"{namespace_path(self._context.devices.namespace)}/podtemplates/{TEMPLATE}")
        image: str = found["template"]["spec"]["containers"][0].get("image", "") if found else ""
        return image if len(image) <= MAX_IMAGE_CHARACTERS else ""
