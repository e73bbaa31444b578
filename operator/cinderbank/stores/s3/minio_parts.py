"""The parts of minio's SDK that we use: its signer, its credential providers and its time formats.

Importing any of them runs the package's __init__.py, which loads both of its clients with their ciphers. That would be a
sixth of a small command's CPU time. So the package is registered here, and runs only when one of its own names is used.
"""

from __future__ import annotations

import sys
from importlib.util import find_spec, module_from_spec

_NAMES_OF_PACKAGE = frozenset({"Minio", "MinioAdmin", "InvalidResponseError", "S3Error", "ServerError"})


def _register_package() -> None:
    spec = find_spec("minio")
    assert spec is not None and spec.loader is not None
    loader = spec.loader
    package = module_from_spec(spec)

    def load_name(name: str) -> object:
        if name not in _NAMES_OF_PACKAGE:
            raise AttributeError(name)
        loader.exec_module(package)
        return vars(package)[name]

    # minio.helpers imports title and version, for a User-Agent that we do not send.
    vars(package).update(__getattr__=load_name, __title__="minio-py", __version__="7")
    sys.modules["minio"] = package


if "minio" not in sys.modules:
    _register_package()

# The providers come first: they and the signer import each other.
from minio.credentials.credentials import Credentials  # noqa: E402
from minio.credentials.providers import EnvAWSProvider, EnvMinioProvider, WebIdentityProvider  # noqa: E402
from minio.signer import sign_v4_s3  # noqa: E402
from minio.time import to_amz_date, to_iso8601utc, utcnow  # noqa: E402

__all__ = [
    "Credentials",
    "EnvAWSProvider",
    "EnvMinioProvider",
    "WebIdentityProvider",
    "sign_v4_s3",
    "to_amz_date",
    "to_iso8601utc",
    "utcnow",
]
