"""Translates the VolumeRestore fields in the messages of a backup search, for commands that only read a backup."""

import re

_MESSAGE_REWRITES = (
    (r"^spec\.source\.bank\.selector", "the search"),
    (r" spec\.source\.bank\.selector", ""),
    (r"(?: and the selector)?,? and make a new VolumeRestore| in a new VolumeRestore", ""),
    (r" \(backupID or asOf in a VolumeRestore\)", ""),
    (r"\basOf\b", "--as-of"),
    (r"(?<=volumeID or )site\b|(?<=Select one with )site\b", "--site"),
    (r"\bAdd volumeID\b", "Specify volumeID"),
    (r"\bvolumeID\b", "the volume's ID"),
    (r"\bbackupID\b", "its ID"),
)


def in_command_terms(message: str) -> str:
    for pattern, replacement in _MESSAGE_REWRITES:
        message = re.sub(pattern, replacement, message)
    return message
