"""What the page can ask for: lists, a restore, and the deeds of `deeds.py`. Nothing else reaches the API server."""

from __future__ import annotations

import threading
import time
from dataclasses import asdict, replace
from typing import Annotated, Literal

from pydantic import Field

from cinderbank.client.cluster import Cluster, credentials_named
from cinderbank.client.creation import create_once, with_name
from cinderbank.client.plan import plan
from cinderbank.kube.objects import VOLUME_RESTORE, Raw
from cinderbank.model import ApiModel, ObjectName
from cinderbank.ui.deeds import Deeds
from cinderbank.ui.lists import Lists, lists_of
from cinderbank.ui.mirror import Mirror
from cinderbank.ui.nights import DAY_SECONDS
from cinderbank.ui.plans import Plans, refusal, suggested_credentials

FRESH_SECONDS = 10
"""Lists are computed again after this time even without a change: backups grow old."""


class View(ApiModel):
    lists: tuple[Literal["volumes", "backups", "activity", "running", "problems", "banks", "policies"], ...]
    search: str = ""
    start: int = 0
    size: Annotated[int, Field(ge=1, le=500)] = 50
    volume: tuple[str, str] | None = None
    """Namespace and id of the only volume to show."""
    nights: Annotated[int, Field(ge=1, le=100)] = 14
    noon: Annotated[int, Field(ge=0, le=1 << 40)] | None = None
    """When the present night began where the user is. By default at noon UTC."""


class Backup(ApiModel):
    namespace: ObjectName
    bank: ObjectName
    site: str
    backup_id: str
    name: str = ""
    """Its VolumeBackup, if it has one."""


class Form(ApiModel):
    """The form of a restore. The API server checks the values."""

    backup: Backup
    credentials: str
    name: str = ""
    claim: str = ""
    volume_type: str = ""
    zone: str = ""
    salvage: bool = False

    def to_spec(self) -> Raw:
        backup = self.backup
        target = {
            "name": self.name,
            "volumeType": self.volume_type,
            "availabilityZone": self.zone,
            "persistentVolumeClaim": self.claim and {"name": self.claim},
        }
        return {
            "source": {"bank": {"bankRef": {"name": backup.bank}, "backupID": backup.backup_id, "site": backup.site}},
            "cloudCredentialsRef": credentials_named(self.credentials),
            "target": {field: value for field, value in target.items() if value},
            "salvage": self.salvage,
        }


class Start(ApiModel):
    restore: str


class Actions:
    """Each method takes the JSON of a request. It raises InvalidSpec, and what KubeApi raises. Thread-safe."""

    def __init__(self, cluster: Cluster, *, everywhere: bool) -> None:
        self._cluster = cluster
        self._mirror = Mirror(cluster, everywhere=everywhere)
        self._lock = threading.Lock()
        self._computed: tuple[object, Lists] | None = None
        self._restores = Plans()
        deeds = Deeds(cluster, self._lists)
        self.offer, self.propose, self.confirm = deeds.offer, deeds.propose, deeds.confirm

    def view(self, request: object) -> Raw:
        view = View.read(request, "request")
        state = self._mirror.state()  # before the items: a list that ends in between must not make them look complete
        lists = self._lists()
        pages = {name: lists.page(name, view.search, view.start, view.size, view.volume) for name in view.lists}
        noon = view.noon or (time.time() - DAY_SECONDS / 2) // DAY_SECONDS * DAY_SECONDS + DAY_SECONDS / 2
        if page := pages.get("volumes"):
            page["rows"] = [row | {"nights": lists.nights(row, noon, view.nights)} for row in page["rows"]]
        if page := pages.get("backups"):
            page["rows"] = [row | {"proofs": lists.proofs.of(row)} for row in page["rows"]]
        return {**state, "counts": lists.counts, "notes": lists.notes, "lists": pages}

    def _lists(self) -> Lists:
        with self._lock:
            now = time.time()
            version = self._mirror.changes, now // FRESH_SECONDS
            if self._computed is None or self._computed[0] != version:
                self._computed = version, lists_of(self._mirror.items(), now)
            return self._computed[1]

    def prepare(self, request: object) -> Raw:
        """Says whether the user may restore this backup, and suggests the credentials of the cloud."""
        backup = Backup.read(request, "request")
        cluster = replace(self._cluster, namespace=backup.namespace)
        is_allowed = not refusal(cluster, [("create", VOLUME_RESTORE)])
        return {"allowed": is_allowed, "credentials": suggested_credentials(cluster, backup.bank, backup.name)}

    def plan(self, request: object) -> Raw:
        """Waits for the operator's plan. If the restore is possible, the answer has its name for `start`."""
        form = Form.read(request, "request")
        cluster = replace(self._cluster, namespace=form.backup.namespace)
        [planned] = plan(cluster, {form.name: form.to_spec()})
        if planned.problem:
            return {"problem": asdict(planned.problem)}
        backup = form.backup
        planned = planned.noting(
            self._lists().warnings.get((backup.namespace, backup.bank, backup.site, backup.backup_id), ())
        )
        body = with_name(planned.body)
        name = body["metadata"]["name"]
        self._restores.keep(lambda: {"restore": create_once(cluster, body)["metadata"]["name"]}, name)
        return {"restore": name, "plan": planned.row, "warnings": planned.warnings}

    def start(self, request: object) -> Raw:
        """Creates the restore of a plan. Its name is fixed, so a second click creates no second volume."""
        return self._restores.start(Start.read(request, "request").restore)
