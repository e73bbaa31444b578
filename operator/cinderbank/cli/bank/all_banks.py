"""Runs a subcommand of `cinderbank bank` in the bank of each namespace, for --all-namespaces."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import cast

from cinderbank.cli.bank_config.location import BankOptions
from cinderbank.cli.bank_config.namespace_banks import NamespaceBanks, find_namespace_banks
from cinderbank.cli.exit_codes import DAMAGED, OK, UNCHECKED, exit_code
from cinderbank.cli.output.formats import Result, Row, say
from cinderbank.cli.output.sanitize import filter_output
from cinderbank.cli.suggestions import complete_commands
from cinderbank.client.catalog.from_bank import NoSuchVolume
from cinderbank.errors import CinderbankError, InvalidSpec, format_names


@dataclass(frozen=True, slots=True)
class NamespaceResult:
    namespace: str
    is_served: bool | None
    code: int
    document: Row
    """What the command gives for this bank alone. It is empty after an error."""
    error: CinderbankError | None = None

    def to_json(self) -> Row:
        error = self.error and {"reason": self.error.reason, "message": self.error.message}
        own = {"namespace": self.namespace, "served": self.is_served, "exitCode": self.code, "error": error}
        return {**own, **self.document}


@dataclass(frozen=True, slots=True)
class AllResults:
    banks: list[NamespaceResult]

    @property
    def finished(self) -> list[NamespaceResult]:
        return [each for each in self.banks if each.error is None]

    def rows(self, key: str) -> list[Row]:
        """Return the rows that the documents of all banks have under `key`, each with its namespace."""
        rows: list[Row] = []
        for bank in self.finished:
            rows += ({"namespace": bank.namespace, **row} for row in bank.document[key])
        return rows


def run_in_all_banks[Options: BankOptions](
    arguments: Options, work: Callable[[Options], Result], combine: Callable[[AllResults], Result] | None
) -> Result:
    """Do `work` in one bank after another, also if some fail. `combine` then prints and returns what holds for all.
    Raises InvalidSpec if there is no bank, and the errors of `find_namespace_banks`."""
    if arguments.namespace:
        raise InvalidSpec("--all-namespaces cannot be combined with --namespace")
    banks = find_namespace_banks(arguments.bank, getattr(arguments, "bucket_time", None))  # not all commands have it
    if banks.others:
        say(f"These are the banks of cbank/{banks.cluster_bank}. Not included: {format_names(banks.others)}.")
    attempts = [_run_in_bank(arguments, work, banks, namespace) for namespace in banks.namespaces]
    results = AllResults(_without_unmatched([each for each in attempts if each is not None]))
    if not results.banks:
        raise InvalidSpec(f"{banks.where} has no bank of a namespace", reason="BankNotFound")
    combined = combine(results) if combine else Result({})
    if failed := [each.namespace for each in results.banks if each.code != OK]:
        say(
            f"Not successful in {len(failed)} of {len(results.banks)} banks: {format_names(failed, maximum=len(failed))}"
        )
    document = {"clusterBank": banks.cluster_bank, "banks": [each.to_json() for each in results.banks]}
    codes = [combined.code, *(each.code for each in results.banks)]
    return Result({**document, **combined.document}, _most_urgent(codes))


def _run_in_bank[Options: BankOptions](
    arguments: Options, work: Callable[[Options], Result], banks: NamespaceBanks, namespace: str
) -> NamespaceResult | None:
    """Return None for a folder that is no bank. Each message begins with the namespace, and its commands name it."""
    own = replace(arguments, bank=banks.place_of(namespace), namespace=namespace)
    is_served = banks.is_served(namespace)
    with filter_output(lambda line: f"{namespace}: {complete_commands(line, own)}"):
        try:
            result = work(own)
        except CinderbankError as error:
            if error.reason == "BankNotFound" and banks.is_foreign_folder(namespace):
                say("this folder is not a bank")
                return None
            if not isinstance(error, NoSuchVolume):
                say(f"{error.reason}: {error.message}")
            return NamespaceResult(namespace, is_served, exit_code(error), {}, error)
    return NamespaceResult(namespace, is_served, result.code, result.document)


def _without_unmatched(results: list[NamespaceResult]) -> list[NamespaceResult]:
    """Leave out the banks in which --volume names nothing. Raises NoSuchVolume if that holds for all."""
    matched = [each for each in results if not isinstance(each.error, NoSuchVolume)]
    if results and not matched:
        raise cast(NoSuchVolume, results[0].error)
    return matched


def _most_urgent(codes: Iterable[int]) -> int:
    """Damage comes first, then the errors, of which the lasting ones have the lower codes, then what was not checked."""
    failures = set(codes) - {OK}
    if DAMAGED in failures:
        return DAMAGED
    return min(failures - {UNCHECKED} or failures or {OK})
