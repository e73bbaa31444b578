"""Tests that the page names its buttons, and that its forms keep what the user has typed."""

import re
from importlib.resources import files

import pytest

from cinderbank.client.advice import explain_reason
from cinderbank.errors import InvalidSpec
from cinderbank.policy.health import missed_servers_condition
from cinderbank.ui.policy_form import form_of, with_form
from cinderbank.ui.wording import for_the_page, with_buttons


def test_no_advice_names_a_field_for_which_the_page_has_a_button():
    reasons = re.findall(r"`(\w+)`", files("cinderbank.client").joinpath("reasons.md").read_text())
    actions = {each: for_the_page(explain_reason(each, "")).action for each in reasons}
    field = re.compile(r"trigger`|spec\.cancel|salvage=true|kubectl get vbk -l|Create a new VolumeBackup\.")
    assert {reason: action for reason, action in actions.items() if field.search(action)} == {}
    assert "choose Run now" in actions["BackupsFailed"] and ". Choose Retry." in actions["VolumeBusy"]


def test_a_message_of_the_operator_names_the_button():
    assert with_buttons(missed_servers_condition(["a"]).message).endswith("again, choose Run now on the policy")


@pytest.mark.parametrize("name", ["logs ", " logs", "a, b", '"quoted"', "two\nlines", "back\\slash", "café", "db-*"])
def test_edit_shows_every_volume_name_and_keeps_it(name):
    spec = {"selector": {"volumeNames": [name, "db"]}}
    text = form_of(spec)["volumeNames"]
    assert with_form(spec, {"volumeNames": f"{text} , new "})["selector"] == {"volumeNames": [name, "db", "new"]}


def test_edit_shows_a_space_at_the_end_of_a_name_and_lets_the_user_remove_it():
    spec = {"selector": {"volumeNames": ["logs "]}}
    assert form_of(spec)["volumeNames"] == '"logs "'
    assert with_form(spec, {"volumeNames": "logs "})["selector"] == {"volumeNames": ["logs"]}
    with pytest.raises(InvalidSpec, match="backslash"):
        with_form(spec, {"volumeNames": r'"a\x"'})
