"""A user who works in one namespace with the command `cinderbank`."""

import io
import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any, NamedTuple

from cinderbank.cli import main
from tests.stage.docs import prepared
from tests.stage.namespace import Namespace
from tests.stage.site import Site


class Command(NamedTuple):
    process: subprocess.Popen[bytes]
    log: Path
    """Has its stdout and stderr."""


class Person:
    """Has a folder with the credentials, and a kubeconfig whose context names the namespace."""

    def __init__(self, site: Site, namespace: Namespace, folder: Path) -> None:
        self.site, self.namespace = site, namespace
        self.folder = prepared(folder, site)
        self.kubeconfig = folder / "kubeconfig"
        config = json.loads(namespace.run("config", "view", "--flatten", "-o", "json"))
        config["contexts"][0]["context"]["namespace"] = namespace.name
        self.kubeconfig.write_text(json.dumps(config))
        self.stderr = ""
        """Of the last command."""

    def runs(self, *words: object, code: int = 0) -> str:
        """Run a command in this process, which saves a second. Returns its stdout."""
        with redirect_stdout(io.StringIO()) as stdout, redirect_stderr(io.StringIO()) as stderr:
            found = main(["--kubeconfig", str(self.kubeconfig), *map(str, words)])
        self.stderr = stderr.getvalue()
        print("$ cinderbank", *words, f"\n{self.stderr}{stdout.getvalue()}")
        assert found == code, f"exit code {found}: {' '.join(self.stderr.split())[-600:]}"
        return stdout.getvalue()

    @contextmanager
    def running(self, *words: str) -> Iterator[Command]:
        """Run a command as a process, which gets SIGKILL at the end of the block."""
        log = self.folder / "command.log"
        command = [sys.executable, "-m", "cinderbank", "--kubeconfig", str(self.kubeconfig), *words]
        with log.open("wb") as file:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        try:
            yield Command(process, log)
        finally:
            process.kill()
            print("$ cinderbank", *words, f"\n{log.read_text()}exit code {process.wait()}")

    def items(self, *words: object, code: int = 0) -> list[Any]:
        return list(json.loads(self.runs(*words, "-o", "json", code=code))["items"])

    def inits(self, *words: object, code: int = 0) -> str:
        """Run `init` for a new bank. `words` take precedence."""
        known = self.site.stage.environment
        return self.runs(
            "init", "--site", f"site-{self.site.letter}", "--clouds-file", self.folder / "clouds.yaml",
            "--endpoint", known["S3_ENDPOINT"], "--bucket", known["S3_BUCKET"], "--prefix", self.namespace.name,
            "--access-key-id-file", self.folder / "access-key-id",
            "--secret-access-key-file", self.folder / "secret-access-key",
            "--set", "maintenance.suspend=true", *words, code=code,
        )  # fmt: skip
