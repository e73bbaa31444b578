"""The lines of the operator's log come back as they were logged, in both formats."""

import logging

import pytest

from cinderbank.client.diagnostics.object_logs import parse_log_record
from cinderbank.logs import JsonFormatter, TextFormatter, log_context


@pytest.mark.parametrize("formatter", [JsonFormatter(), TextFormatter()])
def test_a_line_of_the_operator(formatter):
    record = logging.LogRecord("cinderbank", logging.WARNING, "", 0, "it waits", (), None)
    with log_context(kind="VolumeBackup", namespace="team", name="db", uid="u-1"):
        line = parse_log_record("pod", formatter.format(record))
    assert (line.level, line.time.timestamp()) == ("warning", pytest.approx(record.created, abs=0.002))
    assert "it waits" in line.message and "db" in line.message


@pytest.mark.parametrize("text", ['{"event": "progress"}', "[]", "1", "Traceback (most recent call last)", "[" * 5000])
def test_any_other_line_is_its_own_message(text):
    assert parse_log_record("pod", text) == (None, "pod", "", text)


def test_a_secret_in_the_log_of_a_job_is_not_shown():
    assert "hunter2" not in parse_log_record("pod", "ERROR:sdk:password=hunter2").message
