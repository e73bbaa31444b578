"""The tags that record where a backup comes from."""

import pytest

from cinderbank import lineage


@pytest.mark.parametrize(
    ("name", "bank_id", "expected"),
    [("cluster", "a", True), ("renamed", "a", True), ("cluster", "b", True), ("offsite", "b", False)],
)
def test_a_bank_is_the_home_of_a_backup_by_its_name_or_its_id(name, bank_id, expected):
    [tag] = lineage.home_bank_tags("cluster", "a").values()
    assert lineage.is_home_bank(tag, name, bank_id) is expected
