"""A member of a new project at one site, who works in a shell and has no Kubernetes."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from unittest.mock import patch

from tests.rig.rig import Rig
from tests.stage import docs
from tests.stage.bank_shell import BankShell
from tests.stage.cloud import until
from tests.stage.guest import LIMIT_SECONDS
from tests.stage.site import Stage


class Tenant:
    """The project has the default quotas. In `folder`, bank.yaml names the bank below `prefix`."""

    def __init__(self, rig: Rig, letter: str, folder: Path, prefix: str) -> None:
        with patch.dict(os.environ):  # a Stage sets OS_CLIENT_CONFIG_FILE, and other tests need their own
            stage = Stage(rig, own_project=f"tenant-{os.urandom(3).hex()}", letters=[letter])
            self.site = stage.site(letter)
            self.connection = self.site.cloud.connection
        self.folder = folder
        self.prefix = prefix
        BankShell(folder, stage.environment, prefix, f"site-{letter}")
        self._cli = docs.cli_program(folder)
        self._openstack = Path(stage.environment["OPENSTACK"])
        self._variables = {
            "OS_CLIENT_CONFIG_FILE": stage.environment["OS_CLIENT_CONFIG_FILE"],
            "OS_CLOUD": letter,
            "XDG_STATE_HOME": str(folder / "state"),
            "KUBECONFIG": os.devnull,
        }

    def run(self, commands: str, code: int = 0, **variables: str) -> str:
        """Return all that the commands print. They must exit with `code`."""
        print(f"$ {commands}")
        programs = (self._cli, self._openstack)
        said = docs.shell(f"exec 2>&1\n{commands}", self.folder, *programs, code=code, **self._variables, **variables)
        print(said)
        return said

    def kill_when(self, command: str, is_reached: Callable[[], object]) -> None:
        """Start a `cinderbank` command, and kill it as soon as the condition holds."""
        env = os.environ | self._variables
        with subprocess.Popen(["bash", "-c", f"exec ./{command}"], cwd=self.folder, env=env) as process:
            try:
                until(lambda: process.poll() is not None or is_reached(), LIMIT_SECONDS, "the moment of the kill")
                assert process.poll() is None, "the command has ended before the kill"
            finally:
                process.kill()
