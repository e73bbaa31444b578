"""Parses the ages in retention rules, from hours to years."""

import re
from datetime import timedelta

from cinderbank.errors import InvalidSpec
from cinderbank.model import short_repr
from cinderbank.text.durations import read_duration

AGE_PATTERN = "^([1-9][0-9]{0,3}(h|d|w|mo|y)){1,5}$"
AGE_ADVICE = "must be an age in h, d, w, mo (months) and y, such as 36h, 90d or 1y6mo"


def parse_age(text: str, field: str) -> timedelta:
    found = read_duration(text) if re.fullmatch(AGE_PATTERN, text) else None
    if found is None:
        raise InvalidSpec(f"{field} is {short_repr(text)}: {AGE_ADVICE}")
    return found
