"""Lists the banks under the prefix of a ClusterBackupBank."""

from cinderbank.bank import layout
from cinderbank.bank.store.interface import ObjectStore
from cinderbank.errors import InvalidSpec

PREFIX_IS_BANK = "PrefixIsBank"


def list_namespace_banks(store: ObjectStore) -> list[str]:
    """Return the sorted folders that have the name of a namespace. Raises the store's errors, and InvalidSpec if the
    prefix is a bank, whose own folders the namespaces `sites` and `keys` would get."""
    rows = list(store.list_keys("", "/"))
    names = sorted(each.key.rstrip("/") for each in rows if each.is_prefix)
    # A bank that has lost its first descriptor has a second one, which a namespace named `second` would also have.
    is_damaged_bank = {layout.SITES, layout.SECOND} <= {each.key for each in rows} and (
        store.head(layout.SITES + layout.BANK) is None
    )
    if is_damaged_bank or any(each.key == layout.BANK for each in rows):
        raise InvalidSpec(
            f"spec.bank.s3.prefix: {store.where()} is itself a bank; create the ClusterBackupBank with another prefix,"
            " under which each namespace gets its own",
            reason=PREFIX_IS_BANK,
        )
    return [each for each in names if layout.is_site(each)]  # both are DNS labels
