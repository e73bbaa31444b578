"""How ResourceQuotas apply to volumes without a PVC."""

from contextlib import nullcontext

import pytest

from cinderbank.controllers.context.namespace_quota import UnchargedVolume, read_storage_limits, require_within_limits
from cinderbank.errors import ResourceFailed
from cinderbank.kube.paths import namespace_path
from tests.fakes.kube import FakeKube

STORAGE, COUNT = "requests.storage", "persistentvolumeclaims"
CLASS_TYPES = {"fast": "ssd", "fast-xfs": "ssd", "slow": "hdd", "usual": ""}
FAST, FAST_XFS, SLOW, USUAL = (f"{each}.storageclass.storage.k8s.io/" for each in CLASS_TYPES)


def test_the_lowest_storage_limits_without_a_scope_apply():
    kube = FakeKube()
    specs = [
        {"hard": {STORAGE: "2Gi", COUNT: "5", "requests.cpu": "500m"}},
        {"hard": {STORAGE: "1Ti", f"count/{COUNT}": "3", FAST + STORAGE: "0", SLOW + COUNT: "1k"}},
        {"hard": {STORAGE: "1Gi"}, "scopeSelector": {"matchExpressions": [{}]}},
        {},
    ]
    for number, spec in enumerate(specs):
        kube.put(f"{namespace_path('team')}/resourcequotas/{number}", {"spec": spec})
    assert read_storage_limits(kube, "team") == {STORAGE: 2, COUNT: 3, FAST + STORAGE: 0, SLOW + COUNT: 1000}
    assert read_storage_limits(kube, "shop") == {}


@pytest.mark.parametrize(
    ("limits", "volume_type", "fits"),
    [
        ({STORAGE: 7, COUNT: 2}, "ssd", True),
        ({STORAGE: 6}, "ssd", False),
        ({COUNT: 1}, "ssd", False),
        ({SLOW + STORAGE: 5, SLOW + COUNT: 1}, "hdd", True),
        ({SLOW + STORAGE: 4}, "hdd", False),
        ({SLOW + STORAGE: 0}, "ssd", True),
        ({FAST + STORAGE: 0}, "ssd", True),
        ({FAST + STORAGE: 1, FAST_XFS + STORAGE: 2}, "ssd", True),
        ({FAST + STORAGE: 1, FAST_XFS + STORAGE: 1}, "ssd", False),
        ({USUAL + COUNT: 0}, "__DEFAULT__", False),
    ],
)
def test_one_more_gib(limits, volume_type, fits):
    held = [UnchargedVolume(2, "ssd"), UnchargedVolume(4, "hdd", is_bound=True)]
    with nullcontext() if fits else pytest.raises(ResourceFailed, match=next(iter(limits))):
        require_within_limits(limits, CLASS_TYPES, held, UnchargedVolume(1, volume_type))


@pytest.mark.parametrize(
    ("limits", "charged_class", "fits"),
    [
        ({SLOW + STORAGE: 1, SLOW + COUNT: 1}, "slow", True),
        ({SLOW + STORAGE: 5, SLOW + COUNT: 2}, "fast", True),
        ({SLOW + STORAGE: 4}, "fast", False),
        ({SLOW + STORAGE: 4}, "", False),
        ({SLOW + COUNT: 1}, "usual", False),
        ({STORAGE: 1, COUNT: 1}, "fast", True),
    ],
)
def test_a_pvc_of_another_class_does_not_pay_for_the_class_of_its_volume(limits, charged_class, fits):
    held = [UnchargedVolume(0, "hdd", is_bound=True, charged_gib=4, charged_class=charged_class)]
    with nullcontext() if fits else pytest.raises(ResourceFailed, match=next(iter(limits))):
        require_within_limits(limits, CLASS_TYPES, held, UnchargedVolume(1, "hdd"))


def test_the_default_type_must_fit_every_class_unless_one_stands_for_it():
    limits, new = {SLOW + STORAGE: 0}, UnchargedVolume(1, "")
    require_within_limits(limits, CLASS_TYPES, [], new)
    with pytest.raises(ResourceFailed, match=SLOW):
        require_within_limits(limits, {"fast": "ssd", "slow": "hdd"}, [], new)
