"""A fake of the cluster's storage: PVC and PersistentVolume, and the CSI driver that attaches their volume."""

from dataclasses import dataclass, field

from cinderbank.errors import CinderbankError, Conflict
from cinderbank.facts import DeviceFacts, VolumeFacts, VolumeId
from tests.fakes.cinder import FakeCinder
from tests.fakes.cloud import FakeCloud

DETACH_SECONDS = 2.0


@dataclass
class FakeDevices:
    cloud: FakeCloud
    project: str = ""
    """The project of the nodes."""
    refusal: CinderbankError | None = None
    attach_problem: str = ""
    """If set, no Pod starts."""
    attach_seconds: float = field(default=0.0, kw_only=True)
    """How long a Pod waits for its volume."""
    release_seconds: float = field(default=0.0, kw_only=True)
    """How long a volume stays in use after its Pod has ended."""
    objects: dict[str, bool] = field(default_factory=dict)
    """The kinds that exist, and whether each is being deleted."""
    volume_id: str = ""
    attachments: int = 0
    confirms_detach: bool = True
    """If not, the attacher keeps the PersistentVolume, whatever Cinder says of its volume."""

    @property
    def other_project(self) -> str | None:
        return self.project or None

    def cinder(self) -> FakeCinder:
        return FakeCinder(self.cloud, self.project)

    def check(self, zone: str | None) -> None:
        if self.refusal is not None:
            raise self.refusal

    def observe(self) -> DeviceFacts | None:
        self.cloud.settle()
        volume = self.cloud.volumes.get(self.volume_id)
        if volume is None or volume.status not in ("in-use", "detaching"):
            kept = () if self.confirms_detach else ("persistentvolume",)
            self.objects = {kind: deleted for kind, deleted in self.objects.items() if not deleted or kind in kept}
        if not self.objects:
            return None
        is_broken = len(self.objects) < 2 or any(self.objects.values())
        uids = {kind: f"uid-of-{kind}" for kind in self.objects}
        return DeviceFacts(
            "device", uids, VolumeId(self.volume_id), not is_broken, is_broken, all(self.objects.values())
        )

    def create(self, volume: VolumeFacts) -> None:
        for kind in ("persistentvolumeclaim", "persistentvolume"):
            with self.cloud.faults.effect(f"create_{kind}"):
                if kind in self.objects:
                    raise Conflict(f"{kind} exists")
                self.objects[kind], self.volume_id = False, volume.id

    def delete(self) -> None:
        for kind in self.objects:
            with self.cloud.faults.effect(f"delete_{kind}"):
                self.objects[kind] = True

    def attach(self, volume_id: str) -> None:
        """A Pod has asked for the PVC."""
        volume = self.cloud.volumes[volume_id]
        assert (self.volume_id, volume.project, [*self.objects.values()]) == (volume_id, self.project, [False, False])
        if not self.attach_problem:
            self.attachments += volume.status == "available"
            volume.status, volume.next = "in-use", []

    def detach(self) -> None:
        """The Pod has ended."""
        volume = self.cloud.volumes.get(self.volume_id)
        if volume is not None and volume.status == "in-use" and not volume.next:
            stages = ((self.release_seconds, "detaching"), (self.release_seconds + DETACH_SECONDS, "available"))
            volume.next = [(self.cloud.after(seconds), status) for seconds, status in stages]
            self.cloud.settle()
