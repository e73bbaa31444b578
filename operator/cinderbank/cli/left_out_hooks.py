"""Reports the backups of a command that lack the hooks of their policy."""

from collections.abc import Callable, Iterable
from dataclasses import replace

from cinderbank.cli.output.formats import say
from cinderbank.client.advice import ObjectProblem, explain_reason
from cinderbank.client.policy.left_out_hooks import LeftOutHooks


def report_left_out_hooks(found: Iterable[LeftOutHooks], suggest: Callable[..., str]) -> dict[str, ObjectProblem]:
    """Warn of each backup now, and return the problems for the report at the end."""
    problems = {}
    for each in found:
        say(f"Warning: {each.message}.")
        if each.policy:
            remedy = f"For a backup with the hooks, run {suggest('schedule', '--name', each.policy, '--now')}."
        else:
            remedy = "Ask for the role cinderbank-view."
        action = f"{remedy} To accept a backup without hooks, add --set 'hooks=[]'."
        problems[f"hooks of {each.subject}"] = replace(explain_reason("HooksLeftOut", each.message), action=action)
    return problems
