"""Decides whether a namespace may use the operator's Ceph keys with its cloud.

A key reaches the volumes of every project, and only Cinder's responses decide which image a job opens. So they must
come from the Cinder that the administrator trusts, whatever the namespace's clouds.yaml says. See docs/security.md.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from cinderbank.ceph.credentials import read_access
from cinderbank.config import CephCluster
from cinderbank.controllers.context.clouds import CACERT, CloudClients
from cinderbank.errors import InvalidSpec, Unsupported
from cinderbank.ports.ceph import CEPH_NOT_ALLOWED, CEPH_UNUSABLE, CephAccess
from cinderbank.text.text_files import read_pem


def allowed_ceph_keys(
    clusters: Sequence[CephCluster], namespace: str, cloud: CloudClients, writes: bool
) -> tuple[CephAccess, ...]:
    """Return the Ceph keys that a namespace may use with its cloud (`ports.ceph.CephKeys`); raise if there is none. The
    files are read each time, so a new key needs no restart. An unusable cluster does not affect the others. A cluster
    that lacks only a write key comes last, and is only searched."""
    allowed = [each for each in clusters if namespace in each.namespaces]
    if not allowed:
        raise _denied_error(f"namespace {namespace} is not among the namespaces of any Ceph cluster")
    same_cloud = [each for each in allowed if _normalize_url(each.auth_url) == _normalize_url(cloud.auth_url)]
    if not same_cloud:
        raise _denied_error(f"auth_url {cloud.auth_url} of {cloud.secret} is not the authURL of any Ceph cluster")
    keys, search_keys, errors = [], [], []
    for each in same_cloud:
        try:
            keys.append(_read_key(each, cloud, writes=writes))
        except (InvalidSpec, Unsupported) as error:
            errors.append(error)
            if writes:
                with suppress(InvalidSpec, Unsupported):
                    search_keys.append(replace(_read_key(each, cloud, writes=False), is_search_only=True))
    if not keys:
        raise errors[0]
    return (*keys, *search_keys)


def _read_key(cluster: CephCluster, cloud: CloudClients, *, writes: bool) -> CephAccess:
    if problem := _trust_problem(cluster, cloud):
        raise _denied_error(f"{cloud.secret}, cloud {cloud.name!r}: {problem}")
    if writes and not cluster.keyring(writes=True).exists():
        raise _denied_error(f"the Secret of Ceph cluster {cluster.name} has no write.keyring, which restores need")
    return read_access(cluster.name, cluster.conf, cluster.keyring(writes=writes), cluster.pools)


def _normalize_url(url: str) -> str:
    return url.rstrip("/").removesuffix("/v3")


def _trust_problem(cluster: CephCluster, cloud: CloudClients) -> str:
    if cloud.has_endpoint_overrides:
        return "it overrides an endpoint of the catalog; remove the ..._endpoint_override"
    if not cloud.connection.session.verify:
        return "it disables the verification of TLS certificates; remove `verify` and `insecure`"
    if not cluster.allow_http and not all(url.startswith("https://") for url in (cloud.auth_url, cloud.cinder.url)):
        return f"Keystone or Cinder is reached without TLS, and Ceph cluster {cluster.name} does not set allowHTTP"
    if cloud.authorities is not None and not _is_trusted(cloud.authorities, cluster):
        return f"its cacert differs from the cacert in the Secret of Ceph cluster {cluster.name}"
    return ""


def _is_trusted(authorities: bytes, cluster: CephCluster) -> bool:
    try:
        trusted = read_pem(cluster.directory / CACERT)
    except OSError:
        return False
    except InvalidSpec as error:
        raise InvalidSpec(error.message, reason=CEPH_UNUSABLE) from error
    return _strip_pem(trusted) == _strip_pem(authorities)


def _strip_pem(pem: bytes) -> bytes:
    return re.sub(rb"[^!-~]", b"", pem)


def _denied_error(problem: str) -> Unsupported:
    return Unsupported(f"{problem} (see the chart's value ceph.clusters in docs/ceph.md)", reason=CEPH_NOT_ALLOWED)
