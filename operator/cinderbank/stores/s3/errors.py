"""Translates error responses of S3 stores, and network failures, into the project's own exceptions.

One table serves all stores: see docs/reference/s3-stores.md. An error is permanent only when the store itself reports
it, in an S3 error document: the page of a proxy proves nothing, whatever its status. Messages contain only codes,
statuses and our own words, because texts of the HTTP client or of a store may repeat secrets that were sent.
"""

import errno
import re
import ssl
from collections.abc import Iterator
from dataclasses import KW_ONLY, dataclass, field

import urllib3.exceptions as http

from cinderbank.bank.store.interface import DataWithheld
from cinderbank.errors import (
    AuthRefused,
    CinderbankError,
    Forbidden,
    InvalidSpec,
    Retryable,
    StoreFull,
    Unavailable,
    Unsupported,
)
from cinderbank.system.address_filter import AddressDenied


@dataclass(frozen=True, slots=True)
class S3ErrorKind:
    """One row of the table: how an error is recognised, and what it means."""

    name: str
    """For the documentation and the tests."""
    error: type[CinderbankError]
    reason: str
    says: str
    """The description of the problem, for the user. `way_out` is its remedy."""
    way_out: str
    codes: frozenset[str] = field(default_factory=frozenset)
    statuses: frozenset[int] = field(default_factory=frozenset)
    """HTTP statuses, for responses whose code is in no row."""
    phrase: re.Pattern[bytes] | None = None
    """The fixed sentences of stores that have no code for this problem. They must begin the message: later on, a
    message repeats names of permissions, buckets and keys, which can contain any word."""
    try_again: bool = False
    """True when the same request may succeed within seconds."""
    without_document: bool = False
    """True when the status alone is enough, without an S3 error document."""


def _codes(names: str) -> frozenset[str]:
    return frozenset(names.split())


def _phrase(pattern: bytes) -> re.Pattern[bytes]:
    return re.compile(pattern, re.IGNORECASE)


FULL = S3ErrorKind(
    "full",
    StoreFull,
    "BankFull",
    "the store is full",
    "delete backups, or give the bucket more space (its quota, the account's cap, the disks); backups wait until"
    " there is space, and restores continue",
    _codes(
        "QuotaExceeded BucketQuotaExceeded InsufficientQuota InsufficientStorage StorageFull"
        " StorageLimitExceeded StorageQuotaExceeded XMinioAdminBucketQuotaExceeded XMinioStorageFull"
    ),
    frozenset({507}),
    # Backblaze: AccessDenied; Swift: EntityTooLarge; Garage: AccessDenied.
    _phrase(
        rb"(?:Cannot upload files, )?storage cap exceeded|Upload exceeds quota|(?:bucket )?quota exceeded"
        rb"|Forbidden: (?:Object|Bucket size) quota is reached|no space left on device"
    ),
    without_document=True,
)

ACCOUNT_CAP = S3ErrorKind(
    "account cap reached",
    Unavailable,
    "BankUnavailable",
    "the account has reached its cap on requests or downloads",
    "raise it at the provider, or wait until it is reset",
    phrase=_phrase(
        rb"(?:Cannot download file, )?(?:download (?:bandwidth )?or )?transaction (?:\(Class .\) )?cap exceeded"
    ),
)

LOCKED = S3ErrorKind(
    "object lock",
    Forbidden,
    "BankAccessDenied",
    "the object is under an object lock, a retention rule or a legal hold",
    "wait until that ends, or remove it",
    _codes("FileImmutable ObjectLocked ObjectLockedByBucketPolicy ObjectUnderActiveHold RetentionPolicyNotMet"),
    phrase=_phrase(
        rb"Object is WORM protected|(?:Access Denied because object )?(?:protected|forbidden) by object lock"
    ),
)

CLOCK_SKEW = S3ErrorKind(
    "clock skew",
    Unavailable,
    "BankUnavailable",
    "the clocks of this node and of the S3 server differ by more than the server allows",
    "synchronize both with NTP",
    _codes("AccessDeniedRequestExpired ExpiredRequest RequestExpired RequestNotYetValid RequestTimeTooSkewed"),
    phrase=_phrase(rb"Request (?:has|is) (?:expired|not valid yet)"),
)

TOO_LARGE = S3ErrorKind(
    "too large",
    Unsupported,
    "BankObjectTooLarge",
    "an object of this size is refused",
    "let the proxy or ingress in front of the store pass bodies of at least 17 MiB (nginx: client_max_body_size,"
    " ingress-nginx: the annotation proxy-body-size), or create a BackupBank with a smaller spec.chunkSizeMiB",
    _codes("EntityTooLarge MaxMessageLengthExceeded PayloadTooLarge RequestEntityTooLarge"),
    frozenset({413}),
    without_document=True,
)

ARCHIVED = S3ErrorKind(
    "archived",
    DataWithheld,
    "BankObjectArchived",
    "the object was moved to an archive class and cannot be read",
    "restore it with the store's own tools (AWS: restore-object), and remove the lifecycle rule that"
    " moves objects of a bank",
    _codes("InvalidObjectState ObjectArchived ObjectNotInActiveTierError"),
)

ACCOUNT_SUSPENDED = S3ErrorKind(
    "account suspended",
    Forbidden,
    "BankAccessDenied",
    "the store has suspended this account or bucket",
    "ask the provider; often a bill is unpaid",
    _codes(
        "AccountDisabled AccountNotActivated AccountProblem AccountSuspended AllAccessDisabled"
        " BillingDisabled NotEntitled NotSignedUp UserDisable UserSuspended"
    ),
    frozenset({402}),
)

BAD_CREDENTIALS = S3ErrorKind(
    "wrong credentials",
    AuthRefused,
    "BankCredentialsRefused",
    "the S3 credentials were refused",
    "correct them",
    _codes(
        "AuthenticationLockout AuthenticationRequired ExpiredToken IncompleteSignature InvalidAccessKeyId"
        " InvalidSecurity InvalidToken InvalidTokenId SignatureDoesNotMatch TokenRefreshRequired"
        " Unauthorized UnauthorizedAccess"
    ),
    frozenset({401}),
)

NO_BUCKET = S3ErrorKind(
    "no bucket",
    Unavailable,
    "BucketNotFound",
    "there is no such bucket",
    "create it, or correct endpoint and bucket",
    _codes("NoSuchBucket"),
)

WRONG_ENDPOINT = S3ErrorKind(
    "wrong region or endpoint",
    InvalidSpec,
    "BankServedElsewhere",
    "the bucket is served elsewhere",
    "correct region, endpoint or addressing of the bank",
    _codes(
        "AuthorizationHeaderMalformed AuthorizationQueryParametersError IllegalLocationConstraintException"
        " InvalidAddressingHeader InvalidBucketName InvalidRegion PathStyleDomainForbidden PermanentRedirect"
        " Redirect SecondLevelDomainForbidden"
    ),
    frozenset({301, 308}),
)

SLOW_DOWN = S3ErrorKind(
    "slow down",
    Unavailable,
    "BankUnavailable",
    "the store is overloaded",
    "try again later, as the operator does by itself",
    _codes(
        "BandwidthLimitExceeded DownloadTrafficRateLimitExceeded ErrTooManyRequest QpsLimitExceeded"
        " RequestLimitExceeded RequestRateLimitExceeded RequestThrottled SlowDown SlowDownRead"
        " SlowDownWrite Throttling ThrottlingException TooManyRequests UploadTrafficRateLimitExceeded"
    ),
    frozenset({429, 503}),
    try_again=True,
    without_document=True,
)

NO_FEATURE = S3ErrorKind(
    "unsupported feature",
    Unsupported,
    "BankFeatureMissing",
    "the store does not support this request",
    "docs/stores.md says what a bank needs",
    _codes("MethodNotAllowed NotImplemented UnsupportedOperation"),
    frozenset({405, 501}),
)

BAD_PUT_OPTIONS = S3ErrorKind(
    "encryption or class refused",
    InvalidSpec,
    "BankWritingRefused",
    "the store cannot apply the requested server-side encryption or storage class",
    "correct serverSideEncryption or storageClass of the bank, or the store's key management",
    _codes(
        "InvalidEncryptionAlgorithmError InvalidEncryptionMethod InvalidStorageClass KMS.DisabledException"
        " KMS.KMSInvalidStateException KMS.NotFoundException kms:KeyNotFound"
    ),
    phrase=_phrase(rb"KMS is not configured|server.side.encryption (?:specified|is not|not)"),
)

OUTAGE = S3ErrorKind(
    "outage",
    Unavailable,
    "BankUnavailable",
    "the store is unavailable",
    "try again later, as the operator does by itself",
    _codes(
        "BadDigest ConditionalRequestConflict IncompleteBody InternalError InternalServerError"
        " OperationAborted RequestTimeout ServerBusy ServiceUnavailable TemporaryRedirect Unavailable"
        " XAmzContentSHA256Mismatch XMinioBackendDown XMinioServerNotInitialized"
    ),
    frozenset({307, 404, 408, 409, 425, 499, *(status for status in range(500, 600) if status not in (501, 503, 507))}),
    try_again=True,
    without_document=True,
)

NO_PERMISSION = S3ErrorKind(
    "missing permission",
    Forbidden,
    "BankAccessDenied",
    "access denied",
    "the bank needs s3:ListBucket, s3:GetObject, and for ReadWrite s3:PutObject and s3:DeleteObject on its prefix; `lock`"
    " and `at` need more, which `cinderbank bank policy` prints. A bucket policy may also demand serverSideEncryption",
    _codes("AccessDenied AccessForbidden Forbidden RequestNotAuthorized UserProjectAccessDenied"),
    frozenset({403}),
)

ERROR_TABLE = (
    FULL, ACCOUNT_CAP, LOCKED, CLOCK_SKEW, TOO_LARGE, ARCHIVED, ACCOUNT_SUSPENDED, BAD_CREDENTIALS, NO_BUCKET, WRONG_ENDPOINT, SLOW_DOWN,
    NO_FEATURE, BAD_PUT_OPTIONS, OUTAGE, NO_PERMISSION,
)  # fmt: skip
"""In the order in which their phrases are tried. The codes are those of AWS, Ceph RGW, MinIO, Google (XML API),
Cloudflare R2, Backblaze B2, Swift's s3api, Alibaba OSS, Wasabi, SeaweedFS and Garage."""

UNKNOWN = S3ErrorKind(
    "any other refusal",
    Retryable,
    "BankRefused",
    "the store refused the request",
    "it is retried a few times; the documentation of the store explains the code",
)
"""For an error document that matches no row. It may be temporary, so it is retried. But each attempt counts, so a
backup whose requests are always refused ends."""

NOT_S3 = S3ErrorKind(
    "not an S3 response",
    Unavailable,
    "BankUnavailable",
    "the response does not come from an S3 server",
    "check the endpoint, and the proxy, ingress or firewall in front of the store",
    try_again=True,
)
"""For the page of a proxy or of another server, whatever its status: counts as an outage."""
_CODES = {code: row for row in ERROR_TABLE for code in row.codes}


def classify_error(status: int, code: str, message: bytes = b"") -> S3ErrorKind:
    """Return the row for an error response. `code` and `message` are from its S3 error document, and empty without one.
    Phrases are tried only for generic codes, because an outage's message or a bucket's name may mention a quota."""
    if status == 507:
        return FULL
    by_code = _CODES.get(code)
    if (
        by_code is NO_FEATURE and BAD_PUT_OPTIONS.phrase is not None and BAD_PUT_OPTIONS.phrase.match(message)
    ):  # MinIO without a KMS
        return BAD_PUT_OPTIONS
    if message and 400 <= status < 500 and by_code in (None, NO_PERMISSION, TOO_LARGE):
        for row in ERROR_TABLE:
            if row.phrase is not None and row.phrase.match(message):
                return row
    if by_code is not None:
        return by_code
    by_status = next((row for row in ERROR_TABLE if status in row.statuses), UNKNOWN)
    return by_status if code or by_status.without_document else NOT_S3


_DOCUMENT = re.compile(rb"<Error[\s>].*</Error>", re.DOTALL)
_PLAIN = re.compile(r"(?:KMS\.|kms:)?[A-Za-z0-9_-]{1,64}", re.ASCII)
_TUNNEL = re.compile(r"Tunnel connection failed: (\d{3})")
# MinIO, SeaweedFS and others name the region only in their message.
_EXPECTED_REGION = re.compile(rb"expect(?:ing|ed)[^<]{0,40}?['\"/]([a-z0-9-]{1,32})['\"/]")
GENERIC_REQUEST_CODES = frozenset({"InvalidArgument", "InvalidRequest", "InvalidHeader", "BadRequest"})
"""Codes that some stores send, with status 400, for a header or a query parameter that they do not know. Others invent
their own, so a code that is in no row counts as well."""


@dataclass(eq=False)
class S3Problem(Exception):
    """One failed attempt at a request."""

    refusal: S3ErrorKind
    text: str
    """Our own message."""
    _: KW_ONLY
    code: str = ""
    status: int = 0
    """0 when there was no response."""
    region: str = ""
    """The bucket's region according to the store."""
    is_final: bool = False
    """True when a retry within seconds does not help, whatever `refusal` says."""
    is_about_checksum: bool = False
    """True when the store may want a checksum of the body, or another kind of one. There is no code for that."""
    is_network_failure: bool = False

    def may_be_overload(self, *, is_retry: bool) -> bool:
        """Return True if fewer requests at once may help. A proxy that limits connections resets, refuses or ignores
        them again and again. A first failure means nothing: stores close idle connections, and MinIO one after a 412."""
        return self.refusal is SLOW_DOWN or (self.is_network_failure and is_retry)

    @property
    def cause(self) -> str:
        """The message without its advice."""
        return self.text.partition("; ")[0]

    @property
    def try_again(self) -> bool:
        return self.refusal.try_again and not self.is_final

    @property
    def may_be_a_feature(self) -> bool:
        """True when the same request might succeed without its optional parts."""
        is_vague = self.refusal is UNKNOWN or self.code in GENERIC_REQUEST_CODES
        return self.refusal is NO_FEATURE or (self.status == 400 and is_vague)

    @classmethod
    def retryable(cls, text: str) -> S3Problem:
        """Return the problem for a response that may be usable in a few seconds. `text` must not quote the store."""
        return cls(OUTAGE, text)

    @classmethod
    def final(cls, text: str) -> S3Problem:
        """Return the problem for an unusable response that a retry within seconds does not change. It is an outage."""
        return cls(OUTAGE, text, is_final=True)

    def to_domain(self, verb: str, key: str, where: str, source: str = "") -> CinderbankError:
        """Return the exception for the user; its message names the bank, the request and the remedy, and `source` if
        the credentials were refused or lack a permission."""
        refusal = self.refusal
        text = f"bank {where}: {verb} {key or '/'}: {self.text}"
        if source and refusal in (ACCOUNT_SUSPENDED, BAD_CREDENTIALS, NO_PERMISSION):
            text += f"; the credentials are those of {source}"
        return refusal.error(text, reason=refusal.reason, status_code=self.status or None)


def problem_of_response(status: int, body: bytes, region: str = "") -> S3Problem:
    """Return the problem that an HTTP error response describes. `region` is its header x-amz-bucket-region."""
    document = _DOCUMENT.search(body)
    text = document.group() if document else b""
    # Only a plain word is accepted as the code, so that no other text of the store gets into a message.
    code = (_element_word(text, b"Code") or "NoCode") if text else ""
    return _build_problem(status, code, text, region if _PLAIN.fullmatch(region) else "")


def problem_of_code(code: str, message: str = "") -> S3Problem:
    """Return the problem of one key in the response to a bulk delete."""
    plain = code if _PLAIN.fullmatch(code) else "NoCode"
    return _build_problem(400, plain, f"<Message>{message}</Message>".encode())


def _build_problem(status: int, code: str, text: bytes, region: str = "") -> S3Problem:
    refusal = classify_error(status, code, _element_bytes(text, b"Message").strip())
    description, remedy = refusal.says, refusal.way_out
    if storage_class := _element_word(text, b"StorageClass"):
        description += f" (class {storage_class})"
    region = region or _element_word(text, b"Region")
    if not region and refusal is WRONG_ENDPOINT and (hint := _EXPECTED_REGION.search(_element_bytes(text, b"Message"))):
        region = hint.group(1).decode("ascii")
    if region and refusal.reason == "BankServedElsewhere":
        remedy = f"the store says that its region is {region}; {remedy}"
    detail = f"{code}, HTTP {status}" if code else f"HTTP {status}"
    may_need_checksum = status in (400, 501) and refusal in (UNKNOWN, NO_FEATURE)
    message = f"{description} ({detail}); {remedy}"
    return S3Problem(refusal, message, code=code, status=status, region=region, is_about_checksum=may_need_checksum)


def _element_word(document: bytes, name: bytes) -> str:
    text = _element_bytes(document, name).strip().decode("ascii", "replace")
    return text if _PLAIN.fullmatch(text) else ""


def _element_bytes(document: bytes, name: bytes) -> bytes:
    _, _, rest = document.partition(b"<" + name + b">")
    return rest.partition(b"</" + name + b">")[0]


def problem_of_exception(error: Exception) -> S3Problem | None:
    """Return the problem for a network failure; None for any other exception."""
    if isinstance(error, S3Problem):
        return error
    if not isinstance(error, http.HTTPError | OSError):
        return None
    certificate = next((each for each in _causes(error) if isinstance(each, ssl.SSLCertVerificationError)), None)
    if certificate is not None:
        return S3Problem.final(
            f"its TLS certificate is not trusted ({certificate.verify_message}); name a Secret with the "
            "CA in the bank's caSecretRef, which the option --ca-file of init sets"
        )
    if isinstance(error, AddressDenied):
        return S3Problem.final(error.text)
    return S3Problem(OUTAGE, _describe_network_failure(error), is_network_failure=True)


def _describe_network_failure(error: Exception) -> str:
    if any(isinstance(each, OSError) and each.errno in (errno.EMFILE, errno.ENFILE) for each in _causes(error)):
        return "no connection, because too many files are open; raise `ulimit -n`, or lower concurrentRequests"
    if isinstance(error, http.ProxyError):
        refused = _TUNNEL.search(str(error.original_error))
        cause = f"returned HTTP {refused.group(1)}" if refused else "cannot be reached"
        return f"the proxy of HTTP_PROXY or HTTPS_PROXY {cause}; correct it, or name the store in NO_PROXY"
    if isinstance(error, http.SSLError | ssl.SSLError):
        return "TLS failed; does the endpoint speak https on this port?"
    if isinstance(error, http.ConnectTimeoutError | http.NewConnectionError):
        return "no connection (refused, unknown host or timed out)"
    if isinstance(error, http.TimeoutError):
        return "no response in time"
    return f"the connection was interrupted ({type(error).__name__})"


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yield the error and the chain of its causes; urllib3 keeps them in args or __cause__."""
    for _ in range(8):
        if error is None:
            return
        yield error
        inner = [arg for arg in error.args if isinstance(arg, BaseException)]
        error = inner[0] if inner else (error.__cause__ or error.__context__)
