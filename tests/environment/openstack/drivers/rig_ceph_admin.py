"""Changes images as Cinder and a guest do, with Ceph's own bindings, which exist only for the system's Python.

    /usr/bin/python3 rig_ceph_admin.py CEPH_CONF

It reads pickled calls of the functions below from stdin, and writes their results to stdout.
"""

import json
import pickle
import sys
import time
import traceback
from functools import cache

import rados
import rbd

cluster = rados.Rados(
    conffile=sys.argv[1], conf={"rbd_cache": "false", "rbd_validate_pool": "false", "admin_socket": ""}
)
pool_named = cache(cluster.open_ioctx)
watched = []


def command(prefix, **arguments):
    code, output, message = cluster.mon_command(json.dumps({"prefix": prefix, **arguments}), b"")
    assert code == 0, message
    return output


def create(pool, name, size, **options):
    rbd.RBD().create(pool_named(pool), name, size, **options)


def clone(parent_pool, parent, snapshot, pool, name, clone_format, **options):
    cluster.conf_set("rbd_default_clone_format", str(clone_format))
    rbd.RBD().clone(pool_named(parent_pool), parent, snapshot, pool_named(pool), name, **options)


def change(pool, name, method, *arguments):
    with rbd.Image(pool_named(pool), name) as image:
        return getattr(image, method)(*arguments)


def content(pool, name, snapshot):
    with rbd.Image(pool_named(pool), name, snapshot, read_only=True) as image:
        return image.read(0, image.size())


def object_count(pool, name):
    prefix = change(pool, name, "block_name_prefix")
    return sum(each.key.startswith(prefix) for each in pool_named(pool).list_objects())


def watch(pool, name):
    watched.append(rbd.Image(pool_named(pool), name))


def enable_mirroring(pool):
    rbd.RBD().mirror_mode_set(pool_named(pool), rbd.RBD_MIRROR_MODE_IMAGE)


def begin_to_disable_mirroring(pool, name):
    """Leaves the state `disabling`, as an interrupted `rbd mirror image disable` does."""
    key = "image_" + change(pool, name, "id")
    with rados.ReadOpCtx() as read:
        values, _ = pool_named(pool).get_omap_vals_by_keys(read, (key,))
        pool_named(pool).operate_read_op(read, "rbd_mirroring")
        record = dict(values)[key]
    with rados.WriteOpCtx() as write:  # the record ends with the state and the mode
        pool_named(pool).set_omap(write, (key,), (record[:-2] + b"\0" + record[-1:],))
        pool_named(pool).operate_write_op(write, "rbd_mirroring")


def copy(pool, name, to_pool, method):
    change(pool, name, method, pool_named(to_pool), name)


def rename(pool, name, new_name):
    rbd.RBD().rename(pool_named(pool), name, new_name)


def watch_as_mirror_daemon(pool, name):
    watch(pool, name)
    watched.append(pool_named(pool).watch("rbd_mirroring", lambda *_: None))


def end_watches():
    while watched:
        watched.pop().close()


def write_object(pool, name, data):
    pool_named(pool).write(name, data)


def write_in_same_second(pool, name, number, data):
    """Overwrites the start of the image's object with this number, so that its size and its time stay the same."""
    with (
        rbd.Image(pool_named(pool), name, read_only=True) as image,
        cluster.open_ioctx2(image.data_pool_id()) as context,
    ):
        context.set_self_managed_snap_write([each["id"] for each in image.list_snaps()])
        key = f"{image.block_name_prefix()}.{number:016x}"
        size, modified = context.stat(key)
        with rados.WriteOpCtx() as write:
            write.write(data, 0)
            context.operate_write_op(write, key, mtime=int(time.mktime(modified)))
        assert context.stat(key) == (size, modified)


cluster.connect()
while sys.stdin.buffer.peek(1):
    function, arguments, options = pickle.load(sys.stdin.buffer)
    try:
        answer = globals()[function](*arguments, **options), ""
    except Exception:
        answer = None, traceback.format_exc()
    pickle.dump(answer, sys.stdout.buffer)
    sys.stdout.buffer.flush()
