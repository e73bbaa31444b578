"""What the bank runs side by side runs in a random order here, the same in each run of a test."""

import random
from collections.abc import Iterator

import pytest

from cinderbank.bank.store.interface import EXECUTOR_FACTORY
from tests.crash.bank.scheduler import Shuffled


@pytest.fixture(autouse=True)
def shuffled(request: pytest.FixtureRequest) -> Iterator[None]:
    chance = random.Random(request.node.name)
    before = EXECUTOR_FACTORY.set(lambda _: Shuffled(chance))
    yield
    EXECUTOR_FACTORY.reset(before)
