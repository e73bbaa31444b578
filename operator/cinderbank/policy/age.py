"""The ages that retention rules state: hours to years."""

from __future__ import annotations

import re
from datetime import timedelta

from cinderbank.errors import InvalidSpec
from cinderbank.model import shown

AGE_FORM = "^([1-9][0-9]{0,3}(h|d|w|mo|y)){1,5}$"
AGE_ADVICE = "must be an age in h, d, w, mo (months) and y, such as 36h, 90d or 1y6mo"
_HOURS = {"h": 1, "d": 24, "w": 7 * 24, "mo": 31 * 24, "y": 366 * 24}
"""The longest month and year, so that nothing is deleted earlier than a calendar says."""


def parse_age(text: str, field: str) -> timedelta:
    """Raises InvalidSpec, which names `field` and the value."""
    if not re.fullmatch(AGE_FORM, text):
        raise InvalidSpec(f"{field} is {shown(text)}: {AGE_ADVICE}")
    return timedelta(hours=sum(int(number) * _HOURS[unit] for number, unit in re.findall("([0-9]+)([a-z]+)", text)))
