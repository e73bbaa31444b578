"""Runs the bank's contract suite and the tests of this folder on OpenStack Swift. It needs root.

Other arguments replace those of pytest. The tests that use Cinder or Glance run only if the test environment is up.
"""

import argparse
import os
import signal
import subprocess
import sys
from contextlib import suppress

from tests.contract.bank.extra_server import ExtraServer
from tests.environment import paths, swift, swift_tree


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.contract.swift", description=__doc__, allow_abbrev=False)
    parser.add_argument("--swift", choices=swift_tree.SUITES, default=swift_tree.NEWEST, help="the version of Swift")
    parser.add_argument("--serve", action="store_true", help="run no tests, and keep Swift running until Ctrl-C")
    arguments, for_pytest = parser.parse_known_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), swift.running(arguments.swift) as cluster:
        store, keys = cluster.store, cluster.store.keys
        print(f"Swift {cluster.version} is running in {cluster.folder}", flush=True)
        if arguments.serve:
            print(f"export AWS_ACCESS_KEY_ID={keys.access_key} AWS_SECRET_ACCESS_KEY={keys.secret_key}")
            print(
                f"cinderbank bank import FILE --name test --bank 's3://{store.bucket}?endpoint={store.endpoint}'",
                flush=True,
            )
            signal.pause()
        server = ExtraServer(store.server, store.endpoint, keys.access_key, keys.secret_key, cluster.version)
        words = [sys.executable, "-m", "pytest", *(for_pytest or ["tests/contract/bank", "tests/contract/swift"])]
        return subprocess.run(words, cwd=paths.CLONE, env=os.environ | server.environment()).returncode
    return 128 + signal.SIGINT


if __name__ == "__main__":
    sys.exit(main())
