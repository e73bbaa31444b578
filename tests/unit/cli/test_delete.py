"""`delete --all-backups` never takes a name for two unrelated volumes."""

import json

import pytest

from cinderbank import lineage
from cinderbank.text.mappings import deep_merge
from tests.ui import samples
from tests.unit.cli.test_lock_listings import shop  # noqa: F401 - a fixture

OLD, NEW = samples.volume_id("old"), samples.volume_id("new")


def put_backup(shop, kind, volume, metadata=None):  # noqa: F811
    """Add a backup of `volume`, made while it belonged to the PVC `data`."""
    if kind == "point":
        status = {"claim": "shop/data", "lineage": metadata}
        shop.put(samples.point(volume, 2), volume, status=status)
        return
    backup = deep_merge(samples.made(volume, 2, pvc="data"), {"status": {"source": {"metadata": metadata or {}}}})
    if kind == "running":
        backup["status"] |= {"phase": "Transferring", "outcome": None, "conditions": []}
    shop.put(backup, volume)


@pytest.mark.parametrize(("old", "new"), [("backup", "backup"), ("point", "backup"), ("backup", "running")])
def test_the_backups_of_a_new_pvc_with_the_same_name_stay(shop, old, new):  # noqa: F811
    put_backup(shop, old, "old")
    put_backup(shop, new, "new")
    said = shop.run("delete data --all-backups --dry-run", 64)
    assert OLD in said and NEW in said
    [deletion] = json.loads(shop.run(f"delete {OLD} --all-backups --dry-run -o json"))["deletions"]
    assert deletion["name"].endswith("/old")


@pytest.mark.parametrize("kind", ["backup", "point"])
def test_a_pvc_that_was_rolled_back_is_still_one_pvc(shop, kind):  # noqa: F811
    put_backup(shop, kind, "old")
    put_backup(shop, kind, "new", {lineage.RESTORED_FROM: OLD, lineage.ORIGIN: OLD})
    assert len(json.loads(shop.run("delete data --all-backups --dry-run -o json"))["deletions"]) == 2
