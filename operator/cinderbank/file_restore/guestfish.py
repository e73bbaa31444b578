"""Runs guestfish, the shell of libguestfs, as a child process, and sends it one command at a time. All output comes
through stdout, and ends with a random marker that the author of a file cannot predict. Names are bytes."""

import os
import re
import secrets
import selectors
import shutil
import signal
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO

from cinderbank.errors import InvalidSpec, ResourceFailed

PROGRAM = "guestfish"
MAX_LINE_BYTES = 8000
"""guestfish cuts longer lines, and takes the rest for the next command."""
MAX_OUTPUT_BYTES = 256 << 20
"""The limit for output that is not streamed. It fits the names of a directory with millions of files."""
EXIT_GRACE_SECONDS = 3.0
KILL_WAIT_SECONDS = 10.0
_WITHHELD_ENV = ("AWS_", "MINIO_", "OS_", "KUBE", "LIBGUESTFS_DEBUG", "LIBGUESTFS_TRACE")
"""Prefixes of the environment variables that may hold secrets, or would fill stderr."""
_NOISY_COMMANDS = ("set-memsize", "add-drive", "run")
_PING = "ping-daemon"
_ERROR = re.compile(r"(?:\*stdin\*:\d+: )?libguestfs: error: ")
_DEBUG_ADVICE = re.compile(r"Do:\s+export LIBGUESTFS_DEBUG.{0,500}?mailing list\.", re.DOTALL)
"""Removed from errors: LIBGUESTFS_DEBUG is not passed on, and the long advice would crowd out the cause."""
_SPECIAL = re.compile(rb'[\x00-\x1f\x7f"\\]')


class GuestfishError(ResourceFailed):
    default_reason = "FilesUnreadable"


class CommandFailed(GuestfishError):
    """A command failed, but the virtual machine still responds. Only this error says something about the volume."""


def has_guestfish() -> bool:
    return shutil.which(PROGRAM) is not None


def require_guestfish() -> str:
    """Return the path of guestfish. Raises InvalidSpec (GuestfishMissing), which says what to install."""
    if found := shutil.which(PROGRAM):
        return found
    raise InvalidSpec(
        "reading files needs guestfish, of libguestfs, on Linux. Debian: apt-get install guestfish linux-image-amd64."
        " Ubuntu: apt-get install guestfish linux-image-generic, and make /boot/vmlinuz-* readable. Fedora, RHEL: dnf install"
        " libguestfs libguestfs-xfs. Or use the image cinderbank-files (docs/files.md)",
        reason="GuestfishMissing",
    )


def quote_word(word: bytes) -> bytes:
    """Quote and escape arbitrary bytes as one guestfish argument."""
    return b'"' + _SPECIAL.sub(lambda found: b"\\x%02x" % found[0][0], word) + b'"'


def quote_list(words: Iterable[bytes]) -> bytes:
    """Encode words as one guestfish list argument. No word may end with a backslash."""
    return b" ".join(b"'" + each.replace(b"'", b"\\'") + b"'" for each in words)


def _has_output(pipe: IO[bytes], within_seconds: float) -> bool:
    with selectors.DefaultSelector() as selector:
        selector.register(pipe, selectors.EVENT_READ)
        return bool(selector.select(within_seconds))


class Guestfish:
    """A guestfish process. Not thread-safe, except for `close`, which also aborts a running command."""

    def __init__(self, folder: Path, *, emulates: bool = False) -> None:
        """Start guestfish with its temporary files in the private `folder`. With `emulates`, qemu does not use KVM.
        Raises InvalidSpec (GuestfishMissing)."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(_WITHHELD_ENV)}
        # libvirt would run qemu as another user, who cannot open our socket.
        overrides = {
            "LIBGUESTFS_BACKEND": "direct",
            "LIBGUESTFS_TMPDIR": str(folder),
            "XDG_RUNTIME_DIR": str(folder),
            "LC_ALL": "C",
        }
        if emulates:
            overrides["LIBGUESTFS_BACKEND_SETTINGS"] = "force_tcg"
        program, self._stderr_path = require_guestfish(), folder / "guestfish.errors"
        self._stderr_path.unlink(missing_ok=True)  # may remain from an earlier attempt
        with self._stderr_path.open("ab") as errors:
            self._process = subprocess.Popen(
                [program, "--ro"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                env=inherited | overrides,
                start_new_session=True,  # so that Ctrl-C does not reach the child
                bufsize=0,
            )
        self._is_busy = False
        self._handled_bytes = 0
        """How much of stderr is handled. guestfish may write to it at any time, even before the first command."""
        self._fatal_message = ""

    @property
    def is_usable(self) -> bool:
        """False once guestfish or its virtual machine has exited, or a command's output was not read to its end."""
        return self._is_idle and not self._fatal_message

    @property
    def _is_idle(self) -> bool:
        return not self._is_busy and self._process.poll() is None

    def close(self) -> None:
        """Stop guestfish and its virtual machine. Idempotent."""
        process = self._process
        if self._is_idle and process.stdin is not None:
            # As root, guestfish always keeps its sockets in /tmp, and removes them only on a clean exit.
            with suppress(OSError, ValueError, subprocess.TimeoutExpired):
                process.stdin.write(b"-set-autosync false\nexit\n")
                process.wait(EXIT_GRACE_SECONDS)
        if process.returncode is None:
            with suppress(ProcessLookupError):  # killing is safe, because its writes are discarded anyway
                os.killpg(process.pid, signal.SIGKILL)
            process.wait(KILL_WAIT_SECONDS)
        for pipe in (process.stdin, process.stdout):
            if pipe is not None:
                pipe.close()

    def ask(self, command: str, *arguments: bytes | str, silence_seconds: float | None = None) -> bytes:
        """Run a guestfish command and return all its output. Raises as `stream`."""
        output = bytearray()
        for piece in self.stream(command, *arguments, silence_seconds=silence_seconds):
            output += piece
            if len(output) > MAX_OUTPUT_BYTES:
                raise GuestfishError(f"{command}: the answer has more than {MAX_OUTPUT_BYTES >> 20} MiB")
        return bytes(output)

    def stream(self, command: str, *arguments: bytes | str, silence_seconds: float | None = None) -> Iterator[bytes]:
        """Yield the output of a command; `-` as a file name means that output. Raises CommandFailed at its end, and
        GuestfishError (GuestfishFailed) if no further command can work, as after `silence_seconds` without output."""
        words = [each if isinstance(each, bytes) else os.fsencode(each) for each in arguments]
        # With the dash an error does not end guestfish.
        line, marker = b" ".join([b"-" + command.encode(), *map(quote_word, words)]), secrets.token_hex(16).encode()
        if len(line) > MAX_LINE_BYTES or any(b"\0" in each for each in words):
            raise InvalidSpec("the path is too long, or has a NUL; use a parent directory")
        if not self.is_usable:
            raise self._mark_failed(self._take_stderr())
        stdin, stdout = self._process.stdin, self._process.stdout
        assert stdin is not None and stdout is not None
        self._is_busy, end, pending = True, marker + b"\n", b""
        try:
            stderr_offset = self._stderr_path.stat().st_size
            stdin.write(b"%s\necho %s\n" % (line, marker))
            while not pending.endswith(end):
                if len(pending) > len(end):
                    yield pending[: -len(end)]
                if silence_seconds is not None and not _has_output(stdout, silence_seconds):
                    raise self._mark_failed(f"the virtual machine did not answer within {silence_seconds:g} seconds")
                if not (piece := stdout.read(1 << 20)):
                    raise BrokenPipeError
                pending = pending[-len(end) :] + piece
        except BrokenPipeError, FileNotFoundError, ValueError:  # the last two after `close`
            raise self._mark_failed(self._take_stderr()) from None
        # Skip stderr from before this command, which matters only if guestfish has exited.
        self._is_busy, self._handled_bytes = False, stderr_offset
        # The commands that start the virtual machine may print warnings. All others are silent unless they fail.
        if message := self._take_stderr(only_errors=command in _NOISY_COMMANDS):
            raise CommandFailed(message) if command == _PING or self._is_vm_alive() else self._mark_failed(message)
        if rest := pending[: -len(end)]:
            yield rest

    def _is_vm_alive(self) -> bool:
        """Ping the virtual machine. guestfish outlives a killed qemu, and then fails every command."""
        try:
            self.ask(_PING)
        except GuestfishError:
            return False
        return True

    def _mark_failed(self, message: str) -> GuestfishError:
        self._fatal_message = message or self._fatal_message or "guestfish has ended"
        return GuestfishError(self._fatal_message, reason="GuestfishFailed")

    def _take_stderr(self, *, only_errors: bool = False) -> str:
        """Return the unhandled part of stderr, cleaned and shortened. With `only_errors`, "" unless it has an error."""
        with suppress(FileNotFoundError), self._stderr_path.open("rb") as file:
            from_bytes, self._handled_bytes = self._handled_bytes, file.seek(0, os.SEEK_END)
            file.seek(from_bytes)
            text = file.read(min(self._handled_bytes - from_bytes, 1 << 20)).decode(errors="replace")
            if only_errors and not _ERROR.search(text):
                return ""
            message = " ".join(_ERROR.sub("", _DEBUG_ADVICE.sub("", text)).split())
            return message if len(message) <= 600 else f"{message[:300]} ... {message[-300:]}"
        return ""
