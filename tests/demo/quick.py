"""`make demo-quick`: the real CLI and a bank in a directory, between two simulated clouds. It needs no root."""

import fcntl
import json
import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psutil

from cinderbank.facts import GIB
from tests.demo.screen import Screen, table
from tests.demo.simulated_cloud import Disk, SimulatedCloud
from tests.demo.sizes import MIB, DemoFailed
from tests.environment.paths import CLONE

FOLDER = CLONE / ".demo"
BANK = "backups"
VOLUME = "db"
DATA_MIB = 64
BLOCK_BYTES = 8192
CHANGED_BLOCKS = 100
INHERITED = ("PATH", "LD_LIBRARY_PATH", "LANG", "LC_ALL", "LC_CTYPE", "PYTHONPYCACHEPREFIX")
"""All other variables are dropped: the user's clouds, credentials, clusters and proxies must play no part."""


def main(folder: Path = FOLDER) -> int:
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        pvc(folder)
        play(Screen(steps=6), folder)
    except (DemoFailed, OSError) as error:
        print(f"\nThe demo failed: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\nThe demo was interrupted.", file=sys.stderr)
        return 130
    finally:
        end_children()
    return 0


def pvc(folder: Path) -> None:
    """Empty the folder, and keep other demos out of it until this process ends."""
    folder.mkdir(exist_ok=True)
    try:
        fcntl.flock(os.open(folder, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        raise DemoFailed(f"another demo is running in {folder}; wait until it has finished") from None
    for name in (BANK, "site-a", "site-b"):
        with suppress(FileNotFoundError):
            shutil.rmtree(folder / name)
        (folder / name).mkdir()


def end_children() -> None:
    """A command would otherwise wait for its simulated cloud to come back."""
    children = psutil.Process().children(recursive=True)
    for child in children:
        with suppress(psutil.NoSuchProcess):
            child.kill()
    psutil.wait_procs(children, timeout=5)


def play(screen: Screen, folder: Path) -> None:
    print("The two OpenStack clouds of this demo are SIMULATED, by small HTTP servers on 127.0.0.1.")
    print(f"The cinderbank commands and the bank are real. The commands run in {folder}.")
    chance = random.Random()
    with SimulatedCloud() as a, SimulatedCloud() as b:
        clouds = {"site-a": a.clouds_yaml()["clouds"]["here"], "site-b": b.clouds_yaml()["clouds"]["here"]}
        (folder / "clouds.yaml").write_text(json.dumps({"clouds": clouds}, indent=2))

        screen.title(f"Site A (simulated): create a volume of 1 GiB with {DATA_MIB} MiB of random data")
        original = a.create_volume(VOLUME)
        for number in range(DATA_MIB):
            original.write(number * MIB, chance.randbytes(MIB))

        screen.title("Site A: make a full backup into a directory")
        first_bytes = back_up(screen, folder)

        screen.title(
            f"Site A: change {CHANGED_BLOCKS} blocks of {BLOCK_BYTES // 1024} KiB, and make an incremental backup"
        )
        for number in chance.sample(range(DATA_MIB * MIB // BLOCK_BYTES), CHANGED_BLOCKS):
            original.write(number * BLOCK_BYTES, chance.randbytes(BLOCK_BYTES))
        second_bytes = back_up(screen, folder)

        screen.title("Space used in the bank (the backup repository)")
        print(table(savings(first_bytes, second_bytes)))

        screen.title("Site B (simulated): restore the newest backup from the bank alone")
        requests_at_a = len(a.requests)
        cinderbank(screen, folder, "site-b", "restore", VOLUME, "--yes")
        if len(a.requests) != requests_at_a:
            raise DemoFailed("the restore has sent requests to site A")
        if (a.count_resources(), b.count_resources(), [*b.volumes()]) != (1, 1, [VOLUME]):
            raise DemoFailed(f"each site should have only the volume {VOLUME}. A: {a.things}, B: {b.things}")

    screen.title(f"Compare all {GIB:,} bytes of the two volumes")
    with ThreadPoolExecutor() as pool:
        screen.compare(*pool.map(Disk.sha256, (original, b.volumes()[VOLUME])))
    invite(screen, folder)


def back_up(screen: Screen, folder: Path) -> int:
    """Return by how many bytes the bank has grown."""
    before = size_bytes(folder / BANK)
    cinderbank(screen, folder, "site-a", "backup", VOLUME)
    return size_bytes(folder / BANK) - before


def size_bytes(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def savings(first_bytes: int, second_bytes: int) -> list[tuple[str, str]]:
    saved_bytes = first_bytes - second_bytes
    rows = {
        "size of the volume": GIB,
        "stored by the first backup, without zeros": first_bytes,
        "changed since then": CHANGED_BLOCKS * BLOCK_BYTES,
        "stored by the second backup": second_bytes,
        f"saved compared with a second full backup ({saved_bytes / first_bytes * 100:.1f} %)": saved_bytes,
    }
    return [(name, f"{value:,} bytes") for name, value in rows.items()]


def cinderbank(screen: Screen, folder: Path, site: str, *words: str) -> None:
    """Show the command, run it, and show its output. Each site has a home directory, so they share only the bank."""
    words = (*words, "--bank", f"./{BANK}", "--os-cloud", site)
    screen.command(shlex.join(["cinderbank", *words]))
    variables = {name: os.environ[name] for name in INHERITED if name in os.environ}
    variables |= {"HOME": str(folder / site), "OS_CLIENT_CONFIG_FILE": str(folder / "clouds.yaml")}
    command = subprocess.Popen(
        [sys.executable, "-m", "cinderbank", *words],
        cwd=folder, env=variables, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        text=True, errors="replace",
    )  # fmt: skip
    for line in command.stdout:
        screen.say(line.rstrip())
    command.stdout.close()
    if command.wait():
        raise DemoFailed(f"cinderbank {words[0]} failed with exit code {command.returncode}")


def invite(screen: Screen, folder: Path) -> None:
    program = shlex.quote(os.path.relpath(Path(sys.executable).with_name("cinderbank")))
    bank = shlex.quote(os.path.join(".", os.path.relpath(folder / BANK)))
    print(
        f"""
The simulated clouds have stopped. The bank remains, and you can use it without them:

  {program} bank list --bank {bank}
  {program} bank check --bank {bank}
  {program} bank export {VOLUME} - --bank {bank} | sha256sum

`make demo-down` deletes it. The demo took {screen.clock().strip()} minutes."""
    )


if __name__ == "__main__":
    sys.exit(main())
