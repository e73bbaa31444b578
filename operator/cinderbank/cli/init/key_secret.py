"""Chooses the Secret in which `cinderbank init` stores the encryption key of a new bank."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import count

from cinderbank.api.backup_bank import BackupBankSpec
from cinderbank.api.view import BackupBank
from cinderbank.bank.format.crypto import KeyEncryptionKey, KeyListing, parse_kek
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.init.stored_secrets import SecretData
from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import Cluster
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import Raw
from cinderbank.text.mappings import deep_merge


def chooses_secret(arguments: InitOptions, base: Raw | None) -> bool:
    """Return True if there is a key to store, and neither --set nor the BackupBank `base` names its Secret."""
    is_named = any("keySecretRef" in f"{path}={value}" for path, value in arguments.set)
    return bool(arguments.key_file) and not is_named and BackupBank(base).spec.encryption is None


def with_own_secret(cluster: Cluster, spec: Raw, key: KeyEncryptionKey, in_bank: KeyListing) -> Raw:
    """Return the spec with a key Secret that has no key of another bank. Every key in the Secret decrypts all backups,
    and an earlier one may have been stolen. It may also be the only copy, so its Secret is left as it is."""
    usual = spec["encryption"]["keySecretRef"]["name"]
    own_ids = {key.id} | (in_bank.kek_ids - in_bank.retired)
    name = next(each for each in _secret_names(usual) if _key_ids(cluster.secret(each) or {}) <= own_ids)
    if name != usual:
        say(f"Secret {usual} has keys of another bank, and stays as it is. This bank's key belongs in Secret {name}.")
    return deep_merge(spec, {"encryption": {"keySecretRef": {"name": name}}})


def require_key(cluster: Cluster, spec: BackupBankSpec, new: SecretData, in_bank: KeyListing) -> None:
    """Raise InvalidSpec if no key opens a namespace's bank. The operator would notice only once that namespace exists."""
    entries: dict[str, bytes] = {}
    if spec.encryption:
        name = spec.encryption.key_secret_ref.name
        entries = (cluster.secret(name) or {}) | new.get(name, {})
    if in_bank.kek_ids and in_bank.kek_ids.isdisjoint(_key_ids(entries)):
        needed = " or ".join(sorted(in_bank.kek_ids))
        raise InvalidSpec(
            f"the bank under this prefix is encrypted; give the key {needed} with --key-file. Nothing was changed"
        )


def _secret_names(usual: str) -> Iterator[str]:
    yield usual
    yield from (f"{usual}-{number}" for number in count(2))


def _key_ids(entries: Mapping[str, bytes]) -> set[str]:
    found = set()
    for entry, content in entries.items():
        with suppress(InvalidSpec):  # an entry that is no key decrypts nothing
            found.add(parse_kek(content, entry).id)
    return found
