"""The rules of the protocol. Each can be switched off, to prove that the tests notice it (a mutant)."""

from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Protocol:
    """Every rule on is the protocol of docs/adr/bank-format.md and of cinderbank.bank."""

    # Writers and readers.
    base_must_have_no_tombstone: bool = True
    """W2."""
    base_must_not_be_called_over: bool = True
    """W2: by a deletion record. Its tombstone may be lost, or not copied yet."""
    tombstone_is_looked_for_after_the_bases_commit_record: bool = True
    """W2: so who puts a tombstone, and finds no commit record after it, knows that nobody has reused its chunks."""
    every_object_of_a_chunk_is_listed: bool = True
    """W3: its packs too, before it is reused or patched."""
    own_chunks_are_listed_before_the_manifest: bool = True
    """W4."""
    intent_must_be_there_before_the_commit_record: bool = True
    """W5."""
    intent_must_be_the_same_before_the_commit_record: bool = True
    """W5: the intent that is there has the id that the manifest names."""
    tombstone_is_looked_for_before_the_commit_record: bool = True
    """W5, when the manifest is there: a discard puts its tombstone and then looks for a manifest, so one of the two
    sees the other, and a session that was never reused never gets a commit record."""
    commit_record_is_read_back: bool = True
    """W6."""
    tombstone_is_looked_for_after_the_commit_record: bool = True
    """W6."""
    # Deleters.
    deleted_backup_loses_its_commit_record: bool = True
    """D1: so it is not reused when its tombstone is lost."""
    discard_looks_for_a_commit_record: bool = True
    """Another process may have committed the session, and somebody may have reused chunks of it."""
    discard_lists_chunks_first: bool = True
    """Before it looks at the tombstone: this stays as long as one of them is there, and the session is not committed."""
    discard_asks_who_was_deleted: bool = True
    """Its tombstone and the deletion records: a deleted backup has no commit record either, and others may need its
    chunks."""
    tombstones_are_listed_first: bool = True
    """D2: before the intents."""
    intents_are_read_before_manifests: bool = True
    """D2."""
    tombstones_are_listed_again: bool = True
    """D2: after the manifests."""
    members_of_older_deletion_records_stay: bool = True
    """D3: they may be lost, or not copied yet."""
    tombstones_are_listed_after_the_deletion_record: bool = True
    """D3: of two deletions at the same time one knows both."""
    # Collections.
    packs_are_live: bool = True
    """Off: only the full object of each chunk is."""
    hints_are_live: bool = True
    members_are_asked: bool = True
    """Off: the manifests that are there decide alone."""
    missing_member_keeps: bool = True
    """A member of a deletion record of whom nothing is there."""
    deleted_member_keeps: bool = True
    """A member of a deletion record that has a tombstone."""
    unlent_member_needs_nothing: bool = True
    """A member that was discarded, and was never reused."""
    discarded_session_has_no_manifest: bool = True
    """With one, it needs a deletion record: if its tombstone is lost, a repair could make it a backup."""
    open_members_need_what_their_bases_name: bool = True
    other_manifests_are_live: bool = True
    """Also of those that no deletion record names."""
    existing_backups_are_live: bool = True
    """Also one that a deletion record calls over: it was brought back, without its tombstone. It joins `live`, and
    stays in `over`."""
    pins_keep_deleted_backups: bool = True
    uncommitted_manifests_are_live: bool = True
    interrupted_deletion_waits: bool = True
    """A garbage collection repeats a deletion only when its tombstone is 30 days old: a copied one is young."""
    old_gc_ends: bool = True
    """It frees nothing that it lists weeks after it began: a tombstone may be gone, and its session be a backup again."""
    void_waits: bool = True
    """What a voided session has stored stays for 30 days."""
    unused_attempts_wait: bool = True
    """What a manifest does not name stays until its commit record is 30 days old: in a bank that is brought back, it
    may be the manifest of another attempt."""
    void_is_create_only: bool = True
    manifest_forbids_void: bool = True
    """A dead writer that has a manifest is not voided."""
    tombstones_stay_while_deletion_records_name_them: bool = True
    repair_asks_the_deletion_records: bool = True
    """Only what no garbage collection would free is committed."""
    # Where listings can be stale.
    deletion_frees_nothing: bool = True
    """S1."""
    intents_are_closed: bool = True
    """S2. Off: they are deleted."""
    intents_stay_until_settled: bool = True
    """S2: until the manifest is settled."""
    intents_lead_to_manifests: bool = True
    """S2: a garbage collection reads the manifest of each session with an intent."""
    running_backups_are_asked: bool = True
    """S2: as if they were members of a deletion record."""
    deletions_must_settle: bool = True
    """S3: until then, the backup's own chunks stay."""
    recent_deletions_are_pinned: bool = True
    """S3: so do the chunks that it has reused."""
    unlisted_tombstone_is_recent: bool = True
    """S3: also if a deletion record calls the backup over."""
    unreadable_recent_deletion_keeps: bool = True
    """S3."""
    settled_tombstones_are_read: bool = True
    """S4."""
    plan_takes_a_day_at_most: bool = True
    """S5."""
    repair_reads_the_tombstones_of_bases: bool = True
    """S6."""
    # Batches and families.
    batch_puts_all_tombstones_first: bool = True
    """D1 ends for every backup of a batch before D2 begins."""
    bases_are_linked: bool = True
    """F2 and F3: a base of another volume is linked before the intent, and is not reused without its link."""
    deletion_records_cover_the_family: bool = True
    """F4."""
    links_are_read_after_the_tombstones: bool = True
    """F4."""
    sweep_is_compared_with_the_site: bool = True
    """F5."""
    comparison_reads_pinned_bases: bool = True
    """F5: also deleted ones."""
    comparison_lists_tombstones_again: bool = True
    """F5: it is repeated if a backup was deleted before its manifest was read."""
    discard_asks_the_whole_site: bool = True
    """The deletion record that names a deleted backup may be beyond a lost link."""
    comparison_reads_recent_deletions: bool = True
    """F5, where listings can be stale."""
    comparison_follows_intents: bool = True
    """F5, where listings can be stale: it reads the manifest of each session with an intent."""

    def without(self, *rules: str) -> Protocol:
        return replace(self, **dict.fromkeys(rules, False))


PROTOCOL = Protocol()


@dataclass(frozen=True)
class Mutant:
    """Rules that are off together, and a seed whose schedule shows what is lost without them."""

    rules: tuple[str, ...]
    seed: int

    @property
    def protocol(self) -> Protocol:
        return PROTOCOL.without(*self.rules)

    @property
    def name(self) -> str:
        return "+".join(self.rules)


MUTANTS = (
    Mutant(("commit_record_is_read_back",), 1),
    Mutant(("members_are_asked",), 155),
    Mutant(("missing_member_keeps",), 204),
    Mutant(("void_waits",), 24),
    Mutant(("discard_looks_for_a_commit_record",), 199),
)
"""Those that random schedules find. tests/crash/bank/test_model.py has a directed schedule for the others."""

BELTS = frozenset(
    {
        "own_chunks_are_listed_before_the_manifest",  # detects a chunk that the store lost during a long backup
        "tombstone_is_looked_for_after_the_commit_record",  # a deleted backup is never reported as Completed
        "tombstones_are_listed_again",  # the proof needs it, although other rules cover it in every schedule
        "manifest_forbids_void",  # `repair` can make a backup of such a session
        "hints_are_live",  # the next backup would store full chunks
        # Without each of the following, the space of a volume is never freed.
        "uncommitted_manifests_are_live",
        "unlent_member_needs_nothing",
        "tombstones_are_listed_after_the_deletion_record",
        "tombstones_stay_while_deletion_records_name_them",
    }
)
"""The rules that are kept although no backup is lost without them."""
