"""The text of a plan stays short if many PVCs cannot be restored."""

from cinderbank.cli.backends.options import BackendOptions
from cinderbank.cli.restore.confirm import print_plan
from cinderbank.client.advice import explain_reason
from cinderbank.client.restore.plan import PlanTable

DRY_RUN = BackendOptions(dry_run=True)


def lines_of(problems, capsys):
    print_plan(PlanTable("claim", [], [], problems), DRY_RUN)
    return capsys.readouterr().out.splitlines()


def test_pvcs_with_the_same_problem_share_a_block(capsys):
    problem = explain_reason("QuotaTooSmall", "the project may have no volumes")
    lines = lines_of({f"shop/data-{number}": problem for number in range(3)}, capsys)
    assert [line.split(":")[0] for line in lines if line] == ["Not possible", "Problem", "Meaning", "What to do"]
    assert "Not possible: shop/data-0, shop/data-1, shop/data-2" in lines


def test_each_message_is_kept_and_each_advice_is_printed_once(capsys):
    problems = {
        "shop/a": explain_reason("QuotaTooSmall", "it needs 10 GiB"),
        "shop/b": explain_reason("ClaimInOtherBank", "its backups are elsewhere"),
        "shop/c": explain_reason("QuotaTooSmall", "it needs 20 GiB"),
    }
    lines = [" ".join(line.split()) for line in lines_of(problems, capsys) if line]
    assert lines[:4] == [
        "Not possible: shop/a",
        "Problem: QuotaTooSmall: it needs 10 GiB",
        "Not possible: shop/c",
        "Problem: QuotaTooSmall: it needs 20 GiB",
    ]
    assert lines[6:8] == ["Not possible: shop/b", "Problem: ClaimInOtherBank: its backups are elsewhere"]
    assert sum(line.startswith("What to do:") for line in lines) == 2
