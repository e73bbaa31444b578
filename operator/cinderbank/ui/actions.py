"""The routes of the web UI: lists, restores, and the changes in `mutations.py`. Nothing else reaches the API server."""

import math
import threading
import time
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from typing import Annotated, Literal

from pydantic import Field

from cinderbank.api.view import BackupBank
from cinderbank.client.catalog.sync import request_sync, sync_and_wait
from cinderbank.client.cluster import Cluster, parse_credentials
from cinderbank.client.creation import with_name
from cinderbank.client.dry_runs import check_with_operator
from cinderbank.client.restore.planner import check_named, start_restores
from cinderbank.client.run_specs import UserRestoreRequest, restore_spec
from cinderbank.client.volumes.gaps import Gap
from cinderbank.errors import Forbidden
from cinderbank.kube.objects import BACKUP_BANK, Raw
from cinderbank.model import ApiModel, ObjectName
from cinderbank.ui.backup_history import DAY_SECONDS
from cinderbank.ui.file_browser import BackupLocation
from cinderbank.ui.lists import Lists, Row, build_lists
from cinderbank.ui.mutations import Mutations
from cinderbank.ui.object_cache import ObjectCache
from cinderbank.ui.permissions import RESTORE_PERMISSIONS, SYNC_PERMISSIONS, find_refusals, may_do_everything
from cinderbank.ui.plans import Plans, missing_permission, suggested_credentials
from cinderbank.ui.project_cache import ProjectCache
from cinderbank.ui.restore_names import suggested_names, volume_names
from cinderbank.ui.wording import for_the_page

LIST_CACHE_SECONDS = 10
"""Lists are computed again after this time even without a change: backups grow old."""
MAX_OFFERED_PROJECTS = 5
MAX_SYNCS = 20
"""One refresh makes the operator list at most this many banks."""


class ViewRequest(ApiModel):
    lists: tuple[
        Literal[
            "volumes",
            "backups",
            "activity",
            "running",
            "problems",
            "banks",
            "policies",
            "standbys",
            "clusterBanks",
            "retained",
        ],
        ...,
    ]
    search: str = ""
    start: int = 0
    size: Annotated[int, Field(ge=1, le=500)] = 50
    volume: tuple[str, str] | None = None
    """Namespace and id of the only volume to show."""
    only: Literal["protected", "atRisk", "otherSites"] | None = None
    """The count whose volumes to show."""
    days: Annotated[int, Field(ge=1, le=100)] = Field(alias="nights", default=14)
    noon: Annotated[int, Field(ge=0, le=1 << 40)] | None = None
    """The user's last noon (default: UTC), when the last day of the history began. `days` counts those days."""


class BackupToRestore(BackupLocation):
    name: str = ""
    """Its VolumeBackup, if it has one."""


class RestoreForm(ApiModel):
    backup: BackupToRestore
    credentials: str
    name: str = ""
    pvc: str = Field(alias="claim", default="")
    volume_type: str = ""
    zone: str = ""
    salvage: bool = False
    keep_standby: bool = False
    newest_of: str = ""
    """The id of a volume. The operator then takes its newest backup in the bank, instead of the one that was listed."""

    def to_spec(self) -> Raw:
        backup = self.backup
        request = UserRestoreRequest(
            name=self.name or None,
            volume_type=self.volume_type or None,
            availability_zone=self.zone or None,
            to_pvc=self.pvc or None,
        )
        selection: Raw = {"backupID": backup.backup_id, "site": backup.site}
        if self.newest_of:
            selection = {"selector": {"volumeID": self.newest_of, "site": backup.site}}
        source = {"bank": {"bankRef": {"name": backup.bank}, **selection}}
        request.standby = "never" if self.keep_standby else None
        return restore_spec(request, source, parse_credentials(self.credentials)) | {"salvage": self.salvage}


class StartRequest(ApiModel):
    restore: str


class NamespaceRequest(ApiModel):
    namespace: ObjectName


class RefreshRequest(ApiModel):
    namespace: ObjectName | None = None
    older_than_seconds: Annotated[int, Field(ge=0, le=DAY_SECONDS)] = 0


class Actions:
    """Each method takes the JSON of a request. It raises InvalidSpec, and what KubeApi raises. Thread-safe."""

    def __init__(self, cluster: Cluster, *, everywhere: bool) -> None:
        self._cluster = cluster
        self._cache = ObjectCache(cluster, everywhere=everywhere)
        self._projects = ProjectCache(cluster)
        threading.Thread(target=self._projects.follow, name="projects", daemon=True).start()
        self._lock = threading.Lock()
        self._cached_lists: tuple[object, Lists] | None = None
        self._restores = Plans()
        mutations = Mutations(cluster, self._lists)
        self.offer, self.propose, self.confirm = mutations.offer, mutations.propose, mutations.confirm

    def view(self, request: object) -> Raw:
        view = ViewRequest.read(request, "request")
        state = self._cache.state()  # before the items: a list that ends in between must not make them look complete
        self._projects.keep_current()
        lists = self._lists()
        pages = {
            name: lists.page(name, view.search, view.start, view.size, view.volume, view.only) for name in view.lists
        }
        noon = view.noon or (time.time() - DAY_SECONDS / 2) // DAY_SECONDS * DAY_SECONDS + DAY_SECONDS / 2
        if page := pages.get("volumes"):
            page["rows"] = [row | {"nights": lists.days(row, noon, view.days)} for row in page["rows"]]
        if page := pages.get("backups"):
            page["rows"] = [row | {"proofs": lists.proofs.of(row)} for row in page["rows"]]
        oldest = next(iter(self._banks_by_sync_time(view.volume[0] if view.volume else None)), None)
        return {
            **state,
            "counts": lists.counts,
            "gaps": [self._gap_row(each) for each in lists.overview.gaps],
            "notes": lists.notes,
            "lists": pages,
            "oldestCatalog": oldest,
            "bankNamespaces": len({row["namespace"] for row in lists.rows["banks"]}),
        }

    def _gap_row(self, gap: Gap) -> Raw:
        """Add why Cinder has not closed the gap: it has failed, is being asked, or was not asked (`unread`)."""
        readings = self._projects.readings()
        followed = (readings[each] for each in gap.namespaces if each in readings)
        return {
            "text": gap.message,
            "details": [each.failure or "Asking Cinder …" for each in followed if each.volumes is None],
            "unread": [each for each in gap.namespaces if each not in readings][:MAX_OFFERED_PROJECTS],
        }

    def read_project(self, request: object) -> Raw:
        """List the volumes of a namespace's project from now on. The next view has them, or the reason why not."""
        self._projects.read(NamespaceRequest.read(request, "request").namespace)
        return {}

    def permissions(self, request: object) -> Raw:
        """Return why the user may not use a button in this namespace, for each such button."""
        cluster = replace(self._cluster, namespace=NamespaceRequest.read(request, "request").namespace)
        if may_do_everything(cluster):
            return {"isAdministrator": True, "refusals": {}}
        items = self._lists().overview.objects[BACKUP_BANK]
        banks = [BackupBank(each.raw) for each in items if each.namespace == cluster.namespace]
        return {"isAdministrator": False, "refusals": find_refusals(cluster, banks)}

    def _banks_by_sync_time(self, namespace: str | None) -> list[Row]:
        rows = (row for row in self._lists().rows["banks"] if namespace in (None, row["namespace"]))
        return sorted(rows, key=lambda row: row["syncedAt"])

    def refresh(self, request: object) -> Raw:
        """Request a sync of the oldest catalogs, without waiting. The watches then update the lists."""
        options = RefreshRequest.read(request, "request")
        since = time.time() - options.older_than_seconds if options.older_than_seconds else math.inf
        due = [row for row in self._banks_by_sync_time(options.namespace) if row["canSync"] and row["syncedAt"] < since]
        requested, refused = 0, ""
        for row in due[:MAX_SYNCS]:
            cluster = replace(self._cluster, namespace=row["namespace"])
            if denial := missing_permission(cluster, SYNC_PERMISSIONS):
                refused = denial
            elif row["isSyncing"] and options.older_than_seconds:
                continue  # opening a list must not hide for how long the operator has not answered
            elif bank := cluster.get(BACKUP_BANK, row["name"]):
                request_sync(cluster, bank)
                requested += 1
        return {"requested": requested, "refusal": refused}

    def _lists(self) -> Lists:
        with self._lock:
            now = time.time()
            version = self._cache.changes, self._projects.changes, now // LIST_CACHE_SECONDS
            if self._cached_lists is None or self._cached_lists[0] != version:
                readings = self._projects.readings().items()
                projects = {namespace: each.volumes for namespace, each in readings if each.volumes is not None}
                surroundings = replace(self._cache.surroundings.current, projects=projects)
                self._cached_lists = version, build_lists(self._cache.items(), now, surroundings)
            return self._cached_lists[1]

    def prepare(self, request: object) -> Raw:
        """Return the permission that the user lacks for a restore, or else suggested values for its form."""
        backup = BackupToRestore.read(request, "request")
        cluster = replace(self._cluster, namespace=backup.namespace)
        if denial := missing_permission(cluster, RESTORE_PERMISSIONS):
            return {"refusal": denial}
        names = suggested_names(self._lists(), backup)
        return {**names, "credentials": suggested_credentials(cluster, backup.bank, backup.name)}

    def plan(self, request: object) -> Raw:
        """Plan a restore with a dry run of the operator. If it is possible, the response has its name for `start`."""
        form = RestoreForm.read(request, "request")
        cluster = replace(self._cluster, namespace=form.backup.namespace)
        outdated = _sync_catalog(cluster, form.backup.bank) if form.newest_of else []
        [planned] = check_named(partial(check_with_operator, cluster), {form.name: form.to_spec()})
        if planned.problem:
            return {"problem": asdict(for_the_page(planned.problem))}
        backup = form.backup
        chosen = planned.row["backupID"]
        planned = planned.noting(self._lists().warnings.get((backup.namespace, backup.bank, backup.site, chosen), ()))
        body = with_name(planned.body)
        name = body["metadata"]["name"]
        self._restores.keep(lambda: {"restore": next(start_restores(cluster, [body]))["metadata"]["name"]}, name)
        if chosen != backup.backup_id:
            outdated.append("The list showed another backup. This is the newest usable one that the bank has now.")
        warnings = [*planned.warnings, *outdated]
        if planned.row["target"] in volume_names(self._lists()):
            warnings.append(
                f"Another volume is named {planned.row['target']}, or was restored under that name. With two of them, a"
                " backup by name fails, and a policy that selects the name backs up both. Choose another name."
            )
        return {"restore": name, "plan": planned.row, "warnings": warnings}

    def start(self, request: object) -> Raw:
        """Create the restore of a plan. Its name is fixed, so a second click creates no second volume."""
        return self._restores.start(StartRequest.read(request, "request").restore)


def _sync_catalog(cluster: Cluster, name: str) -> list[str]:
    """Sync a bank's catalog and return warnings. Only the catalog shows that the chosen volume has been replaced."""
    with suppress(Forbidden):
        if bank := cluster.get(BACKUP_BANK, name):
            return [each.message for each in sync_and_wait(cluster, bank).warnings]
    return []
