"""Rewords advice that names a field or a command where the page has a button. Pure functions."""

import re
from dataclasses import replace

from cinderbank.client.advice import ObjectProblem

_BUTTONS = {
    r"(set|change) (a new|the policy's) `?(spec\.)?trigger`?( to run again)?|change spec\.trigger of the policy": (
        "choose Run now on the policy"
    ),
    r"a new spec\.trigger runs the policy now": "Run now starts the policy again",
    r"run the policy again": "choose Run now on the policy",
    r"cancel it with `spec\.cancel`": "choose Cancel beside it",
    r"spec\.cancel ends it": "Cancel ends it",
    r"`kubectl get vbk -l cinderbank\.io/policy=NAME` shows": "the list Activity shows",
    r"create a new Volume(Backup|Restore)(?=\.|$)": "choose Retry",
    r"set `source\.volumeID` in a new VolumeBackup": "enter the volume's ID in the dialog Back up",
    r"set the correct `source\.volumeName` or `source\.volumeID` in a new VolumeBackup": (
        "enter the correct name or ID in the dialog Back up"
    ),
    r"set `target\.volumeType` or `target\.availabilityZone` in a new VolumeRestore \([^)]*\)": (
        "enter one under More options in the dialog Restore"
    ),
    r"in `target\.volumeType` or `mappings\.volumeType` of a new VolumeRestore": (
        "under More options in the dialog Restore"
    ),
    r"set (`salvage=true` in a new VolumeRestore|spec\.salvage)": "select Salvage under More options in the dialog Restore",
    r"set at least one rule to a positive number, or remove `spec\.retention`": (
        "choose Edit, and set at least one keep rule to a positive number, or empty all of them"
    ),
    r"remove spec\.retention to keep everything": "empty all of them to keep everything",
}
"""A phrase of docs/reference/reasons.md or of a message of the operator, and what the page says instead."""
_PHRASES = [(re.compile(pattern, re.IGNORECASE), text) for pattern, text in _BUTTONS.items()]


def with_buttons(text: str) -> str:
    for phrase, replacement in _PHRASES:
        for found in reversed(list(phrase.finditer(text))):
            begins_sentence = found.start() == 0 or text[: found.start()].endswith(". ")
            words = replacement[0].upper() + replacement[1:] if begins_sentence else replacement
            text = text[: found.start()] + words + text[found.end() :]
    return text


def for_the_page(problem: ObjectProblem) -> ObjectProblem:
    return replace(problem, message=with_buttons(problem.message), action=with_buttons(problem.action))
