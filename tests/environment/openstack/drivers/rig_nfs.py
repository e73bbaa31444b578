"""Cinder's NFS driver, changed to work without Nova."""

from cinder.volume.drivers import nfs


class NfsDriver(nfs.NfsDriver):
    """Snapshots an attached volume like a detached one: no hypervisor holds it here."""

    def _is_volume_attached(self, volume):
        return False
