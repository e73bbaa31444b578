"""Decides whether a BackupBank may use the operator's own identity, and for which role (spec.s3.webIdentity)."""

from dataclasses import dataclass

from cinderbank.api.backup_bank import WebIdentityRole
from cinderbank.errors import InvalidSpec
from cinderbank.stores.s3.web_identity import WebIdentity

NOT_ALLOWED = "WebIdentityNotAllowed"


@dataclass(frozen=True, slots=True)
class AllowedRoles:
    """The IAM roles and STS endpoints that the administrator allows, by default none; see `config.Settings`."""

    roles: tuple[str, ...] = ()
    """Each is NAMESPACE=ARN."""
    sts_endpoints: tuple[str, ...] = ()
    token_file: str = ""

    def identity(self, namespace: str, wanted: WebIdentityRole) -> WebIdentity:
        """Return the identity for an allowed role, or raise InvalidSpec, which names no role of another namespace."""
        if f"{namespace}={wanted.role_arn}" not in self.roles:
            raise InvalidSpec(
                f"spec.s3.webIdentity.roleARN: namespace {namespace} may not use {wanted.role_arn}; an administrator can"
                f" add it to the chart's value webIdentity.roles.{namespace} (CINDERBANK_WEB_IDENTITY_ROLES)",
                reason=NOT_ALLOWED,
            )
        url = wanted.sts_endpoint
        endpoint = next((each for each in self.sts_endpoints if not url or each.rstrip("/") == url.rstrip("/")), "")
        if not endpoint:
            raise InvalidSpec(
                f"spec.s3.webIdentity.stsEndpoint: the operator does not send its token to {url or 'any STS'}; remove"
                " the field, or an administrator can add the URL to the chart's value webIdentity.stsEndpoints"
                " (CINDERBANK_STS_ENDPOINTS)",
                reason=NOT_ALLOWED,
            )
        return WebIdentity(wanted.role_arn, self.token_file, endpoint, f"cinderbank-{namespace}"[:64])
