"""`cinderbank bank import` makes ordinary backups of files and streams, or leaves nothing behind."""

import errno
import fcntl
import gzip
import json
import lzma
import os
import shlex
import signal
import tarfile
import termios
import threading
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest
import zstandard

from cinderbank import cli
from cinderbank.bank.metadata.keyring import generate_kek
from cinderbank.cli.bank.import_owner import owner_of_host
from cinderbank.transfer.disk_import.backup import ImportSpec
from tests.fakes.containers import FOREIGN, qcow2_header
from tests.unit.cli.forked import ended, started

MIB = 1 << 20
CHUNK = 4 * MIB


@pytest.fixture
def bank(bank_file, capsys, monkeypatch):
    """Runs a subcommand of `cinderbank bank`. Returns its JSON, or stderr if it is expected to fail."""
    monkeypatch.delenv("CINDERBANK_OWNER", raising=False)
    monkeypatch.setenv("XDG_STATE_HOME", str(bank_file.parent))
    bank_file.write_text("directory: backups\n")

    def bank(words, code=0):
        try:
            found = cli.main(["bank", *shlex.split(words), "-o", "json"])
        except SystemExit as end:
            found = end.code
        said = capsys.readouterr()
        assert found == code, said
        bank.err = said.err
        return said.err if code else json.loads(said.out)

    return bank


def imported(bank, words="", name="web", file="disk"):
    return bank(f"import {file} --name {shlex.quote(name)} {words}")["backups"][0]


def exported(bank, which="web"):
    bank(f"export {shlex.quote(which)} out --overwrite")
    return Path("out").read_bytes()


def write(data, path="disk"):
    Path(path).write_bytes(data)
    return data


def noise(length, seed=1):
    return Random(seed).randbytes(length)


def leftovers():
    kinds = {"chunks", "intents", "seals", "backups"}
    return [it for it in Path("backups").rglob("*") if it.is_file() and kinds & set(it.parts[1:])]


def piped(data):
    """The FIFO `pipe` gets these bytes."""

    def feed():
        with suppress(BrokenPipeError):
            Path("pipe").write_bytes(data)

    os.mkfifo("pipe")
    threading.Thread(target=feed, daemon=True).start()


def stdin(descriptor):
    return lambda: os.dup2(descriptor, 0)


@pytest.mark.parametrize("size", [1, 512, CHUNK + 513])
def test_the_export_by_name_equals_the_file(bank, size):
    data = write(noise(size))
    made = imported(bank)
    assert [(it["backupID"], it["name"], it["sizeBytes"]) for it in bank("list")["backups"]] == [
        (made["backupID"], "web", size)
    ]
    bank("check --level full")
    assert exported(bank) == data


def test_a_repeated_import_stores_only_what_has_changed_also_with_another_size(bank):
    data = write(noise(2 * CHUNK + 100))
    first = imported(bank)
    changed = write(data[:5000] + b"x" + data[5001:] + b"longer")
    second = imported(bank)
    assert (second["volumeID"], second["baseID"]) == (first["volumeID"], first["backupID"])
    assert second["storedBytes"] < 100_000 and exported(bank) == changed
    shorter = write(changed[:CHUNK])
    assert imported(bank)["storedBytes"] < 100_000 and exported(bank) == shorter
    assert imported(bank, "--full")["storedBytes"] > CHUNK
    bank(f"delete {first['backupID']} --yes")
    assert exported(bank, second["backupID"]) == changed


def sparse(size, places):
    with open("disk", "wb") as file:
        file.truncate(size)
        for at in places:
            os.pwrite(file.fileno(), b"data", at)


def test_holes_are_not_read(bank, monkeypatch):
    sparse(64 << 30, [0, CHUNK - 2, 5 << 30, (64 << 30) - 4])
    pread, lengths = os.pread, []

    def counted(descriptor, length, offset):
        lengths.append(length)
        assert sum(lengths) < 16 * MIB
        return pread(descriptor, length, offset)

    monkeypatch.setattr(os, "pread", counted)
    assert imported(bank)["zeroBytes"] == (64 << 30) - 4 * CHUNK and lengths


def test_a_file_system_that_cannot_tell_holes_gives_the_same_backup(bank, monkeypatch):
    sparse(3 * CHUNK + 7, [CHUNK - 2])
    with_holes, lseek = imported(bank), os.lseek

    def plain_lseek(descriptor, offset, whence):
        if whence in (os.SEEK_DATA, os.SEEK_HOLE):
            raise OSError(errno.EINVAL, "Invalid argument")
        return lseek(descriptor, offset, whence)

    monkeypatch.setattr(os, "lseek", plain_lseek)
    assert imported(bank)["contentHash"] == with_holes["contentHash"]
    assert exported(bank) == Path("disk").read_bytes()


def test_what_the_options_say_is_in_the_backup(bank):
    write(b"disk")
    name = "wéb: 1/`x`,$y"
    made = imported(bank, "--bootable --image-property hw_firmware_type=uefi --tag from=esx --description old", name)
    shown = json.dumps(bank(f"show {made['backupID']}"))
    for part in ('"bootable": true', '"hw_firmware_type": "uefi"', '"from": "esx"', '"old"', made["owner"]):
        assert part in shown
    assert exported(bank, name) == b"disk"


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        ("disk --name ''", 64, "empty"),
        ("disk --name 'a\x1b[2J'", 64, "printable"),
        ("disk --name 'a\udcff'", 64, "printable"),
        (f"disk --name {'a' * 256}", 64, "255"),
        ("disk --name 11111111-2222-4333-8444-555555555555", 64, "for an ID"),
        *((f"disk --name {it}/a", 64, f"begins with {it}/") for it in ("pvc", "claim", "backup", "point")),
        ("disk --name a --owner a/b", 64, "owner"),
        ("disk --name a --size 20GB", 64, "GiB"),
        ("disk --name a --size 0", 64, "not a size"),
        ("disk --name a --size 1K", 64, "1024 bytes, but disk has 4"),
        ("disk --name a --tag cinderbank.io/imported-by=b", 64, "reserved"),
        ("disk --name a --image-property img_signature=b", 64, "img_signature"),
        (f"disk --name a --tag a={'b' * 256}", 64, "--tag"),
        ("disk --name a --format qcow2", 64, "not like a qcow2"),
        ("empty --name a", 64, "is empty"),
        (". --name a", 64, "a directory"),
        ("/dev/null --name a", 64, "--size"),
        ("/dev/null --name a --size 1 --format vmdk", 64, "stream"),
        ("/dev/null --name a --size 1", 65, "ended after 0 of the 1 bytes"),
        ("missing --name a", 74, "missing: No such file"),
    ],
    ids=lambda value: ascii(value)[:40],
)
def test_bad_input_is_refused_before_the_bank_is_opened(bank, words, code, said):
    write(b"disk"), write(b"", "empty")
    assert said in bank(f"import {words}", code) and not Path("backups").exists()


def test_a_dry_run_opens_no_bank(bank):
    write(b"disk")
    assert bank("import disk --name web --dry-run")["plan"][0]["sizeBytes"] == 4 and not Path("backups").exists()


# Formats


def archive():
    with tarfile.open("archive", "w") as file:
        file.addfile(tarfile.TarInfo("web.ovf"))
    return Path("archive").read_bytes()


@pytest.mark.parametrize(
    ("content", "said"),
    [
        (lambda: gzip.compress(b"disk"), "gzip"),
        (lambda: lzma.compress(b"disk", preset=0), "xz"),
        (lambda: zstandard.compress(b"disk"), "zstd"),
        (archive, "OVA"),
        (lambda: b"VMA\0\0\0\0\1", "vma extract"),
        (lambda: bytes(1024) + b"conectix".ljust(512), "--format vhd "),
    ],
)
def test_an_archive_or_a_footer_is_not_taken_for_a_raw_disk(bank, content, said):
    write(content())
    assert said in bank("import disk --name web", 64)


@pytest.mark.parametrize("case", FOREIGN)
def test_an_image_that_names_another_file_is_refused_before_qemu_runs(bank, monkeypatch, case):
    disk_format, content, said = FOREIGN[case]
    monkeypatch.setenv("PATH", "")
    write(content)
    assert f"--format {disk_format} " in bank("import disk --name web", 64)
    refusal = bank(f"import disk --name web --format {disk_format}", 64)
    assert "ImageNotSelfContained" in refusal and said in refusal


def test_a_container_needs_qemu_but_its_bytes_do_not(bank, monkeypatch):
    monkeypatch.setenv("PATH", "")
    data = write(qcow2_header())
    assert "qemu-utils" in bank("import disk --name web --format qcow2", 64)
    imported(bank, "--format raw")
    assert "look like a qcow2" in bank.err and exported(bank) == data


# Streams


def test_standard_input_is_imported(bank):
    data = write(noise(CHUNK + 3))
    with open("disk") as file:
        assert ended(f"bank import - --size {len(data)} --name web", stdin(file.fileno()))[0] == 0
    assert exported(bank) == data


@pytest.mark.parametrize(
    ("data", "size", "code", "said"),
    [
        (b"x" * (CHUNK + 1), CHUNK + 2, 65, f"ended after {CHUNK + 1} of"),
        (b"x" * (CHUNK + 1), CHUNK, 65, "more than"),
        (b"", 1, 65, "ended after 0"),
        (qcow2_header(), 512, 64, "qcow2 image; save it as a file"),
        (b"x" * (CHUNK - 4) + b"conectix".ljust(512), CHUNK + 508, 64, "vhd image; save it as a file"),
    ],
    ids=["shorter", "longer", "empty", "qcow2", "fixed vhd"],
)
def test_a_wrong_stream_leaves_nothing(bank, data, size, code, said):
    piped(data)
    assert said in bank(f"import pipe --size {size} --name web", code)
    assert not leftovers()


# Failures


@pytest.mark.parametrize("change", [lambda: os.truncate("disk", 9), lambda: os.utime("disk", (1, 1))])
def test_a_file_that_changes_makes_no_backup(bank, monkeypatch, change):
    write(b"x" * (CHUNK + 1))
    pread = os.pread

    def changing(descriptor, length, offset):
        if offset == CHUNK:
            change()
        return pread(descriptor, length, offset)

    monkeypatch.setattr(os, "pread", changing)
    assert "InputChanged" in bank("import disk --name web", 75) and not leftovers()


def halfway(reading, writing):
    """Returns when the import that reads this pipe has begun its second chunk."""
    os.close(reading)
    with open(os.dup(writing), "wb") as pipe:
        pipe.write(b"y" * (CHUNK + 2 * MIB))


STREAM = f"bank import - --size {CHUNK + 2 * MIB} --name web"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_import_leaves_no_session(bank, number):
    reading, writing = os.pipe()
    with started(STREAM, stdin(reading), lambda: signal.signal(signal.SIGINT, signal.default_int_handler)) as command:
        halfway(reading, writing)
        assert leftovers()
        os.kill(command.pid, number)
        assert command.wait() == 130
    os.close(writing)
    assert not leftovers()


def test_a_signal_that_does_not_interrupt_the_read_ends_an_import(bank):
    def leave_the_signal_to_another_thread():
        threading.Thread(target=threading.Event().wait, daemon=True).start()
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        signal.alarm(30)

    reading, writing = os.pipe()
    with started(STREAM, stdin(reading), leave_the_signal_to_another_thread) as command:
        halfway(reading, writing)
        while any(fcntl.ioctl(writing, termios.FIONREAD, bytes(4))):
            os.sched_yield()
        assert leftovers()
        os.kill(command.pid, signal.SIGTERM)
        assert command.wait() == 130
    os.close(writing)
    assert not leftovers()


def test_a_killed_import_loses_no_backup(bank):
    data = write(b"old")
    imported(bank)
    reading, writing = os.pipe()
    with started(STREAM, stdin(reading)) as command:
        halfway(reading, writing)
        os.kill(command.pid, signal.SIGKILL)
    os.close(writing)
    bank("gc --run")
    assert exported(bank) == data
    imported(bank)
    bank("check --level full")
    assert len(bank("list")["backups"]) == 2


def test_two_imports_of_one_name_at_once_both_succeed(bank):
    reading, writing = os.pipe()
    with started(STREAM + " -o json", stdin(reading), lambda: os.close(writing)) as command:
        halfway(reading, writing)
        write(b"later")
        later = imported(bank)
        os.close(writing)
        earlier = json.load(command.stdout)["backups"][0]
    assert earlier["volumeID"] == later["volumeID"]
    assert exported(bank) == b"later" and exported(bank, earlier["backupID"]) == b"y" * (CHUNK + 2 * MIB)


# Owners


def test_the_ids_of_owners_and_volumes_never_change():
    assert owner_of_host("Web-1.example.org", b"0" * 32) == "web-1-1c4e1417412b"
    assert ImportSpec("a", "web").volume_id == "b77e7481-9aa5-541c-9134-9c942763365c"


def test_hosts_differ_by_name_or_by_machine_id():
    hosts = [("localhost", b"1"), ("localhost", b"2"), ("web.a", b"1"), ("web.b", b"1"), ("web.b", b"")]
    assert len({owner_of_host(*each) for each in hosts}) == len(hosts)
    assert ImportSpec("a", "b/c").volume_id != ImportSpec("a/b", "c").volume_id


def test_another_host_has_its_own_volume_unless_it_names_the_owner(bank, monkeypatch):
    write(b"disk")
    first = imported(bank)
    monkeypatch.setattr("socket.gethostname", lambda: "another")
    other = imported(bank)
    assert other["volumeID"] != first["volumeID"] and other["baseID"] is None
    assert first["volumeID"] in bank("export web out", 65)
    assert "web: the search matches different volumes" in bank.err and "VolumeRestore" not in bank.err
    assert imported(bank, f"--owner {first['owner']}")["baseID"] == first["backupID"]
    monkeypatch.setenv("CINDERBANK_OWNER", first["owner"])
    assert imported(bank)["volumeID"] == first["volumeID"]


def test_prune_deletes_only_the_imports_of_its_owner(bank):
    write(b"disk")
    ours, theirs = ([imported(bank, words)["backupID"] for _ in range(2)] for words in ("", "--owner other"))

    def left_by(words):
        bank(f"prune --keep-last 1 --yes {words}")
        said = bank.err
        return {each["backupID"] for each in bank("list")["backups"]}, said

    left, said = left_by("--adopt")
    assert left == {ours[1], *theirs} and "--imported-by other" in said
    ours.append(imported(bank)["backupID"])
    assert left_by("--imported-by other")[0] == {*ours[1:], theirs[1]}
    assert "no import of this owner" in bank("prune --keep-last 1 --imported-by nobody", 64)


# Other commands


def test_an_import_into_an_encrypted_bank_is_incremental_and_can_be_copied(bank, s3, bank_file):
    generate_kek(Path("key"))
    bank_file.write_text(f"{s3.bank_file}keyFiles: [key]\n")
    Path("other.yaml").write_text(f"{s3.bank_file}keyFiles: [key]\nprefix: other\n")
    data = write(noise(1001))
    assert imported(bank)["encrypted"]
    second = imported(bank)
    assert second["sharedBytes"] == len(data)
    bank(f"copy {second['backupID']} --to other.yaml --create")
    bank("export web out --bank other.yaml")
    assert Path("out").read_bytes() == data


def test_salvage_takes_no_name(bank):
    write(b"disk")
    imported(bank)
    assert "needs a backup ID" in bank("export web out --salvage", 64)


def test_export_takes_a_mistyped_id_for_a_wrong_argument_unless_a_volume_has_that_name(bank):
    write(b"disk")
    mistyped = imported(bank)["backupID"][:-1]
    assert f"{mistyped!r} is not a valid backup ID" in bank(f"export {mistyped} out", 64)
    assert "NoBackupFits" in bank("export other out", 65)
    imported(bank, name=mistyped)
    assert exported(bank, mistyped) == b"disk"


def test_the_first_import_of_a_clone_builds_on_the_one_that_it_names(bank, bank_file):
    bank_file.write_text("directory: backups\nfamilies: false\n")
    data = bytearray(Random(1).randbytes(2 * CHUNK))
    Path("disk").write_bytes(data)
    first = imported(bank)
    assert "families: true" in bank("import disk --name clone --related-to web", 64)
    bank_file.write_text("directory: backups\nfamilies: true\n")
    assert "no import of that name" in bank("import disk --name clone --related-to wbe", 64)
    assert "no import of that name" in bank("import disk --name clone --related-to web --owner other", 64)
    assert "--full" in bank("import disk --name clone --related-to web --full", 64)
    data[5] ^= 1
    Path("disk").write_bytes(data)
    clone = imported(bank, "--related-to web", "clone")
    assert (clone["baseID"], clone["storedBytes"] < MIB) == (first["backupID"], True)
    bank(f"delete {first['backupID']} --yes")
    assert imported(bank, "--related-to web", "clone")["baseID"] == clone["backupID"]
    assert exported(bank, "clone") == data
