"""The host names of S3 and STS at AWS. Pure. A test compares them with botocore's for every public region."""

import re
from typing import NamedTuple
from urllib.parse import urlsplit

REGION = r"(?:[a-z]{2}|eusc)(?:-[a-z]+)+-\d+"
_S3 = re.compile(
    rf"(?P<label>.+\.)?s3(?P<fips>-fips)?(?:-accelerate|-external-1)?(?:\.dualstack)?(?:[.-](?P<region>{REGION}))?"
    r"(?:\.vpce)?\.amazonaws\.(?:com|com\.cn|eu)",
    re.ASCII,
)
_PARTITIONS = {"cn-": "aws-cn", "us-gov-": "aws-us-gov", "eusc-": "aws-eusc"}


class S3Host(NamedTuple):
    region: str
    """Empty for a global host name."""
    is_fips: bool
    is_public: bool
    """False with a label in front, as a VPC endpoint has."""


def parse_s3_host(host: str) -> S3Host | None:
    """Parse a host name of Amazon S3. Return None for any other, including a load balancer or a server in EC2."""
    found = _S3.fullmatch(host)
    return found and S3Host(found["region"] or "", bool(found["fips"]), not found["label"])


def partition_of(endpoint: str, region: str) -> str:
    """Return the partition in the ARNs of a bucket. Other stores than Amazon S3 use `aws`, whatever their region."""
    try:
        host = parse_s3_host(urlsplit(endpoint).hostname or "")
    except ValueError:
        host = None
    if host is None:
        return "aws"
    region = host.region or region
    return next((name for prefix, name in _PARTITIONS.items() if region.startswith(prefix)), "aws")


def regional_host(service: str, region: str, *, is_fips: bool = False, is_dualstack: bool = False) -> str:
    """Return the host name of `service` (s3 or sts) in a region. Only S3 supports `is_dualstack`."""
    domain = {"cn": "amazonaws.com.cn", "eusc": "amazonaws.eu"}.get(region.partition("-")[0], "amazonaws.com")
    if is_fips and not (service == "sts" and region.startswith("us-gov-")):  # there the ordinary STS has FIPS
        service += "-fips"
    return f"{service}{'.dualstack' if is_dualstack else ''}.{region}.{domain}"
