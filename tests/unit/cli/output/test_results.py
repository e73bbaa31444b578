"""The report at the end of backups and restores."""

from cinderbank.cli.progress import report_results


def stalled(name, reason, message):
    condition = {"type": "Stalled", "status": "True", "reason": reason, "message": message}
    status = {"observedGeneration": 1, "conditions": [condition]}
    return {"kind": "VolumeRestore", "metadata": {"namespace": "team", "name": name}, "spec": {}, "status": status}


def test_an_advice_is_printed_once_below_all_its_messages(capsys):
    restores = [
        stalled("a", "QuotaTooSmall", "no volumes"),
        stalled("b", "JobRefused", "no Pods"),
        stalled("c", "QuotaTooSmall", "no gigabytes"),
        stalled("d", "QuotaTooSmall", "no volumes"),
    ]
    assert report_results(restores, "table") == 1
    quota, job = capsys.readouterr().err.strip().split("\n\n")
    *messages, meaning, action = quota.splitlines()
    assert messages == [
        "Name:         restore/a, restore/d",
        "Problem:      QuotaTooSmall: no volumes",
        "Name:         restore/c",
        "Problem:      QuotaTooSmall: no gigabytes",
    ]
    assert meaning.startswith("Meaning:") and action.startswith("What to do:   Free or raise the quota")
    assert job.startswith("Name:         restore/b\nProblem:      JobRefused: no Pods\nMeaning:")
