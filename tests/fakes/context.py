"""The context of the reconcilers, with an API server in memory."""

from dataclasses import fields
from typing import Any

from cinderbank.controllers.context.clients import Context, DeviceSettings
from cinderbank.controllers.context.owner_cache import OwnerCache
from cinderbank.controllers.context.protection_reports import ProtectionReports
from cinderbank.controllers.context.restore_index import RestoreIndex
from cinderbank.kube.inventory import ResourceInventory
from cinderbank.kube.objects import Raw
from cinderbank.kube.work_queue import RunQueue
from cinderbank.system.cache import Cache
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube


class FakeContext(Context):
    """Writes statuses into the given objects, and records Events and metrics. A test supplies clouds, banks and jobs,
    and may replace methods of this class."""

    def __init__(self, **given: Any) -> None:
        self.said: list[tuple[str, bool]] = []
        """Reasons of Events, and whether each is a warning."""
        self.errors: list[str] = []
        names = {each.name for each in fields(Context)}
        usual: dict[str, Any] = {
            **dict.fromkeys(names),
            "api": FakeKube(),
            "writer": self,
            "events": self,
            "metrics": self,
            "inventory": ResourceInventory(),
            "clock": FakeClock(),
            "transfer_slots": 1,
            "run_queue": RunQueue(1, lambda key: None),
            "retry_seconds": 60.0,
            "csi_auth_urls": (),
            "devices": DeviceSettings(),
            "owner_cache": OwnerCache(),
            "origins": Cache(1000),
            "protection_reports": ProtectionReports(),
            "pvc_restores": RestoreIndex(),
        }
        super().__init__(**usual | {name: given[name] for name in given.keys() & names})
        for name in given.keys() - names:
            setattr(self, name, given[name])

    def job_access(self, *opened: Any, **target: Any) -> Any:
        """No job of a test reaches a bank by itself."""

    # kube.status_writer.StatusWriter

    def write_if_worth_it(self, raw: Raw, status: dict[str, Any]) -> None:
        raw["status"] = status

    # kube.status_writer.KubeEvents

    def say(self, about: Raw, reason: str, message: str, *, warning: bool = False) -> None:
        self.said.append((reason, warning))

    # metrics.Metrics

    def error(self, reason: str) -> None:
        self.errors.append(reason)
