"""Decides whether a namespace may use the operator's Ceph keys with its cloud.

A key reaches the volumes of every project, and only Cinder's responses decide which image a job opens. So they must
come from the Cinder that the administrator trusts, whatever the namespace's clouds.yaml says. See docs/security.md.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cinderbank.ceph.credentials import read_access, read_text
from cinderbank.config import CephCluster
from cinderbank.controllers.context.clouds import CACERT, Cloud
from cinderbank.errors import InvalidSpec, Unsupported
from cinderbank.ports.ceph import CEPH_NOT_ALLOWED, CephAccess


def ceph_keys(clusters: Sequence[CephCluster], namespace: str, cloud: Cloud, writes: bool) -> tuple[CephAccess, ...]:
    """Return the Ceph keys that a namespace may use with its cloud (`ports.ceph.CephKeys`); raise if there is none. The
    files are read each time, so a new key needs no restart. An unusable cluster does not affect the others. A cluster
    that lacks only a write key comes last, and is only searched."""
    allowed = [each for each in clusters if namespace in each.namespaces]
    if not allowed:
        raise _refused(f"namespace {namespace} is not among the namespaces of any Ceph cluster")
    same_cloud = [each for each in allowed if _keystone(each.auth_url) == _keystone(cloud.auth_url)]
    if not same_cloud:
        raise _refused(f"auth_url {cloud.auth_url} of {cloud.secret} is not the authURL of any Ceph cluster")
    keys, search_keys, errors = [], [], []
    for each in same_cloud:
        try:
            keys.append(_key(each, cloud, writes=writes))
        except (InvalidSpec, Unsupported) as error:
            errors.append(error)
            if writes:
                with suppress(InvalidSpec, Unsupported):
                    search_keys.append(replace(_key(each, cloud, writes=False), is_search_only=True))
    if not keys:
        raise errors[0]
    return (*keys, *search_keys)


def _key(cluster: CephCluster, cloud: Cloud, *, writes: bool) -> CephAccess:
    if problem := _why_untrusted(cluster, cloud):
        raise _refused(f"{cloud.secret}, cloud {cloud.name!r}: {problem}")
    if writes and not cluster.keyring(writes=True).exists():
        raise _refused(f"the Secret of Ceph cluster {cluster.name} has no write.keyring, which restores need")
    return read_access(cluster.name, cluster.conf, cluster.keyring(writes=writes), cluster.pools)


def _keystone(url: str) -> str:
    return url.rstrip("/").removesuffix("/v3")


def _why_untrusted(cluster: CephCluster, cloud: Cloud) -> str:
    if cloud.has_endpoint_overrides:
        return "it overrides an endpoint of the catalog; remove the ..._endpoint_override"
    if not cloud.connection.session.verify:
        return "it disables the verification of TLS certificates; remove `verify` and `insecure`"
    if not cluster.allow_http and not all(url.startswith("https://") for url in (cloud.auth_url, cloud.cinder.url)):
        return f"Keystone or Cinder is reached without TLS, and Ceph cluster {cluster.name} does not set allowHTTP"
    if CACERT in cloud.secret.data:
        trusted = cluster.directory / CACERT
        if not trusted.exists() or _bare(read_text(trusted).encode()) != _bare(cloud.secret.data[CACERT]):
            return f"its cacert differs from the cacert in the Secret of Ceph cluster {cluster.name}"
    return ""


def _bare(pem: bytes) -> bytes:
    return re.sub(rb"[^!-~]", b"", pem)


def _refused(problem: str) -> Unsupported:
    return Unsupported(f"{problem} (see the chart's value ceph.clusters in docs/ceph.md)", reason=CEPH_NOT_ALLOWED)
