"""Tests how the test environment ends the daemon behind an attached volume."""

import subprocess
import sys

from tests.environment.openstack.disks import terminate

MISSES_ONE_SIGNAL = """
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
print("ready", flush=True)
raise SystemExit(not all(signal.sigtimedwait([signal.SIGTERM], 60) for _ in range(2)))
"""


def test_a_daemon_that_misses_a_signal_still_ends_cleanly():
    with subprocess.Popen([sys.executable, "-c", MISSES_ONE_SIGNAL], stdout=subprocess.PIPE, text=True) as daemon:
        assert daemon.stdout.readline() == "ready\n"
        terminate(daemon)
        assert daemon.returncode == 0
