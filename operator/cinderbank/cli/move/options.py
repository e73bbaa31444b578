"""The typed options of `cinderbank move`."""

from dataclasses import dataclass

from cinderbank.cli.backends.options import FollowOptions
from cinderbank.cli.option_types import BankNameOptions, Pairs
from cinderbank.cli.restore.shared_options import MappingOptions


@dataclass(frozen=True, kw_only=True)
class MoveOptions(FollowOptions, BankNameOptions, MappingOptions):
    from_: str
    to: str
    all_namespaces: bool
    exclude_namespace: list[str]
    exclude_pvc: list[str]
    force_pvc: list[str]
    standby: str | None
    no_delta: bool
    set: Pairs

    @property
    def given_options(self) -> list[str]:
        """The options that decide what is moved, and how."""
        words = [f"--exclude-namespace={each}" for each in self.exclude_namespace]
        words += [f"--exclude-pvc={each}" for each in self.exclude_pvc]
        words += [f"--force-pvc={each}" for each in self.force_pvc]
        pairs = {"map-class": self.map_class, "map-type": self.map_type, "map-zone": self.map_zone, "set": self.set}
        for option, given in pairs.items():
            words += [f"--{option}={name}={value}" for name, value in given]
        if self.standby:
            words.append(f"--standby={self.standby}")
        if self.bank:
            words.append(f"--bank={self.bank}")
        if self.no_delta:
            words.append("--no-delta")
        return words
