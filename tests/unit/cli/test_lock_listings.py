"""`get`, `describe` and `delete` say until when a backup is locked, and treat a BackupBank with `at` as ReadOnly."""

import json
import re
import shlex

import pytest

from cinderbank import cli
from cinderbank.api.recovery_point import BACKUP_ID_LABEL, BANK_LABEL
from cinderbank.client.cluster import Cluster
from cinderbank.errors import InvalidSpec
from cinderbank.kube.paths import object_path
from cinderbank.text.mappings import deep_merge
from tests.fakes.kube_server import WatchedKube, serving
from tests.ui import samples
from tests.ui.samples import ago

LATER, MUCH_LATER, EARLIER = ago(-48), ago(-96), ago(48)
ID = samples.backup_id("db", 2)


def shown(moment):
    return moment.replace("T", " ")


class LockedBackups:
    def __init__(self, kube, capsys):
        self.kube, self._capsys = kube, capsys

    def put(self, raw, name, **changes):
        raw = deep_merge(deep_merge(raw, changes), {"metadata": {"name": name, "uid": name}})
        self.kube.put(object_path(raw["kind"], "shop", name), raw)

    def bank(self, name="main", **spec):
        self.put(samples.bank(), name, spec={"accessMode": "ReadWrite", **spec})

    def backup(self, until=None, name="db", **changes):
        self.put(deep_merge(samples.made("db", 2), {"status": {"lockedUntil": until}}), name, **changes)

    def point(self, until=None, bank="main", name=None):
        labels = {BANK_LABEL: bank, BACKUP_ID_LABEL: ID}
        changes = {
            "metadata": {"labels": labels},
            "spec": {"bankRef": {"name": bank}},
            "status": {"lockedUntil": until},
        }
        self.put(samples.point("db", 2), name or f"{bank}-db", **changes)

    def run(self, words, code=0):
        found = cli.main([*shlex.split(words), "-n", "shop", "--kubeconfig", "kubeconfig"])
        said = self._capsys.readouterr()
        assert found == code, said
        return said.err if code else said.out


@pytest.fixture
def shop(bank_file, tmp_path, capsys, monkeypatch):
    monkeypatch.delenv("CINDERBANK_BANK_FILE")
    with serving(kube := WatchedKube()) as kubeconfig:
        (tmp_path / "kubeconfig").write_text(json.dumps(kubeconfig))
        found = LockedBackups(kube, capsys)
        found.bank()
        yield found


@pytest.mark.parametrize("kind", ["backup", "point"])
def test_the_column_comes_with_the_first_lock_and_the_json_always_has_the_key(shop, kind):
    put = getattr(shop, kind)
    put(name="a")
    assert "LOCK" not in shop.run(f"get {kind}s") + shop.run(f"get {kind}s -o wide")
    put(LATER, name="b")
    put(EARLIER, name="c")
    head, _, locked, ended = shop.run(f"get {kind}s").splitlines()
    column = head.index("LOCKED-UNTIL")
    assert locked[column:].startswith(shown(LATER)) and ended[column:].startswith(f"ended {shown(EARLIER)}")
    items = json.loads(shop.run(f"get {kind}s -o json"))["items"]
    assert [each["status"]["lockedUntil"] for each in items] == [None, LATER, EARLIER]
    assert "Locked" not in shop.run(f"describe {kind}/a")
    assert f"Locked Until:    {shown(LATER)}" in shop.run(f"describe {kind}/b")
    assert f"Locked Until:    ended {shown(EARLIER)}" in shop.run(f"describe {kind}/c")


def test_banks_show_their_lock_and_their_time(shop):
    assert not {"LOCK", "AT"} & set(shop.run("get banks").split())
    lock = {"mode": "Compliance", "days": 30}
    shop.bank(lock=lock)
    shop.bank("past", lock=lock, at=EARLIER)
    head, main, past = shop.run("get banks").splitlines()
    assert {"LOCK", "AT"} <= set(head.split())
    assert "ReadWrite" in main and "Compliance, 30 days" in main
    for said in (past, shop.run("describe bank/past")):
        assert "ReadOnly" in said and EARLIER in said and "ReadWrite" not in said and "Compliance" not in said


def billed_until(time):
    return f"locked[^.]*billed[^.]*{re.escape(shown(time))}"


@pytest.mark.parametrize("kind", ["backup", "point"])
@pytest.mark.parametrize("until", [LATER, EARLIER, None], ids=["locked", "ended", "never"])
def test_a_deletion_says_what_a_lock_keeps(shop, kind, until):
    getattr(shop, kind)(until)
    said = shop.run(f"delete {ID} --dry-run")
    assert bool(re.search(billed_until(LATER), said)) == (until == LATER)
    assert ("`--bucket-time`" in said) == ("permanently" not in said) == (until == LATER)


def test_a_deletion_names_the_locks_of_copies(shop):
    shop.bank(copyTo={"name": "far"})
    shop.bank("far")
    shop.point(MUCH_LATER, "far")
    copy = {"bank": "near", "phase": "Completed", "lockedUntil": LATER}
    shop.backup(spec={"copies": [{"bankRef": {"name": "near"}}]}, status={"copies": [copy]})
    said = shop.run("delete backup/db --dry-run")
    assert "Its copy in bank/near stays." in said
    assert re.search(f"bank/far.*deleted.* 7 days.*{billed_until(MUCH_LATER)}", said)
    assert f"{shown(LATER)} in bank/near" in shop.run("describe backup/db")
    shop.bank("far", at=EARLIER)
    assert "A copy in bank/far stays" in shop.run("delete backup/db --dry-run")


@pytest.mark.parametrize("kind", ["backup", "point"])
def test_nothing_is_deleted_through_a_bank_of_the_past(shop, kind):
    shop.bank(at=EARLIER)
    getattr(shop, kind)()
    before = json.dumps(shop.kube.objects)
    assert "without spec.at" in shop.run(f"delete {ID} --yes", 66)
    assert json.dumps(shop.kube.objects) == before
    if kind == "backup":
        assert "stays in the bank" in shop.run(f"delete {ID} --keep-data --dry-run")


@pytest.mark.parametrize("words", [ID, "db --all-backups"])
def test_a_bank_of_the_past_makes_no_deletion_ambiguous(shop, words):
    shop.bank("past", at=EARLIER)
    shop.point(bank="past")
    shop.backup()
    assert shop.run(f"delete {words} --dry-run").startswith("backup/db ")


def test_a_bank_of_the_past_is_the_default_only_if_there_is_no_other(shop):
    def default():
        return Cluster(shop.kube, "shop").bank()["metadata"]["name"]

    shop.kube.objects.clear()
    shop.bank("past", at=EARLIER)
    assert default() == "past"
    shop.bank("paris")
    assert default() == "paris"
    shop.bank("oslo")
    with pytest.raises(InvalidSpec, match="--bank: oslo, paris, past"):
        default()
