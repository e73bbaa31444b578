"""Part `page`: how long a person waits for `cinderbank ui`, with a real API server and a real browser."""

import base64
import json
import tempfile
import time
import uuid
from dataclasses import replace
from pathlib import Path

from cinderbank.api.kinds import PLURALS
from cinderbank.kube.paths import object_path
from tests.bench import names
from tests.bench.bench import Bench
from tests.bench.cost import Watch
from tests.bench.measurement import Measurement
from tests.environment import apt, kubernetes, loopback
from tests.environment.cluster import Cluster
from tests.fixtures.cloud import until
from tests.fixtures.namespace import Object
from tests.ui import samples
from tests.ui.api_server import api_server
from tests.ui.browser import PACKAGES, Browser
from tests.ui.command import command, store

NAMESPACE = "large"
DAYS = 20
REAL_BYTES = 6656
"""The JSON of a VolumeBackup that a policy has made on the test environment."""
LOOK_SECONDS = 0.02


def run(bench: Bench, stage: None) -> None:
    volumes = 50 if bench.options.quick else 500
    with tempfile.TemporaryDirectory() as folder, api_server(Path(folder)) as test_env:
        apt.ensure(test_env, PACKAGES)
        cluster = kubernetes.cluster(test_env, "a")
        _fill(cluster, volumes)
        browser = Browser(LOOK_SECONDS)
        try:
            browser.screen(1060, 965)
            for turn in range(bench.options.rounds):
                browser.driver.get("about:blank")
                bench.calibrate()
                _visit(bench, cluster, browser, volumes, Measurement("", names.OWN, f"{volumes * DAYS:,}", turn))
        finally:
            browser.driver.quit()


def _visit(bench: Bench, cluster: Cluster, browser: Browser, volumes: int, about: Measurement) -> None:
    """The browser runs already, as a person's does."""

    def note(action: str, began: float, text: str, selector: str) -> None:
        browser.wait(text, selector)
        seconds = round(time.monotonic() - began, 2)
        watch.look()
        cost = {"mover_cpu_seconds": round(watch.cpu_seconds, 2), "peak_mib": round(watch.peak_mib, 1)}
        bench.note(replace(about, action=action, seconds=seconds, **cost))

    pids: list[str] = []
    watch, started = Watch(lambda _: True, lambda: pids), time.monotonic()
    with command(cluster.kubeconfig, "-n", NAMESPACE) as ui:
        pids.append(str(ui.process.pid))
        browser.driver.get(ui.link())
        note(names.FIRST_ROWS, started, "volume-", "#volumes")
        note(names.ALL_READ, started, "No policy", "#volumes")
        began = time.monotonic()
        browser.driver.refresh()
        note(names.RELOAD, began, f"Volumes {volumes}", "#volumes")
        began = time.monotonic()
        browser.driver.find_element("link text", "Backups").click()
        note(names.OTHER_LIST, began, f"Backups {about.case}", "#backups")
        began = time.monotonic()
        browser.press("/", "volume-007")
        note(names.SEARCH, began, f"Backups {DAYS} ", "#backups")
        path = store(cluster, NAMESPACE, samples.made("volume-007", 0.5))
        note(names.CHANGE, time.monotonic(), f"Backups {DAYS + 1} ", "#backups")
        cluster.request("DELETE", path)


def _fill(cluster: Cluster, volumes: int) -> None:
    """Each volume gets DAYS VolumeBackups and two RecoveryPoints."""
    cluster.run_kubectl("create", "namespace", NAMESPACE)
    path = store(cluster, NAMESPACE, samples.made("pattern", 1))
    managed = {"managedFields": cluster.request("GET", path)["metadata"]["managedFields"]}
    cluster.request("DELETE", path)
    for volume in (f"volume-{number:03}" for number in range(volumes)):
        backups = [_as_large_as_real(samples.made(volume, 1 + 24 * day, 300), managed) for day in range(DAYS)]
        _put_into_etcd(cluster, [*backups, samples.point(volume, 1), samples.point(volume, 25)])
    last = object_path("VolumeBackup", NAMESPACE, backups[-1]["metadata"]["name"])
    cached = f"{cluster.server}{last}?resourceVersion=0"
    until(lambda: loopback.answers(cached, cluster.admin_context()), 600, "the cache of the API server")


def _as_large_as_real(backup: Object, metadata: Object) -> Object:
    """It grows by many small fields, as one long text would be read faster."""
    backup["metadata"] |= metadata
    backup["status"]["conditions"] += [
        samples.condition(each, "Committed", "the backup is in the bank", holds=each not in ("Reconciling", "Stalled"))
        for each in ("Reconciling", "Stalled", "Accepted", "Banked", "CleanedUp")
    ]
    missing = REAL_BYTES - len(json.dumps(backup))
    backup["status"]["source"]["imageMetadata"] = {f"property-{each:03}": "a value" for each in range(missing // 27)}
    return backup


def _put_into_etcd(cluster: Cluster, objects: list[Object]) -> None:
    """Through the API server, 10,000 objects with a status would take minutes."""

    def put(raw: Object) -> Object:
        metadata = {**raw["metadata"], "namespace": NAMESPACE, "uid": str(uuid.uuid4())}
        key = f"/registry/cinderbank.io/{PLURALS[raw['kind']]}/{NAMESPACE}/{metadata['name']}"
        pair = {"key": key, "value": json.dumps({**raw, "metadata": metadata})}
        return {"requestPut": {name: base64.b64encode(text.encode()).decode() for name, text in pair.items()}}

    url = f"http://127.0.0.1:{cluster.port('etcd-client')}/v3/kv/txn"
    assert loopback.request("POST", url, body=json.dumps({"success": list(map(put, objects))}).encode()).status == 200
