"""Runs blocks of the manual in a real bash, whose `cinderbank`, `kubectl` and `aws` act on a simulated site."""

import json
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

from cinderbank.api.view import AnyKind
from cinderbank.kube.paths import kind_path, object_path

KINDS = {"clusterbackupbank": "ClusterBackupBank", "vbp": "VolumeBackupPolicy"}
PRELUDE = """
_call() { printf '%s\\0' "$#" "$@" >&"$CALLS"; read -r code <&"$CODES"; cat "$OUTPUT"; return "$code"; }
cinderbank() { _call cinderbank "$@"; }
kubectl() { _call kubectl "$@"; }
aws() { _call aws "$@"; }
[ ! -f variables ] || . ./variables
trap 'declare -p S3_ENDPOINT OLD NEW > variables 2> /dev/null' EXIT
"""


class Shell:
    """One terminal in the folder of the site. It knows only the forms of `kubectl` and `aws` that the manual uses."""

    def __init__(self, site, **variables):
        self.site, self.variables = site, variables
        self.is_synced = lambda key: True
        os.chdir(site.folder)
        Path("variables").unlink(missing_ok=True)

    def run(self, block):
        calls, calls_end = os.pipe()
        codes_end, codes = os.pipe()
        channels = {"CALLS": str(calls_end), "CODES": str(codes_end), "OUTPUT": "output"}
        environment = {"PATH": os.environ["PATH"], **self.variables, **channels}
        said = []
        with open("transcript", "w+") as transcript:
            streams = {"stdin": subprocess.DEVNULL, "stdout": transcript, "stderr": transcript}
            bash = subprocess.Popen(
                ["bash", "-c", PRELUDE + block], env=environment, pass_fds=(calls_end, codes_end), **streams
            )
            os.close(calls_end)
            os.close(codes_end)
            with bash, open(calls, "rb") as requests, open(codes, "w") as answers:
                while count := _read_word(requests):
                    program, *words = (_read_word(requests) for _ in range(int(count)))
                    done = getattr(self, f"_{program}")(words)
                    said.append(done.text)
                    Path("output").write_text(done.out)
                    print(done.code, file=answers, flush=True)
        return SimpleNamespace(code=bash.returncode, text="\n".join([*said, Path("transcript").read_text()]))

    def succeeds(self, block):
        done = self.run(block)
        assert done.code == 0, done.text
        return done

    def _cinderbank(self, words):
        return self.site.command(*words)

    def _aws(self, words):
        *command, _, source, target = words
        assert command == ["s3", "sync", "--endpoint-url"], words
        source_bucket, source_prefix = source.removeprefix("s3://").split("/", 1)
        target_bucket, target_prefix = target.removeprefix("s3://").split("/", 1)
        for key, body in [*self.site.stores[source_bucket].objects.items()]:
            if key.startswith(f"{source_prefix}/") and self.is_synced(key):
                self.site.stores[target_bucket].put(target_prefix + key.removeprefix(source_prefix), body)
        return _ended(0)

    def _kubectl(self, words):
        site = self.site
        match words:
            case ["get", kind, name, "-o", "json"]:
                found = site.get(KINDS[kind], "", name)
                return _ended(0, json.dumps(found)) if found else _ended(1)
            case ["get", kind, "-A", "-l", labels, "-o", "json"]:
                return _ended(0, json.dumps({"items": [*site.kube.list_all(kind_path(KINDS[kind], None), labels)]}))
            case ["delete", kind, name, "--ignore-not-found"]:
                if site.get(KINDS[kind], "", name):
                    site.kube.remove(object_path(KINDS[kind], "", name))
                return self._wait(lambda: not site.get(KINDS[kind], "", name))
            case ["apply", "-f", file]:
                manifest = json.loads(Path(file).read_text())
                metadata = {field: value for field, value in manifest["metadata"].items() if value is not None}
                site.kube.create(kind_path(manifest["kind"], ""), manifest | {"metadata": metadata})
                return _ended(0)
            case ["wait", title, "--for=condition=Ready", _]:
                kind, name = title.split("/")
                return self._wait(lambda: AnyKind(site.get(KINDS[kind], "", name)).holds("Ready"))
            case ["-n", namespace, "patch", kind, name, "--type", "merge", "-p", patch]:
                site.kube.merge_patch(object_path(KINDS[kind], namespace, name), json.loads(patch))
                return _ended(0)
        raise AssertionError(f"the simulation does not know kubectl {words}")

    def _wait(self, is_done):
        for _ in range(600):
            if is_done():
                return _ended(0)
            self.site.run(1)
        return _ended(1)


def _ended(code, out=""):
    return SimpleNamespace(code=code, out=out, text="")


def _read_word(stream):
    word = b""
    while (byte := stream.read(1)) not in (b"", b"\0"):
        word += byte
    return word.decode()
