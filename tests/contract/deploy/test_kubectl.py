"""Compares our kubeconfig merge and our YAML with the real kubectl. It needs no cluster."""

import json
import subprocess
from itertools import product

import pytest

from cinderbank.kube.kubeconfig import Kubeconfig
from cinderbank.text import kube_yaml
from tests.environment import conda
from tests.environment.paths import cache
from tests.fakes.kube_server import WatchedKube, serving
from tests.fakes.kubeconfigs import MERGES, write_kubeconfigs

WORDS = (
    "y Y n N yes NO on Off true null Null ~ << = .inf -.Inf +.INF .NaN 0o17 0O17 0X1F -0x_f 0B11 0b-1 -0b1 1_000 08 0129"
    " 1234e56 1E+3 1.e3 1e999 0x1p3 1:30 2026-1-2 2026-01-02 2026-1-2T3:4:5Z --- ... ? ! & * # % @ ` | > é 日本 😀"
)


@pytest.fixture
def kubectl(tmp_path, monkeypatch):
    program = conda.install(conda.KUBECTL, cache()) / "kubectl"
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))

    def run(words, paths="staging", stdin=""):
        command, env = [program, *words.split(), "-o", "json"], {"KUBECONFIG": paths, "HOME": str(tmp_path)}
        done = subprocess.run(command, env=env, input=stdin.encode(), capture_output=True, check=False)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    with serving(WatchedKube()) as config:
        write_kubeconfigs(tmp_path, config["clusters"][0]["cluster"]["server"])
        yield run


@pytest.mark.parametrize("paths", MERGES)
def test_files_are_merged_as_by_kubectl(kubectl, paths):
    theirs, ours = kubectl("config view --minify --raw", paths), Kubeconfig(paths)
    configuration = ours.log_in().configuration
    assert ours.context == theirs["current-context"]
    assert ours.namespace == theirs["contexts"][0]["context"].get("namespace", "default")
    assert configuration.host == theirs["clusters"][0]["cluster"]["server"]
    assert configuration.get_api_key_with_prefix("BearerToken") == f"Bearer {theirs['users'][0]['user']['token']}"


@pytest.mark.parametrize("allow_unicode", [False, True])
def test_kubectl_reads_every_key_and_value_as_the_same_text(kubectl, allow_unicode):
    texts = [*WORDS.split(), " a ", "a: b", "a\n---\nb\n", "a\tb", "word " * 40, "2026-1-2 3:4:5"]
    if not allow_unicode:
        texts += ["a\x85b", "a\u2028b", "\ufeff", "\x1b"]
        texts += ("".join(each) for length in range(5) for each in product("018+-._eoxb", repeat=length))
    spec = {"tags": {text: text for text in texts}, "typed": [1, 0.5, 1e20, True, None]}
    body = {"apiVersion": "example.org/v1", "kind": "Sample", "metadata": {"name": "n"}, "spec": spec}
    assert kubectl("label --local -f - a=b", stdin=kube_yaml.dump(body, allow_unicode=allow_unicode))["spec"] == spec
