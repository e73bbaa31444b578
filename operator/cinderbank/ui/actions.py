"""What the page can ask for: lists, the plan of a restore, and its start. Nothing else reaches the API server."""

from __future__ import annotations

import secrets
import threading
import time
from contextlib import suppress
from dataclasses import asdict, replace
from typing import Annotated, Literal

from pydantic import Field

from cinderbank.api.kinds import PLURALS
from cinderbank.client.cluster import Cluster, credentials_named, credentials_of, credentials_text
from cinderbank.client.plan import plan
from cinderbank.errors import Conflict, Forbidden, InvalidSpec
from cinderbank.kube.objects import VOLUME_BACKUP, VOLUME_RESTORE, Raw
from cinderbank.model import GROUP, ApiModel, ObjectName
from cinderbank.ui.lists import Lists, lists_of
from cinderbank.ui.mirror import Mirror

FRESH_SECONDS = 10
"""Lists are computed again after this time even without a change: backups grow old."""


class View(ApiModel):
    lists: tuple[Literal["volumes", "backups", "activity", "running", "problems", "banks"], ...]
    search: str = ""
    start: int = 0
    size: Annotated[int, Field(ge=1, le=500)] = 50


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
        self._planned: dict[str, tuple[Cluster, Raw]] = {}

    def view(self, request: object) -> Raw:
        view = View.read(request, "request")
        state = self._mirror.state()  # before the items: a list that ends in between must not make them look complete
        lists = self._lists()
        pages = {name: lists.page(name, view.search, view.start, view.size) for name in view.lists}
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
        right = {"group": GROUP, "resource": PLURALS[VOLUME_RESTORE], "verb": "create", "namespace": backup.namespace}
        review = cluster.api.create(
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {"spec": {"resourceAttributes": right}}
        )
        credentials = ""
        with suppress(InvalidSpec, Forbidden):  # the user has to fill them in
            credentials = credentials_of(cluster.get(VOLUME_BACKUP, backup.name) or {})
            credentials = credentials or credentials_text(cluster.credentials(cluster.bank(backup.bank)))
        return {"allowed": review["status"]["allowed"], "credentials": credentials}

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
        name = planned.body["metadata"]["generateName"] + secrets.token_hex(4)
        self._planned[name] = cluster, {**planned.body, "metadata": {"name": name}}
        return {"restore": name, "plan": planned.row, "warnings": planned.warnings}

    def start(self, request: object) -> Raw:
        """Creates the restore of a plan. Its name is fixed, so a second click creates no second volume."""
        name = Start.read(request, "request").restore
        if name not in self._planned:
            raise InvalidSpec(f"there is no plan for restore {name!r}; show the plan first")
        cluster, body = self._planned[name]
        try:
            cluster.create(body)
        except Conflict:
            if cluster.get(VOLUME_RESTORE, name) is None:  # a ResourceQuota can cause a conflict, too
                raise
        return {"restore": name}
