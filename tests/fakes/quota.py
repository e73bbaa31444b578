"""The quotas of the fake Cinder. tests/contract/openstack/test_quota.py compares them with those of the real one."""

from collections import Counter

from cinderbank.errors import OverQuota
from cinderbank.facts import FreeQuota
from tests.fakes.cloud import FakeCloud

CINDER_DEFAULTS = {"volumes": 10, "snapshots": 10, "gigabytes": 1000}
PER_VOLUME = "per_volume_gigabytes"


class FakeQuota:
    """What one client sees of `FakeCloud.quotas`. A resource counts in every status, until it is gone."""

    def __init__(self, cloud: FakeCloud, project: str) -> None:
        self._cloud, self._project = cloud, project
        self._has_seen_a_snapshot = False

    def used(self) -> Counter[str]:
        cloud, used = self._cloud, Counter[str]()
        cloud.settle()
        volumes = {each.id: each for each in cloud.volumes.values() if each.project == self._project}
        for volume in volumes.values():
            used += self._cost("volumes", volume.size_gib, volume.volume_type)
        for snapshot in cloud.snapshots.values():
            if snapshot.volume_id in volumes:
                used += self._cost("snapshots", snapshot.size_gib, volumes[snapshot.volume_id].volume_type)
        return used

    def require(self, kind: str, size_gib: int, volume_type: str) -> None:
        """Raises OverQuota unless one more of the `volumes` or `snapshots` fits."""
        cost = self._cost(kind, size_gib, volume_type)
        if kind == "volumes":
            cost[PER_VOLUME] = size_gib
        self._require(cost)

    def require_extension(self, volume, size_gib):
        extra = size_gib - volume.size_gib
        self._require({"gigabytes": extra, f"gigabytes_{volume.volume_type}": extra, PER_VOLUME: size_gib})

    def _require(self, cost):
        if not (limits := self._limits()):
            return
        used = self.used()
        for name in cost:
            if name in limits and used[name] + cost[name] > limits[name]:
                self._cloud.over_quota.append(name)
                raise OverQuota(f"exceeds the quota '{name}' of {limits[name]}", status_code=413)

    def left(self) -> FreeQuota | None:
        cloud = self._cloud
        if self._project not in cloud.quotas or cloud.quota_left is None:
            return cloud.quota_left
        used = self.used()
        self._has_seen_a_snapshot |= used["snapshots"] > 0
        left = {name: max(0, limit - used[name]) for name, limit in self._limits().items()}
        return FreeQuota(
            volumes=left.pop("volumes", None),
            gib=left.pop("gigabytes", None),
            snapshots=left.pop("snapshots", None),
            per_volume_gib=left.pop(PER_VOLUME, None),
            of_types=left,
            type_names={"": cloud.volume_types[0], **{f"id-of-{name}": name for name in cloud.volume_types}},
            snapshots_take_gib=not cloud.no_snapshot_gb_quota if self._has_seen_a_snapshot else None,
        )

    def _limits(self) -> dict[str, int]:
        return {name: limit for name, limit in self._cloud.quotas.get(self._project, {}).items() if limit >= 0}

    def _cost(self, kind: str, size_gib: int, volume_type: str) -> Counter[str]:
        cost = Counter({kind: 1, f"{kind}_{volume_type}": 1})
        if kind == "volumes" or not self._cloud.no_snapshot_gb_quota:
            cost.update({"gigabytes": size_gib, f"gigabytes_{volume_type}": size_gib})
        return cost
