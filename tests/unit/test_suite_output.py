"""The output of `make test` is short, and its end names what failed."""

import os
import sys

from tests.suite_output import Result, report, run


def run_python(folder, *arguments):
    variables = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "COLUMNS": "80"}
    run(result := Result("unit"), ["env", "-C", str(folder), sys.executable, *arguments], variables, is_quiet=True)
    return result


def run_tests(folder, source):
    (folder / "tests").mkdir()
    (folder / "tests/test_two.py").write_text(source)
    return run_python(folder, "-m", "pytest", "-q")


def test_many_tests_give_ten_lines_of_progress(tmp_path, capsys):
    result = run_tests(tmp_path, "".join(f"def test_{number}(): pass\n" for number in range(900)))

    lines = capsys.readouterr().out.splitlines()
    assert len(lines) == 10 and "900 tests" in lines[-1]
    assert report("suite", [result], 1) == 0
    assert "900 passed" in capsys.readouterr().out


def test_the_end_of_the_output_names_what_failed(tmp_path, capsys):
    result = run_tests(tmp_path, "def test_good(): pass\ndef test_bad(): print('de' + 'tail'); assert 1 + 1 == 3\n")
    progress, *details = capsys.readouterr().out.splitlines()

    assert "1 FAILED" in progress and "detail" in "".join(details)
    assert report("suite", [result], 1) == 1
    end = "\n".join(capsys.readouterr().out.splitlines()[-4:])
    assert all(fact in end for fact in ("(1 + 1) == 3", "tests/test_two.py:2", "::test_bad", "1 failed"))


def test_a_command_that_is_killed_fails_with_its_last_output(tmp_path):
    result = run_python(tmp_path, "-uc", "import os; print('so far'); os.kill(os.getpid(), 9)")
    assert (result.has_passed, result.failures) == (False, ["so far", "exit code -9"])
