"""Rules for `S3Server`: a store that accepts only some keys, and a Security Token Service that issues them."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl

from tests.fakes.s3_server import Answer, Request, error

ROLE = "arn:aws:iam::123456789012:role/backups"


def signer(request: Request) -> tuple[str, str | None]:
    """The access key and the session token of a request."""
    found = re.search("Credential=([^/]*)", request.headers.get("Authorization", ""))
    return found[1] if found else "", request.headers.get("x-amz-security-token")


@dataclass
class Expiring:
    """The keys `old` expire after some requests; `then` is called at that moment."""

    requests: int
    then: Callable[[], object] = lambda: None
    answer: Answer = field(default_factory=lambda: error(400, "ExpiredToken"))

    def __call__(self, request: Request) -> Answer | None:
        if signer(request)[0] != "old" or len(request.body) < request.length:
            return None
        self.requests -= 1
        if self.requests == -1:
            self.then()
        return self.answer if self.requests < 0 else None


_PARAMETERS = {
    "Action": "AssumeRoleWithWebIdentity",
    "Version": "2011-06-15",
    "RoleArn": "arn:.{16,2044}",
    "RoleSessionName": r"[\w+=,.@-]{2,64}",
    "WebIdentityToken": ".{4,20000}",
    "DurationSeconds": r"\d+",
}


def _fault_of(request: Request, form: dict[str, str]) -> str:
    """The limits are those of the STS of AWS. The token takes the place of a signature, so the request must have none."""
    if request.method != "POST" or request.headers.get_content_type() != "application/x-www-form-urlencoded":
        return "not a form"
    if "Authorization" in request.headers or request.query:
        return "a signature or a query"
    form = {"DurationSeconds": "3600", **form}
    wrong = [name for name, pattern in _PARAMETERS.items() if not re.fullmatch(pattern, form.get(name, ""), re.ASCII)]
    if not wrong and not 900 <= int(form["DurationSeconds"]) <= 3600:
        return "DurationSeconds"
    return ", ".join([*wrong, *form.keys() - _PARAMETERS])


@dataclass
class Sts:
    """Issues the keys key-1, key-2, ..., each for an hour from `now`."""

    now: Callable[[], float] = lambda: datetime.now(UTC).timestamp()
    refusal: Answer | None = None
    forms: list[dict[str, str]] = field(default_factory=list)

    def __call__(self, request: Request) -> Answer | None:
        if b"AssumeRoleWithWebIdentity" not in request.body:
            return None
        form = dict(parse_qsl(request.body.decode()))
        if fault := _fault_of(request, form):
            return error(400, "ValidationError", fault)
        self.forms.append(form)
        number, end = len(self.forms), datetime.fromtimestamp(self.now(), UTC) + timedelta(hours=1)
        body = (
            '<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">'
            f"<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>key-{number}</AccessKeyId>"
            f"<SecretAccessKey>hunter2-{number}</SecretAccessKey><SessionToken>session-{number}</SessionToken>"
            f"<Expiration>{end:%Y-%m-%dT%H:%M:%SZ}</Expiration></Credentials></AssumeRoleWithWebIdentityResult>"
            "</AssumeRoleWithWebIdentityResponse>"
        )
        return self.refusal or Answer(200, body.encode())
