"""The exec endpoint of a kubelet (v4.channel.k8s.io) on loopback. Its "containers" are processes of this machine."""

import base64
import hashlib
import json
import os
import socket
import struct
import subprocess
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qs, urlsplit

from tests.fakes.http_server import LoopbackServer

WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
BINARY, CLOSE, PING, PONG = 2, 8, 9, 10


class Kubelet:
    def __init__(self):
        self.port = 0
        self.process_options = lambda pod: {}
        """Returns the arguments of Popen for the name of a Pod."""
        self.piece_bytes = 32 << 10
        self.bytes_until_break = None
        self.answers_pings = True
        self.on_ping = lambda: None


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        url = urlsplit(self.path)
        query = parse_qs(url.query, keep_blank_values=True, errors="strict")  # the runtime's API takes only UTF-8
        digest = hashlib.sha1((self.headers["Sec-WebSocket-Key"] + WEBSOCKET_GUID).encode(), usedforsecurity=False)
        self.send_response(101)
        self.send_header("Upgrade", "websocket")
        self.send_header("Connection", "Upgrade")
        self.send_header("Sec-WebSocket-Accept", base64.b64encode(digest.digest()).decode())
        self.send_header("Sec-WebSocket-Protocol", "v4.channel.k8s.io")
        self.end_headers()
        self.close_connection = True
        self.lock = threading.Lock()
        self.send_frame(BINARY, b"\x01")  # the real one begins with an empty message, too
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        options = self.kubelet.process_options(url.path.split("/")[-2])
        with subprocess.Popen(query["command"], bufsize=0, cwd="/", **pipes, **options) as process:
            threading.Thread(target=self.receive, args=(process.stdin,), daemon=True).start()
            errors = threading.Thread(target=self.forward, args=(2, process.stderr), daemon=True)
            errors.start()
            is_connected = self.forward(1, process.stdout)
            process.stdout.close()  # ends a command that is still writing
            errors.join()  # before Popen closes the pipe that this thread reads
            code = process.wait()
        if not is_connected:
            return
        failure = {"status": "Failure", "message": f"command terminated with non-zero exit code: {code}"}
        self.send_frame(BINARY, b"\x03" + json.dumps(failure if code else {"status": "Success"}).encode())
        self.send_frame(CLOSE, struct.pack("!H", 1000))

    def forward(self, channel, pipe):
        """Returns False if the connection is broken."""
        sent_bytes = 0
        while piece := os.read(pipe.fileno(), self.kubelet.piece_bytes):
            sent_bytes += len(piece)
            if self.kubelet.bytes_until_break is not None and sent_bytes > self.kubelet.bytes_until_break:
                self.connection.shutdown(socket.SHUT_RDWR)
                return False
            try:
                self.send_frame(BINARY, bytes([channel]) + piece)
            except OSError:
                return False
        return True

    def receive(self, stdin):
        """A client's frames are masked, and here they are short."""
        with suppress(OSError, ValueError), stdin:
            while len(header := self.connection.recv(6, socket.MSG_WAITALL)) == 6:
                length = header[1] & 0x7F
                masked = self.connection.recv(length, socket.MSG_WAITALL) if length else b""
                data = bytes(byte ^ header[2 + at % 4] for at, byte in enumerate(masked))
                opcode = header[0] & 0x0F
                if opcode == CLOSE:
                    self.connection.shutdown(socket.SHUT_RDWR)
                elif opcode == PING and self.kubelet.answers_pings:
                    self.send_frame(PONG, data)
                    self.kubelet.on_ping()
                elif opcode == BINARY and data[0] == 0:
                    stdin.write(data[1:])

    def send_frame(self, opcode, data):
        length = bytes([len(data)]) if len(data) < 126 else struct.pack("!BH", 126, len(data))
        with self.lock:
            self.connection.sendall(bytes([0x80 | opcode]) + length + data)

    def log_message(self, *_):
        pass


@contextmanager
def serving_exec():
    kubelet = Kubelet()
    server = LoopbackServer(type("Handler", (_Handler,), {"kubelet": kubelet}))
    kubelet.port = server.server_port
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield kubelet
    finally:
        server.shutdown()
        server.server_close()
