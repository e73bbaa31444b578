"""An OpenStack project on loopback that supports whole backups and whole restores through Glance."""

from tests.fakes.small_cloud import SmallCloud
from tests.unit.openstack.cloud import Answer, Silence

EMPTY = {
    "types": {"volume_types": []},
    "os-availability-zone": {"availabilityZoneInfo": []},
    "limits": {"limits": {"absolute": {}}},
}


class RestoringCloud(SmallCloud):
    """With `answers_with_data` False an upload gets no answer either, and leaves its image queued."""

    def __init__(self, volume_ids):
        super().__init__(volume_ids)
        self.uploaded = {}
        """The data of each image, by its id."""

    def answer_to(self, request):
        *_, before, parent, last = f"/{request.path}".split("/")
        if last in EMPTY:
            return Answer(body=EMPTY[last])
        if request.method == "POST" and last == "images":
            return Answer(201, self._add("images", {**request.json, "status": "queued", "size": None}))
        if request.method == "PUT" and before == "images":
            if not self.answers_with_data:
                return Silence()
            self.uploaded[parent] = request.body
            self.things["images"][parent] |= {"status": "active", "size": len(request.body)}
            return Answer(204)
        if request.method == "GET" and last == "file" and parent in self.uploaded:
            return Answer(body=self.uploaded[parent], headers={"Content-Type": "application/octet-stream"})
        if request.method == "PUT" and parent == "volumes":
            self.things["volumes"][last] |= request.json["volume"]
            return Answer(body={"volume": self.things["volumes"][last]})
        return super().answer_to(request)
