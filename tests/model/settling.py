"""The garbage collection of the model where listings can be stale, as in bank/maintenance/stale_listings.py."""

from tests.model.gc import Found, Gc
from tests.model.replicas import MAX_LAG_DAYS
from tests.model.store import DeletionRecord, Key, Request, Tombstone, is_ok, manifest_key

MAX_PLANNING_DAYS = 1
SETTLING_DAYS = MAX_LAG_DAYS + MAX_PLANNING_DAYS


def gc_at(place, breaks_percent=20, page_rows=3):
    kind = SettlingGc if place.store.has_stale_listings else Gc
    return kind(place, breaks_percent, page_rows)


class SettlingGc(Gc):
    def _void(self, session):
        """S2: an intent stays while the manifest may be unlisted."""
        if not (yield from super()._void(session)):
            return False
        yield Request("GET", "manifest", session)
        name = manifest_key(session)
        if name not in self.store.objects or not self.rules.intents_stay_until_settled:
            return True
        return self._began - self.store.put_on[name] >= SETTLING_DAYS

    def free(self, volume):
        yield from self._repeat_deletions(volume)
        found = yield from self._list(volume)
        members, called = set(), set()
        for deletion_record in found.deletion_records.values():
            members |= deletion_record.live - found.tombstones.keys()
            called |= deletion_record.over
        undeleted = yield from self._backups_among(called - found.tombstones.keys())
        discarded = {each for each in found.stored if self._was_discarded(each, found)}
        deleted = (called | found.stored & found.tombstones.keys()) - undeleted - discarded
        recent = self._recent(deleted, found)
        members = (members | undeleted) - recent

        pinned = {base for base in found.pinned if found.is_ours(base)}
        needed = (found.stored | members) - deleted - discarded | pinned
        if self.rules.recent_deletions_are_pinned:
            needed |= recent & found.stored
        for session in sorted(needed):
            yield Request("GET", "manifest", session)
            if manifest := self.store.manifest(session):
                found.live[session] = manifest.names | manifest.hints

        asked = members | self._running(found)
        is_accounted = yield from self._accounted(DeletionRecord(frozenset(asked), frozenset()), found)
        if (recent & found.stored & needed) - found.live.keys() and self.rules.unreadable_recent_deletion_keeps:
            is_accounted = False
        over = called - members - recent if is_accounted else set()

        settled = {each for each, days in found.tombstone_days.items() if days >= SETTLING_DAYS}
        skipped = settled if self.rules.comparison_reads_recent_deletions else set(found.tombstones)
        names = yield from self._compared(found, over, skipped)

        yield Request("GET", "clock")
        if self.store.day - self._began > MAX_PLANNING_DAYS and self.rules.plan_takes_a_day_at_most:
            return Found({})
        yield from self._free_planned(found, names, over | discarded, deleted)
        for session in sorted(recent - found.tombstones.keys()):
            yield from self._replace_lost_tombstone(session)
        if is_accounted:
            yield from self._correct_deletion_records(found, names, members, recent, over)
        return found

    def _list(self, volume):
        store = self.store
        found = yield from self._list_stored(volume)
        for key in (yield from store.listed("tomb", self._rows)):
            if self._notes_tombstone(key, found):
                self._note_tombstone(key, found)
        for key in (yield from store.listed("intent", self._rows)):
            yield Request("GET", "intent", key.session)
            intent = store.objects.get(key)
            if intent is None:
                continue
            (found.closed if intent.is_closed else found.intents)[key.session] = intent
            if not intent.reads_only and found.is_ours(key.session) and self.rules.intents_lead_to_manifests:
                found.stored.add(key.session)
        return found

    def _note_tombstone(self, key, found):
        """S4: a tombstone that seems to be settled is read."""
        put_on = self.store.listed_day(key)
        if put_on is None:
            return
        if self._began - put_on >= SETTLING_DAYS and self.rules.settled_tombstones_are_read:
            if key not in self.store.objects:
                return
            put_on = self.store.put_on[key]
        found.tombstones[key.session] = self.store.objects.get(key, Tombstone.ROLLED)
        found.tombstone_days[key.session] = self._began - put_on

    def _backups_among(self, sessions):
        backups = set()
        for session in sorted(sessions):
            yield Request("GET", "seal", session)
            if is_ok(self.store.get("seal", session)):
                yield Request("GET", "tomb", session)
                if not self.store.get("tomb", session):
                    backups.add(session)
        return backups

    def _recent(self, deleted, found):
        """S3."""
        if not self.rules.deletions_must_settle:
            return set()
        unlisted_days = 0 if self.rules.unlisted_tombstone_is_recent else SETTLING_DAYS
        return {each for each in deleted if found.tombstone_days.get(each, unlisted_days) < SETTLING_DAYS}

    def _running(self, found):
        if not self.rules.running_backups_are_asked:
            return set()
        writers = {session for session, intent in found.intents.items() if not intent.reads_only}
        return {each for each in writers if found.is_ours(each)} - found.tombstones.keys()

    def _free_planned(self, found, names, over, deleted):
        providers = {chunk.session for chunk in names}
        for session in sorted(over):
            yield from self._sweep(session, names)
            if session not in found.pinned and session not in found.intents:
                yield from self._bury(session, renews_tombstone=session not in providers)
        yield from self._sweep_others(found.stored - over - deleted, names, found)

    def _replace_lost_tombstone(self, session):
        yield Request("GET", "tomb", session)
        if not self.store.get("tomb", session):
            yield Request("PUT", "tomb", session)
            self.store.put(Key("tomb", session), Tombstone.ROLLED)

    def _correct_deletion_records(self, found, names, members, recent, over):
        """They get the backups that their deletion did not see, and lose those that are freed."""
        committed = {each for each in found.live if is_ok(self.store.get("seal", each))}
        live = frozenset(members | committed - found.tombstones.keys() - recent)
        freed = over - {chunk.session for chunk in names} - found.pinned - found.intents.keys()
        for key, deletion_record in found.deletion_records.items():
            corrected = DeletionRecord(live, deletion_record.over - freed)
            if not corrected.over:
                yield Request("DELETE", "roll", key.session)
                self.store.delete(key)
            elif corrected != deletion_record and key in self.store.objects:
                yield Request("PUT", "roll", key.session)
                self.store.put(key, corrected)

    def keeps(self, session, manifest):
        """S6."""
        providers = {chunk.session for chunk in manifest.names} - {session}
        for provider in sorted(providers) if self.rules.repair_reads_the_tombstones_of_bases else ():
            yield Request("GET", "tomb", provider)
            if self.store.get("tomb", provider):
                return False
        return (yield from super().keeps(session, manifest))
