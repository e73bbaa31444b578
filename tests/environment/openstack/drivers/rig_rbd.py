"""Cinder's RBD driver, changed to close the RBD image of a failed upload before it deletes it."""

import gc

from cinder.volume.drivers import rbd


class RBDDriver(rbd.RBDDriver):
    """Collects garbage before it deletes a volume that was uploaded as raw. All else is as in Cinder."""

    opened = frozenset()

    def _get_rbd_handle(self, volume):
        self.opened |= {volume.id}
        return super()._get_rbd_handle(volume)

    def delete_volume(self, volume):
        # The exception of an upload that failed keeps the frames that opened the image until Python's garbage
        # collector comes by, and so long Ceph calls the image busy: seconds in a cloud, here once for more
        # than six minutes of deletes that came to nothing.
        if volume.id in self.opened:
            gc.collect()
        return super().delete_volume(volume)
