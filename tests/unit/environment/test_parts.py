"""Tests which parts of the test environment `up` starts."""

from pathlib import Path

import pytest

from tests.environment.ports import FIRST_PORT, Ports
from tests.environment.real_environment import RealEnvironment
from tests.environment.up import GROUPS, UpFailed, chosen, parts


def names(*only: str) -> set[str]:
    return {part.name for part in chosen(parts(), only)}


def test_what_is_optional_comes_only_when_it_is_named() -> None:
    assert "cinder-backup" not in names()
    assert names("peers") == {"cinder-backup"}
    assert names("cinder-backup", "s3") == {"cinder-backup", *GROUPS["s3"]}


def test_the_old_site_is_no_site_of_a_usual_test_env(tmp_path: Path) -> None:
    test_env = RealEnvironment(tmp_path, Ports(FIRST_PORT), parts())
    assert "zed" not in names()
    assert [site.letter for site in test_env.sites] == ["a", "b"]
    assert test_env.site("z").venv != test_env.site("a").venv


def test_every_part_that_a_part_needs_is_there() -> None:
    every = {part.name for part in parts()}
    assert {name for part in parts() for name in part.needs} <= every


def test_an_unknown_part_is_refused() -> None:
    with pytest.raises(UpFailed, match="no part is called nonsense"):
        names("nonsense")
