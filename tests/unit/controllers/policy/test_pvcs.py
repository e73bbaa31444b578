"""Tests policies that select volumes by their PersistentVolumeClaims."""

from collections.abc import Iterator
from typing import Any

import pytest

from cinderbank.controllers.policy.objects import EVICT_SECONDS, MAX_AGE_SECONDS, PolicyObjects
from cinderbank.controllers.policy.status import FIRST_PVC_TIMEOUT
from cinderbank.errors import Forbidden, Unavailable
from cinderbank.kube.objects import key_of
from cinderbank.policy import volume_selection
from cinderbank.runs.intents import STANDBY_OWNER_TAG, STANDBY_TAG, UNFINISHED
from cinderbank.runs.pvc.interface import CSI_DRIVER
from tests.unit.controllers.policy.test_reconciler import PolicyOperator
from tests.unit.policy.children import volume, volume_id


def pvc(house: PolicyOperator, name: str, handle: str, *, labels: dict[str, str], **changes: Any) -> None:
    pvcs = "/api/v1/namespaces/team/persistentvolumeclaims"
    body = {
        "metadata": {"namespace": "team", "name": name, "uid": f"uid-{name}", "labels": labels},
        "spec": {"volumeName": f"pv-{name}"},
        "status": {"phase": "Bound"},
    }
    house.kube.put(f"{pvcs}/{name}", body)
    spec = {"csi": {"driver": CSI_DRIVER, "volumeHandle": handle}, "claimRef": {"uid": f"uid-{name}"}, **changes}
    house.kube.put(f"/api/v1/persistentvolumes/pv-{name}", {"metadata": {"name": f"pv-{name}"}, "spec": spec})


def test_pvcs_by_label() -> None:
    labels = {"app": "db"}
    house = PolicyOperator(selector={"persistentVolumeClaims": {"matchLabels": labels}}, trigger="now")
    pvc(house, "one", volume_id(1), labels=labels)
    pvc(house, "two", volume_id(2), labels={"app": "web"})
    pvc(house, "nfs", volume_id(3), labels=labels, csi={"driver": "nfs.csi.k8s.io"})
    pvc(house, "old", volume_id(2), labels=labels, csi=None, cinder={"volumeID": volume_id(2)})
    pvc(house, "stolen", volume_id(3), labels=labels, claimRef={"uid": "somebody-else"})
    house.settle()
    found = [c["spec"]["source"]["volumeID"] for c in house.children()]
    assert found == [volume_id(1), volume_id(2)]


def test_a_right_that_is_missing_is_told() -> None:
    house = PolicyOperator(selector={"persistentVolumeClaims": {"matchLabels": {"app": "db"}}})
    house.kube.list_all = _forbidden  # type: ignore[method-assign]
    raw = house.policy()
    house.runs.reconcile(key_of(raw), raw)
    assert house.condition("Ready") == ("False", "Forbidden")


def _forbidden(path: str, labels: str = "") -> Any:
    raise Forbidden("persistentvolumeclaims is forbidden")


# --- what it costs, and where it ends -------------------------------------------------------------


LABELS = {"app": "db"}


class Reader:
    """The PVCs of PolicyOperator, read by a clock of the test's own."""

    def __init__(self, pvcs: int) -> None:
        self.house = PolicyOperator()
        for number in range(pvcs):
            pvc(self.house, f"c{number}", volume_id(number), labels=LABELS)
        self.seconds = 0.0
        self.gets: list[str] = []
        get = self.house.kube.get

        def counted(path: str) -> Any:
            self.gets.append(path)
            return get(path)

        self.house.kube.get = counted  # type: ignore[method-assign]
        self.volumes = PolicyObjects(self.house.context, lambda: self.seconds)

    def later(self) -> Any:
        self.seconds += MAX_AGE_SECONDS + 1
        return self.volumes.claimed("team", LABELS)


def test_a_volume_is_read_once_for_each_state_of_its_pvc() -> None:
    reader = Reader(3)
    assert len(reader.later().volumes) == 3
    assert len(reader.gets) == 3
    assert reader.volumes.claimed("team", LABELS) == reader.later()
    assert len(reader.gets) == 3
    pvc(reader.house, "c1", volume_id(1), labels=LABELS, claimRef={"uid": "somebody-else"})
    assert reader.later().volumes == {volume_id(0), volume_id(2)}
    assert len(reader.gets) == 4, "of the claim that has changed"
    reader.house.kube.objects.pop("/api/v1/namespaces/team/persistentvolumeclaims/c0")
    assert reader.later().volumes == {volume_id(2)}


def test_a_volume_of_another_driver_is_read_once_too() -> None:
    reader = Reader(0)
    pvc(reader.house, "nfs", volume_id(1), labels=LABELS, csi={"driver": "nfs.csi.k8s.io"})
    for _ in range(3):
        assert reader.later().volumes == frozenset()
    assert len(reader.gets) == 1


def test_pvcs_are_listed_once_a_minute_and_forgotten_when_nobody_asks() -> None:
    reader = Reader(1)
    for _ in range(10):
        reader.seconds += 1
        reader.volumes.claimed("team", LABELS)
    assert len(reader.house.kube.lists) == 1
    reader.seconds += EVICT_SECONDS + 1
    reader.volumes.claimed("team", {"app": "other"})
    assert list(reader.volumes._pvcs._entries) == [("team", "app=other")]


def test_a_list_that_fails_is_not_taken_for_none() -> None:
    reader = Reader(2)
    reader.later()
    reader.house.kube.list_all = _away  # type: ignore[method-assign]
    with pytest.raises(Unavailable):
        reader.later()


def _away(path: str, labels: str = "") -> Iterator[Any]:
    raise Unavailable("away")


@pytest.mark.parametrize("field", ["selector", "exclude"])
def test_more_pvcs_than_are_looked_at_is_told(field: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("cinderbank.controllers.policy.objects.MAX_SELECTED_PVCS", 2)
    pvcs = {"persistentVolumeClaims": {"matchLabels": LABELS}}
    chosen = pvcs if field == "selector" else {"volumeNames": ["v*"], "exclude": pvcs}
    house = PolicyOperator(selector=chosen, trigger="now")
    for number in (1, 2, 3):
        pvc(house, f"c{number}", volume_id(number), labels=LABELS)
    house.settle()
    assert house.condition("Stalled") == ("True", "TooManyClaims")
    assert str(volume_selection.MAX_SELECTED_PVCS) in str(house.status["conditions"])
    made = [c["spec"]["source"]["volumeID"] for c in house.children()]
    assert made == ([volume_id(1), volume_id(2)] if field == "selector" else [volume_id(3)])
    fresh = PolicyOperator(selector=chosen)
    for number in (1, 2):
        pvc(fresh, f"c{number}", volume_id(number), labels=LABELS)
    fresh.settle()
    assert fresh.condition("Stalled")[1] != "TooManyClaims"


@pytest.mark.parametrize("name", ["one", "two"], ids=["another volume", "another claim"])
def test_a_run_takes_the_pvcs_as_they_are_when_it_begins(name: str) -> None:
    house = PolicyOperator(selector={"persistentVolumeClaims": {"matchLabels": LABELS}})
    pvc(house, "one", volume_id(1), labels=LABELS)
    house.settle()
    pvc(house, name, volume_id(2), labels=LABELS)
    house.change(trigger="now")
    house.settle()
    found = [c["spec"]["source"]["volumeID"] for c in house.children()]
    assert found == [volume_id(1)] * (name == "two") + [volume_id(2)]


@pytest.mark.parametrize("trigger", [{}, {"trigger": "now"}])
def test_a_policy_that_is_installed_before_its_pvcs_are_bound_finds_them_soon(trigger: dict[str, str]) -> None:
    house = PolicyOperator(selector={"persistentVolumeClaims": {"matchLabels": LABELS}}, **trigger)
    raw = house.policy()
    assert house.runs.reconcile(key_of(raw), raw) <= 60
    assert house.condition("Ready") == ("False", "NothingSelected")
    pvc(house, "one", volume_id(1), labels=LABELS)
    house.settle()
    assert house.condition("Ready")[0] == "True"
    assert len(house.children()) == len(trigger)


def test_a_policy_without_pvcs_is_stalled_only_after_they_had_time_to_be_bound() -> None:
    house = PolicyOperator(selector={"persistentVolumeClaims": {"matchLabels": LABELS}})
    house.reconcile()
    assert house.condition("Reconciling") == ("True", "NothingSelected")
    assert house.condition("Stalled")[0] == "False"
    house.clock.advance(FIRST_PVC_TIMEOUT.total_seconds())
    house.reconcile()
    assert house.condition("Stalled") == ("True", "NothingSelected")


@pytest.mark.parametrize(
    "listed",
    [
        [],
        [volume(2, status="creating")],
        [volume(2, metadata={UNFINISHED: "1"})],
        [volume(2, metadata={STANDBY_TAG: "1", STANDBY_OWNER_TAG: "uid"})],
    ],
    ids=["absent", "creating", "being restored", "standby"],
)
def test_a_run_includes_a_pvc_that_was_provisioned_since_the_volumes_were_listed(listed) -> None:
    house = PolicyOperator(selector={"persistentVolumeClaims": {"matchLabels": LABELS}})
    house.clouds.found = [volume(1), *listed]
    pvc(house, "one", volume_id(1), labels=LABELS)
    house.settle()
    house.clouds.found = [volume(1), volume(2)]
    pvc(house, "two", volume_id(2), labels=LABELS)
    house.change(trigger="now")
    house.settle()
    assert [c["spec"]["source"]["volumeID"] for c in house.children()] == [volume_id(1), volume_id(2)]
    assert house.clouds.lists == 2
