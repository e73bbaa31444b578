"""Checks the facts in a message without depending on the words between them."""

import re
from itertools import permutations

COMMAND_LINE = re.compile(r"\A`cinderbank [^`]*` ended with \d+:")
"""`SimulatedSite.command` puts it before the output."""
SAME_SENTENCE = r"(?:(?!\. ).){0,100}"


def mentions(text, *facts):
    """True if one sentence has all these facts close together, in any order."""
    output = " ".join(COMMAND_LINE.sub("", text).split())
    patterns = [rf"(?<![\w-]){re.escape(fact)}(?![\w-])" for fact in facts]
    return any(re.search(SAME_SENTENCE.join(order), output) for order in permutations(patterns))
