"""Streams the output of a long command in a container, and proves that all of it has arrived.

When a process exits, the container runtime may close the connection before a slow client has received the output. So a
shell outlives the command: it prints a random marker, and exits only when the client has answered that.
"""

import json
import re
import secrets
from collections.abc import Iterator, Sequence
from contextlib import closing

import websocket

from cinderbank.errors import ResourceFailed, Unavailable
from cinderbank.kube.client import EXEC_LIMIT_BYTES, STATUS, STDERR, STDIN, STDOUT, KubeApi

PING_SECONDS = 20.0
"""Load balancers close idle connections, those of Octavia after 50 seconds."""
_MAX_UNANSWERED_PINGS = 3
_SCRIPT = """\
marker=$1; shift
for word do word=$(printf '%bx' "$word"); shift; set -- "$@" "${word%x}"; done
LC_ALL=C "$@" </dev/null; code=$?
printf %s "$marker"; read -r answer; exit $code
"""
"""The x keeps the shell from removing a line feed at the end of a word."""
_NEEDS_ESCAPE = re.compile(rb"[^ -~]|\\")


def stream_output(api: KubeApi, pod: str, container: str, command: Sequence[bytes]) -> Iterator[bytes]:
    """Yield the standard output of a command in the Pod at the path `pod`, and b"" while it is silent. The container
    needs `sh`. Raises ResourceFailed with the start of the error output unless the command exits with 0, Unavailable
    if the connection breaks, and what `KubeApi` raises."""
    marker = secrets.token_hex(16).encode()
    words = ["sh", "-c", _SCRIPT, "sh", marker.decode(), *map(_escape, command)]
    held = b""
    texts = {STDERR: b"", STATUS: b""}
    is_complete = False
    try:
        with closing(api.open_exec(pod, container, words, ("stdin", "stdout", "stderr"))) as connection:
            for channel, data in _messages(connection):
                if channel in texts:
                    texts[channel] = (texts[channel] + data)[:EXEC_LIMIT_BYTES]
                elif channel == STDOUT and not is_complete:
                    # The marker may arrive in pieces, so as many bytes are held back.
                    received = held + data
                    held = received[-len(marker) :]
                    yield received[: -len(marker)]
                    is_complete = held == marker
                    if is_complete:
                        connection.send_binary(bytes([STDIN]) + b"\n")
                if texts[STATUS]:
                    break
        status = json.loads(texts[STATUS])
    except (websocket.WebSocketException, OSError, ValueError) as error:
        raise Unavailable(f"Kubernetes API: GET {pod}/exec: the connection broke ({type(error).__name__})") from error
    if status.get("status") != "Success":
        raise ResourceFailed(texts[STDERR].decode(errors="replace").strip() or str(status.get("message")))
    if not is_complete:
        raise Unavailable(f"Kubernetes API: GET {pod}/exec: the end of the output was lost")


def _escape(word: bytes) -> str:
    """Encode any bytes for `printf %b`, because the container runtime accepts only UTF-8."""
    return _NEEDS_ESCAPE.sub(lambda found: b"\\0%03o" % found[0][0], word).decode()


def _messages(connection: websocket.WebSocket) -> Iterator[tuple[int, bytes]]:
    """Yield the channel and the data of each message until the server closes, and empty output after each ping."""
    connection.settimeout(PING_SECONDS)
    unanswered_pings = 0
    while True:
        try:
            opcode, data = connection.recv_data(control_frame=True)
        except websocket.WebSocketTimeoutException:
            if unanswered_pings == _MAX_UNANSWERED_PINGS:
                raise
            unanswered_pings += 1
            connection.ping()
            yield STDOUT, b""
            continue
        unanswered_pings = 0
        if opcode == websocket.ABNF.OPCODE_CLOSE:
            return
        if opcode == websocket.ABNF.OPCODE_BINARY and data:
            yield data[0], data[1:]
