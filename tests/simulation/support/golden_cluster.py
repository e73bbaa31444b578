"""Loads the simulated cluster that a release has left (tests/golden/make_cluster.py)."""

import json
from pathlib import Path

GOLDEN = Path(__file__).parents[2] / "golden"


def take_over(site, release):
    """Fills an empty site with what the release has left, and starts today's operator."""
    folder = GOLDEN / release / "cluster"
    cloud = json.loads((folder / "cloud.json").read_text())
    site.clock.advance(cloud["seconds"])
    for volume_id, fields in cloud["volumes"].items():
        site.cloud.add_volume(volume_id, **fields)
    for path in (folder / "bucket").rglob("*"):
        if path.is_file():
            site.stores["backups"].put(path.relative_to(folder / "bucket").as_posix(), path.read_bytes())
    for path, raw in json.loads((folder / "objects.json").read_text()).items():
        site.kube.objects[path] = raw
        site.kube._version = max(site.kube._version, int(raw["metadata"]["resourceVersion"]))
    site.restart()
    site.run(90)
    return site
