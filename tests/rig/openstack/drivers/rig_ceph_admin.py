"""Changes images as Cinder and a guest do, with Ceph's own bindings, which exist only for the system's Python.

    /usr/bin/python3 rig_ceph_admin.py CEPH_CONF

It reads pickled calls of the functions below from stdin, and writes their results to stdout.
"""

import json
import pickle
import sys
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
    code, _, message = cluster.mon_command(json.dumps({"prefix": prefix, **arguments}), b"")
    assert code == 0, message


def create(pool, name, size, **options):
    rbd.RBD().create(pool_named(pool), name, size, **options)


def clone(parent_pool, parent, snapshot, pool, name, clone_format):
    cluster.conf_set("rbd_default_clone_format", str(clone_format))
    rbd.RBD().clone(pool_named(parent_pool), parent, snapshot, pool_named(pool), name)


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


def write_object(pool, name, data):
    pool_named(pool).write(name, data)


cluster.connect()
while sys.stdin.buffer.peek(1):
    function, arguments, options = pickle.load(sys.stdin.buffer)
    try:
        answer = globals()[function](*arguments, **options), ""
    except Exception:
        answer = None, traceback.format_exc()
    pickle.dump(answer, sys.stdout.buffer)
    sys.stdout.buffer.flush()
