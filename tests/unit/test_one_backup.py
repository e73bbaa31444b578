"""One backup from the watch event to the commit record, without a test environment.

The operator and its transfer are the real ones; Keystone, Cinder, Glance, S3 and the API server are stand-ins.
"""

import base64
import json
import os
import sys
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from cinderbank.api.backup_bank import ACCESS_KEY_ID, SECRET_ACCESS_KEY
from cinderbank.app import Operator
from cinderbank.bank.bank import StoredBank
from cinderbank.config import Settings
from cinderbank.controllers.context.clouds import CLOUDS_YAML
from cinderbank.kube.objects import BACKUP_BANK, VOLUME_BACKUP
from cinderbank.kube.paths import object_path, secret_path
from tests.fakes.kube import FakeKube, Object
from tests.fakes.s3_server import BUCKET, CREDENTIALS, S3Server, serving
from tests.fakes.small_cloud import SmallCloud

SECONDS = 300
VOLUME = "11111111-2222-4333-8444-555555555555"


class NotifyingKube(FakeKube):
    """Says when the backup has ended."""

    def __init__(self) -> None:
        super().__init__()
        self.ended = threading.Event()

    def apply(self, path: str, body: Mapping[str, Any], field_manager: str) -> Object:
        answer = super().apply(path, body, field_manager)
        if body["status"].get("phase") in ("Completed", "Failed"):
            self.ended.set()
        return answer

    def secret(self, name: str, data: Mapping[str, str]) -> None:
        encoded = {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}
        self.put(secret_path("team", name), {"metadata": {"namespace": "team", "name": name}, "data": encoded})

    def add(self, kind: str, name: str, spec: Object, **status: Any) -> Object:
        body = {"kind": kind, "metadata": {"namespace": "team", "name": name}, "spec": spec, "status": status}
        return self.put(object_path(kind, "team", name), body)


@pytest.fixture
def store() -> Iterator[S3Server]:
    with serving() as server:
        yield server


@pytest.fixture
def cluster(store: S3Server) -> Iterator[NotifyingKube]:
    """With all that a backup needs: two Secrets and a BackupBank that was validated."""
    with SmallCloud([VOLUME]) as cloud:
        cluster = NotifyingKube()
        cluster.secret("openstack", {CLOUDS_YAML: json.dumps(cloud.clouds_yaml())})
        cluster.secret("s3", {ACCESS_KEY_ID: CREDENTIALS.access_key, SECRET_ACCESS_KEY: CREDENTIALS.secret_key})
        s3 = {"endpoint": store.url, "bucket": BUCKET, "credentialsSecretRef": {"name": "s3"}, "addressing": "Path"}
        bank_id = StoredBank(store.client(), "site-a").open().bank_id
        cluster.add(BACKUP_BANK, "main", {"site": "site-a", "s3": s3}, bankID=bank_id)
        yield cluster


def test_an_event_leads_to_a_committed_backup(
    cluster: NotifyingKube, store: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(filter(None, map(os.path.abspath, sys.path))))
    settings = Settings(namespaces=("team",), listen_port=0, listen_address="127.0.0.1")
    operator = Operator(settings, cluster, tmp_path, threading.Event())  # type: ignore[arg-type]
    spec = {
        "source": {"volumeID": VOLUME},
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "here"},
        "bankRef": {"name": "main"},
    }
    try:
        operator._on_event(False, cluster.add(VOLUME_BACKUP, "nightly", spec))
        operator._workers.start()
        cluster.ended.wait(SECONDS)
    finally:
        operator._queue.close()
        operator._workers.join(SECONDS)
        operator._probes._server.server_close()
    status = cluster.objects[object_path(VOLUME_BACKUP, "team", "nightly")]["status"]
    assert status["phase"] == "Completed", json.dumps(status, indent=1)
    assert any("/seals/" in key for key in store.store.objects)
