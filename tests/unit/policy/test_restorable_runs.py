"""Retention and `bank prune` keep the runs that a restore would choose, on generated histories."""

from dataclasses import replace

import pytest

from cinderbank.bank.catalog.run_choice import RunChoiceMode, choose_backups
from tests.golden.make_run_decisions import at_last_site, policy_verdicts, prune, read_histories
from tests.golden.run_histories import History
from tests.sweeps import sample_and_all

REPEATS_COMPLETE_ONLY_THE_WHOLE_RUN = 454
THE_GROUP_HAD_ONE_VOLUME = 643


@pytest.mark.parametrize("count", sample_and_all(40, 700))
def test_a_default_policy_keeps_the_last_complete_run_of_a_teams_group(count):
    for seed in (REPEATS_COMPLETE_ONLY_THE_WHOLE_RUN, THE_GROUP_HAD_ONE_VOLUME, *range(count)):
        history = History(seed, has_stand_ins=True)
        history.rules = replace(history.rules, max_deletes_per_run=1000)
        backups = [each for each in history.backups if each.policy == "extra"]
        children = {each.about.backup_id: each.child for each in backups}
        deleted = [each.child for each in policy_verdicts(history, children.values()) if not each.kept]
        for chosen in choose_backups(read_histories(backups)).backups.values():
            if chosen.volume_id in history.lineages:
                assert children[chosen.backup_id] not in deleted, f"seed {seed}"


@pytest.mark.parametrize(
    "seed", [pytest.param(159, id="a repeat completes the run"), pytest.param(1330, id="two sets have one name")]
)
def test_prune_keeps_what_a_restore_of_one_run_chooses(seed):
    history = History(seed)
    choice = choose_backups(read_histories(at_last_site(history)), RunChoiceMode.SAME_RUN)
    reasons = prune(history)
    of_chosen = {reasons[each.backup_id] for each in choice.backups.values()}
    assert "WholeSet" in of_chosen
    assert "NoRuleKeepsIt" not in of_chosen
