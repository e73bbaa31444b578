"""Reads volumes with Ceph's own `rbd` command: as the limit of any backup, and to compare them."""

import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from blake3 import blake3

from tests.bench import names
from tests.bench.bench import Bench
from tests.bench.measurement import Measurement
from tests.bench.shell import measured
from tests.environment.commands import run
from tests.environment.openstack import ceph
from tests.fixtures.cloud import MIB
from tests.fixtures.site import RealSite

_SNAPSHOT = "bench"


class RbdImage:
    """The image of a Cinder volume."""

    def __init__(self, site: RealSite, volume_id: str) -> None:
        self._folder = ceph.folder(site.stage.test_env)
        self._rbd = ("rbd", "--conf", str(ceph.settings(site.stage.test_env)))
        self._name = f"{ceph.pool(site.letter)}/volume-{volume_id}"

    @contextmanager
    def snapshot(self) -> Iterator[None]:
        """Keeps the snapshot that an incremental `measure_export` needs."""
        run(*self._rbd, "snap", "create", f"{self._name}@{_SNAPSHOT}")
        try:
            yield
        finally:
            run(*self._rbd, "snap", "rm", f"{self._name}@{_SNAPSHOT}")

    def measure_export(self, bench: Bench, about: Measurement) -> None:
        """Reads and discards all data for the action FULL, and otherwise the changes since the snapshot."""
        since = () if about.action == names.FULL else ("--from-snap", _SNAPSHOT)
        words = shlex.join([*self._rbd, "export-diff", "--no-progress", *since, self._name, "-"])
        measured(bench, replace(about, tool=names.EXPORT_DIFF), words, {}, self._folder)

    def measure_read(self, bench: Bench, about: Measurement, size_gib: int) -> None:
        """Reads and discards every object once, 16 at a time."""
        how = ("--io-type=read", "--io-pattern=full-seq", "--io-size=4M", "--io-threads=16", f"--io-total={size_gib}G")
        words = shlex.join([*self._rbd, "bench", *how, self._name])
        measured(bench, replace(about, tool=names.RBD_BENCH), words, {}, self._folder)

    def digest(self) -> str:
        """Equal only for equal bytes. Unlike `RealSite.volume_sha256`, it needs no disk space and does not hash zeros."""
        digest, zeros = blake3(), bytes(MIB)
        command = [*self._rbd, "export", "--no-progress", self._name, "-"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, pipesize=MIB) as export:
            assert export.stdout is not None
            for block in iter(partial(export.stdout.read, MIB), b""):
                digest.update(b"0" if block == zeros else b"1" + block)
        if export.returncode:
            raise subprocess.CalledProcessError(export.returncode, command)
        return digest.hexdigest()
