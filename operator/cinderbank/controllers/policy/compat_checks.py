"""The deprecated spec.verify of a policy: creates BankChecks of its banks on a schedule, and deletes old ones."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from hashlib import blake2b
from typing import Any

from cinderbank.api.bank_check import BankCheckSpec, BankCheckStatus
from cinderbank.api.compat import PolicyVerify, VerifyStatus
from cinderbank.controllers.policy.objects import PolicyObjects
from cinderbank.controllers.policy.status import ValidPolicy, VerifyResult
from cinderbank.facts import Condition
from cinderbank.kube.objects import BANK_CHECK
from cinderbank.model import find_condition
from cinderbank.policy.schedule import MAX_CLOCK_SKEW, RunRules, evaluate_schedule, parse_schedule
from cinderbank.policy.volume_selection import MAX_NAME_LENGTH, POLICY_LABEL, RUN_LABEL, read_run_label, run_label


@dataclass(frozen=True, slots=True)
class _Made:
    """A BankCheck of the policy."""

    name: str
    uid: str
    bank: str
    run_at: datetime
    seed: int
    has_ended: bool
    intact: str
    """The status of its condition Intact; empty without one."""


def check_name(policy: str, bank: str, run_at: datetime) -> str:
    """Return a DNS label that is unique to the policy, bank and run, so that no BankCheck is created twice."""
    tail = f"-{blake2b(f'{policy}/{bank}'.encode(), digest_size=5).hexdigest()}-{run_label(run_at)}"
    return (re.sub("[^a-z0-9-]", "-", policy)[: MAX_NAME_LENGTH - len(tail)].strip("-") or "p") + tail


def verify(objects: PolicyObjects, tick: ValidPolicy, asked: PolicyVerify, rules: RunRules) -> VerifyResult:
    """Create the BankChecks that are due, and delete those beyond the history limits. Raises CinderbankError."""
    key, template, before = tick.key, tick.spec.template, tick.before.verify or VerifyStatus()
    banks = [template.spec.bank_ref.name, *(each.bank_ref.name for each in template.spec.copies or ())]
    made = sorted(_made(objects, tick), key=lambda each: each.run_at)
    schedule = RunRules(parse_schedule(asked.schedule, tick.spec.time_zone, "spec.verify.schedule"))
    until = before.scheduled_until or max((each.run_at for each in made), default=tick.now)
    if before.observed_schedule not in (None, schedule.fingerprint) or until > tick.now + MAX_CLOCK_SKEW:
        until = tick.now
    found = evaluate_schedule(schedule.timetable, until, tick.now, jitter=rules.jitter, suspended=rules.suspend)
    earlier = [each for each in made if each.run_at != found.at]
    runs = max([before.runs, *(each.seed + 1 for each in earlier)])
    if found.at is not None:
        spec: dict[str, Any] = {"level": asked.level.value}
        if asked.sample_percent is not None:
            spec |= {"samplePercent": asked.sample_percent, "seed": runs % 2**32}
        labels = {POLICY_LABEL: key.name, RUN_LABEL: run_label(found.at)}
        for bank in sorted(set(banks) - {each.bank for each in earlier if not each.has_ended}):
            name = check_name(key.name, bank, found.at)
            objects.create(BANK_CHECK, key, name, template.to_labels(), labels, {"bankRef": {"name": bank}, **spec})
    ended = [each for each in made if each.has_ended]
    for each in _beyond_limits(asked, ended):
        objects.delete(BANK_CHECK, key.namespace, each.name, each.uid)
    status = VerifyStatus(
        next_run_time=found.next_at + rules.jitter,
        last_run_time=found.at or before.last_run_time,
        runs=runs + (found.at is not None),
        missed_runs=before.missed_runs + found.missed,
        scheduled_until=found.judged_until,
        observed_schedule=schedule.fingerprint,
    )
    return VerifyResult(status, _checked(ended, banks), is_running=found.at is not None or len(ended) < len(made))


def _made(objects: PolicyObjects, tick: ValidPolicy) -> Iterator[_Made]:
    for raw in objects.labelled(BANK_CHECK, tick.key):
        metadata, spec = raw["metadata"], BankCheckSpec.read(raw.get("spec"), "spec")
        run_at, bank = read_run_label(metadata["labels"].get(RUN_LABEL, "")), spec.bank_ref.name
        if run_at is not None and metadata["name"] == check_name(tick.key.name, bank, run_at):
            status = BankCheckStatus.read(raw.get("status"), "status")
            intact, has_ended = find_condition(status.conditions, "Intact"), status.phase in ("Completed", "Failed")
            result = "" if intact is None else intact.status
            yield _Made(metadata["name"], metadata["uid"], bank, run_at, spec.seed or 0, has_ended, result)


def _beyond_limits(asked: PolicyVerify, ended: Sequence[_Made]) -> Iterator[_Made]:
    """Yield the checks to delete. `ended` is oldest first. The last of each bank stays, to show its state."""
    for bank in {each.bank for each in ended}:
        newest_first = [each for each in reversed(ended) if each.bank == bank]
        for is_good, limit in ((True, asked.successful_history_limit), (False, asked.failed_history_limit)):
            alike = [each for each in newest_first if (each.intact == "True") is is_good]
            yield from (each for each in alike[limit:] if each is not newest_first[0])


def _checked(ended: Sequence[_Made], banks: Sequence[str]) -> Condition:
    """Return the condition Checked, from the last BankCheck of each bank."""
    last = {each.bank: each for each in ended if each.bank in banks}
    if damaged := [each for each in last.values() if each.intact == "False"]:
        message = f"BankCheck {damaged[0].name} found that bank {damaged[0].bank} is not intact"
        return Condition("Checked", "False", "DamageFound", message)
    if failed := [each for each in last.values() if each.intact != "True"]:
        message = f"BankCheck {failed[0].name} could not check all of bank {failed[0].bank}"
        return Condition("Checked", "False", "CheckFailed", message)
    if never := set(banks) - last.keys():
        return Condition("Checked", "Unknown", "NoCheckYet", f"no check of bank {min(never)} has finished yet")
    return Condition("Checked", "True", "AllWhole", "the last check of each bank found it intact")
