"""The record of which backups a namespace may see, in the status of the BackupBank that a ClusterBackupBank gives it."""

from dataclasses import asdict
from typing import Annotated

from pydantic import Field

from cinderbank.model import ApiModel, ShortText, Time
from cinderbank.ports.visibility import Succession, Visibility


class SuccessionStatus(ApiModel):
    """A change of the owner of the namespace's name."""

    site: ShortText
    """The site at which the namespace was created again."""
    namespace_uid: ShortText
    """UID of the new Namespace."""
    since: Time
    """When it was created."""
    has_backups: bool = False
    """True if the site has made a backup since. Until then, only its own earlier backups are hidden at other sites."""


class VisibilityStatus(ApiModel):
    """Which backups this namespace may see."""

    hides_backups: bool = False
    """True if the bank has backups that are hidden from this namespace."""
    needs_grant: bool = False
    """True if this cluster had an earlier namespace of this name, so that this one sees only its own backups."""
    namespace_uid: ShortText
    """For internal use. UID of this Namespace."""
    created_time: Time
    """For internal use. When this Namespace was created."""
    successions: Annotated[tuple[SuccessionStatus, ...], Field(max_length=4096)] = ()
    """For internal use. The last change of the owner at each site. The backups from before it are hidden."""
    later_owners: Annotated[tuple[ShortText, ...], Field(max_length=4096)] = ()
    """For internal use. UIDs of the Namespaces that got this name later, at another site. Their backups are hidden."""

    @classmethod
    def of(cls, visibility: Visibility, *, hides_backups: bool) -> VisibilityStatus:
        return cls(
            hides_backups=hides_backups,
            needs_grant=visibility.needs_grant,
            namespace_uid=visibility.namespace_uid,
            created_time=visibility.created_at,
            successions=tuple(SuccessionStatus(**asdict(each)) for each in visibility.successions),
            later_owners=visibility.later_owners,
        )

    def to_domain(self, namespace: str) -> Visibility:
        successions = tuple(each.to(Succession) for each in self.successions)
        return Visibility(
            namespace, self.namespace_uid, self.created_time, successions, self.needs_grant, self.later_owners
        )
