"""The earlier releases: their source trees, samples and stored objects."""

import copy
import io
import json
import subprocess
import tarfile
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[2]
GOLDEN = ROOT / "tests/golden/objects"
RELEASES = ("40f5e9e", "1ea27619", "25a3c5f8", "d1297eaa", "3eb6abe2", "eb1d62bc")
"""The commits of versions 0.1.0, 0.2.0, 0.3.0, 0.4.0, 0.5.0 and 0.6.0."""
REMOVED_STATUS_FIELDS = {
    "BackupBank": ("capabilities.rangeReads", "catalog.foreignKeys"),
    "RecoveryPoint": ("lookedAtTime",),
    "VolumeBackupPolicy": ("drills",),
    "VolumeRestore": ("manifestDigest", "plan.backupID", "plan.transport", "plan.volumeType", "plan.availabilityZone"),
}
"""Releases have stored these, and today's CRDs lack them."""


def without_removed_fields(raw):
    """Returns a stored object as the API server returns it with today's CRDs."""
    pruned = copy.deepcopy(raw)
    for path in REMOVED_STATUS_FIELDS.get(raw["kind"], ()):
        parent, _, name = path.rpartition(".")
        part = pruned["status"].get(parent, {}) if parent else pruned["status"]
        part.pop(name, None)
    return pruned


def unpack(release, folder):
    """Writes the source tree of a release into `folder`, and returns that."""
    packed = subprocess.run(["git", "archive", release], cwd=ROOT, capture_output=True)
    if packed.returncode:
        raise RuntimeError(
            f"git does not have the commit {release}: {packed.stderr.decode().strip()}."
            " In a shallow clone run `git fetch --unshallow`"
        )
    with tarfile.open(fileobj=io.BytesIO(packed.stdout)) as archive:
        archive.extractall(folder)
    return folder


def samples(release):
    """Returns the objects of its deploy/samples by the path of their file, without .yaml."""
    folder = GOLDEN / release / "samples"
    files = sorted(path for path in folder.rglob("*.yaml") if path.name != "kustomization.yaml")
    return {str(path.relative_to(folder).with_suffix("")): yaml.safe_load(path.read_text()) for path in files}


def shared_cluster(release):
    """Returns our custom resources in its cluster with a ClusterBackupBank; none before version 0.5.0."""
    if release in RELEASES[:4]:
        return []
    objects = json.loads((ROOT / "tests/golden" / release / "cluster/objects.json").read_text())
    return [raw for path, raw in objects.items() if path.startswith("/apis/cinderbank.io/")]


def stored(release, name):
    """Returns the lines of one of its files."""
    return [json.loads(line) for line in (GOLDEN / release / f"{name}.jsonl").read_text().splitlines()]
