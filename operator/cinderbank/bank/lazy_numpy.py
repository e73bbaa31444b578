"""numpy for the modules of bank/. It is imported at its first use, so a command that reads no index starts without it.

Do not use it while a module is imported: give a type alias with `type`, and a dtype as a list. `dataclass` and `NamedTuple`
evaluate the annotations of their fields, so use such an alias there.
"""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["np", "npt"]


class _LazyModule:
    """Unlike `importlib.util.LazyLoader`, this leaves `sys.modules` alone until the first use."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __getattr__(self, attribute: str) -> object:
        value = getattr(import_module(self._name), attribute)
        setattr(self, attribute, value)
        return value


if TYPE_CHECKING:
    import numpy as np
    import numpy.typing as npt
else:
    np = _LazyModule("numpy")
    npt = _LazyModule("numpy.typing")
