"""Decides which backups in the bank of a ClusterBackupBank a namespace may see; see docs/adr/0074-grants.md. Pure."""

from dataclasses import dataclass
from datetime import datetime

NOT_GRANTED = "NotGranted"


@dataclass(frozen=True, slots=True)
class Succession:
    """At `since`, a cluster gave the name to a new Namespace, which was not granted the earlier backups."""

    site: str
    namespace_uid: str
    since: datetime
    has_backups: bool = False
    """True if the site has made a backup since."""

    def hides(self, site: str, maker_uid: str, made_at: datetime) -> bool:
        if maker_uid == self.namespace_uid or made_at >= self.since:
            return False  # the new owner has made it, or a namespace that has recovered the new owner's data
        # A namespace that makes no backups may be only the standby of another site, whose owner has not changed.
        return self.has_backups or site == self.site


@dataclass(frozen=True, slots=True)
class Visibility:
    """The part of its bank that one Namespace sees."""

    namespace: str
    namespace_uid: str
    created_at: datetime
    successions: tuple[Succession, ...]
    """The last one of each site."""
    needs_grant: bool = False
    """True if this Namespace is the new owner of one of `successions`, and has no grant."""
    later_owners: tuple[str, ...] = ()
    """The UIDs of the Namespaces that got the name at another site while this one went on with the earlier data."""

    @property
    def earliest(self) -> datetime:
        """No backup from before this time is visible because of its maker."""
        return min([self.created_at, *(each.since for each in self.successions)])

    def hides(self, site: str, maker_uid: str, made_at: datetime) -> bool:
        """`maker_uid` is the Namespace that has made the backup. It is empty if the manifest does not tell."""
        if maker_uid == self.namespace_uid:
            return False
        if maker_uid in self.later_owners:
            return True
        if not self.needs_grant:
            return any(each.hides(site, maker_uid, made_at) for each in self.successions)
        if maker_uid:
            return True  # however new it is: the earlier owner may have moved to another site
        # Its own backups stay visible when their manifests are damaged, so that the damage is reported.
        own_sites = {each.site for each in self.successions if each.namespace_uid == self.namespace_uid}
        return site not in own_sites or made_at < self.created_at

    def describe(self) -> str:
        """Return a sentence about the hidden backups, with the commands that grant them."""
        grant = f"`cinderbank grant -n {self.namespace}`"
        commands = f"`cinderbank restore --all-pvcs -n {self.namespace}` or {grant}" if self.needs_grant else grant
        return (
            f"the backups of another namespace of this name are hidden until an administrator grants them with"
            f" {commands}"
        )


@dataclass(frozen=True, slots=True)
class Grant:
    """An administrator's permission for one Namespace to see the backups of earlier ones."""

    at: datetime
    kept: frozenset[str] = frozenset()
    """The UIDs of the new owners whose predecessors stay hidden."""
    later_owners: frozenset[str] = frozenset()
    """The UIDs of the new owners that stay hidden themselves, because the Namespace continues their predecessor."""

    def lifts(self, succession: Succession) -> bool:
        """A grant knows nothing of a later change of the owner."""
        return succession.since <= self.at and succession.namespace_uid not in self.kept | self.later_owners


@dataclass(frozen=True, slots=True)
class Tenure:
    """What a cluster knows of the Namespace that has a name now."""

    namespace: str
    namespace_uid: str
    created_at: datetime
    has_predecessor: bool = False
    """True if another Namespace of this cluster had the name before."""
    grants: tuple[Grant, ...] = ()

    def is_lifted(self, succession: Succession) -> bool:
        return any(each.lifts(succession) for each in self.grants)

    def continues_predecessor_of(self, succession: Succession) -> bool:
        return any(succession.namespace_uid in each.later_owners for each in self.grants)
