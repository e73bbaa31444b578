"""Runs a scenario in a fork of a prepared site."""

import json
import os
import sys
import traceback


def in_fork(work):
    """Returns what `work` returns, and leaves this process as it was."""
    sys.stdout.flush()
    reading, writing = os.pipe()
    if not (child := os.fork()):
        try:
            answer = json.dumps({"result": work()})  # also fails for a generator, whose body has not run
        except BaseException:
            answer = json.dumps({"error": traceback.format_exc()})
        with open(writing, "w") as pipe:
            pipe.write(answer)
        sys.stdout.flush()
        os._exit(0)
    os.close(writing)
    with open(reading) as pipe:
        answer = json.load(pipe)
    os.waitpid(child, 0)
    assert "error" not in answer, answer["error"]
    return answer["result"]
