"""The lint rule for retired words finds them in names and in prose, and leaves standard English alone."""

import pytest

from tests.vocabulary import findings


def lint(root, text, name="operator/cinderbank/module.py"):
    (root / name).parent.mkdir(parents=True)
    (root / name).write_text(text)
    return list(findings(root))


@pytest.mark.parametrize(
    "source",
    [
        "def read_seal(): ...",
        "def read(old_claim): ...",
        "class TickResult: ...",
        "MAX_TOMBS = 1",
        "class A:\n  def f(self): self._flight = 1",
        "x = [deed for deed in ()]",
        '"""Borrows a chunk."""',
        "x = 1  # after the collection",
        'log.info("the roll %s is lost", 1)',
    ],
)
def test_a_retired_word_is_refused(tmp_path, source):
    [message] = lint(tmp_path, source)
    assert "module.py:" in message


@pytest.mark.parametrize(
    "source",
    [
        '"""Runs a garbage\n    collection, and rolls the PVCs back."""',
        '"""Sets `claim` and spec.claimRef of the PersistentVolumeClaim."""',
        'in_flight = tombstone = claim_ref = {"seals": released.claim}',
    ],
)
def test_standard_terms_and_citations_pass(tmp_path, source):
    assert lint(tmp_path, source) == []


def test_a_page_is_checked_outside_its_code_blocks(tmp_path):
    [message] = lint(tmp_path, "```\nclaim\n```\nDelete the claim.", "docs/page.md")
    assert message.startswith("docs/page.md:4:")
    assert message.endswith("PVC")


def test_a_test_is_checked_except_for_the_names_that_others_choose(tmp_path):
    source = "class Row(TypedDict):\n  claim: str\ndef pytest_collection_finish(): ...\ndef test_a_claim(): ..."
    [message] = lint(tmp_path, source, "tests/conftest.py")
    assert message.startswith("tests/conftest.py:4:")
