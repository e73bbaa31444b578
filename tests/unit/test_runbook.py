"""The runbook is usable in a hurry, and the tests that do not run its blocks have the same commands."""

import re
import shlex

import pytest

from tests.fixtures import cluster_bank, runbook
from tests.fixtures.docs import block_under
from tests.fixtures.operator_process import ROOT
from tests.simulation.support.one_team import other_site

TEXT = (ROOT / runbook.PAGE).read_text()
SCREEN_LINES = 32


def test_each_variable_is_defined_before_its_first_use() -> None:
    uses = list(re.finditer(r"\$(\w+)", TEXT))
    assert uses
    assert [use[1] for use in uses if f"`{use[1]}`" not in TEXT[: use.start()]] == []


def test_no_link_leads_away_before_the_first_step() -> None:
    assert "](" not in TEXT[: TEXT.index("\n## 1. ")]


def test_the_main_path_fits_on_two_screens() -> None:
    main_path = TEXT[: TEXT.index("\n## Banks in namespaces")]
    assert len(main_path.splitlines()) <= 2 * SCREEN_LINES


def test_the_tests_of_a_cluster_bank_install_what_the_runbook_installs() -> None:
    assert runbook.INSTALL == cluster_bank.INSTALL


def test_the_simulated_disasters_restore_with_the_command_of_the_runbook() -> None:
    command = runbook.RESTORE_PVCS.replace('--site "$SITE"', f"--site={other_site.SITE}")
    assert shlex.split(command) == ["cinderbank", *other_site.RUNBOOK]


@pytest.mark.parametrize("heading", ["No such heading", "Banks in namespaces"])
def test_a_heading_without_a_block_does_not_get_the_next_one(heading: str) -> None:
    with pytest.raises(LookupError, match=heading):
        block_under(runbook.PAGE, heading)
