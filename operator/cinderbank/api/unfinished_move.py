"""The mark that a move leaves on the BackupBank of its namespace at both sites, until it has succeeded or is reverted."""

import shlex
from typing import Annotated

from pydantic import Field, ValidationError

from cinderbank.api.view import BackupBank
from cinderbank.model import GROUP, ApiModel

UNFINISHED_MOVE_ANNOTATION = f"{GROUP}/unfinished-move"
MOVE_UNFINISHED = "MoveUnfinished"

_OPTIONS = (
    "from|to|namespace|all-namespaces|exclude-namespace|exclude-pvc|force-pvc|map-class|map-type|map-zone|standby"
    "|no-delta|set|bank"
)


class UnfinishedMove(ApiModel):
    source_site: str
    target_site: str
    options: tuple[Annotated[str, Field(pattern=rf"^--({_OPTIONS})(=[^`\p{{C}}]*)?$")], ...]
    """Those of the command. A team can write the mark, so it is no free text, and cannot skip the confirmation."""


def is_move_unfinished(bank: BackupBank) -> bool:
    return UNFINISHED_MOVE_ANNOTATION in bank.metadata.annotations


def read_unfinished_move(bank: BackupBank) -> UnfinishedMove | None:
    """Return None if the bank has no mark, or an invalid one."""
    try:
        return UnfinishedMove.model_validate_json(bank.metadata.annotations.get(UNFINISHED_MOVE_ANNOTATION, ""))
    except ValidationError:
        return None


def describe_unfinished_move(bank: BackupBank) -> str:
    """Return the message for a bank that has the mark."""
    subject = f"the move of namespace {bank.metadata.namespace}"
    move = read_unfinished_move(bank)
    if move is None:
        return f"{subject} has not finished. Unless its command is still running, run that again"
    return (
        f"{subject} from {move.source_site} to {move.target_site} has not finished. Unless its command is still"
        f" running, continue it with `cinderbank move {shlex.join(move.options)}`"
    )
