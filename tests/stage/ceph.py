"""Configures the Ceph transport for a site, with keys that have the least capabilities."""

from pathlib import Path

from tests.rig.openstack import ceph
from tests.stage.namespace import Object
from tests.stage.site import Site


def cluster_entry(site: Site, name: str, *namespaces: str) -> Object:
    """An entry of the chart's ceph.clusters without `secretName`, or of CINDERBANK_CEPH_CLUSTERS without `directory`."""
    return {
        "name": name,
        "authURL": site.stage.rig.site(site.letter).auth_url,
        "namespaces": list(namespaces),
        "pools": [ceph.pool(site.letter)],
        "allowHTTP": True,
    }


def write_client_files(site: Site, folder: Path) -> None:
    """Write ceph.conf, read.keyring and write.keyring."""
    for name, text in ceph.client_files(site.stage.rig, site.letter).items():
        (folder / name).touch(mode=0o600)
        (folder / name).write_text(text)
