"""What an NBD client sends, and a reader of the answers. Written from the protocol, without the server's constants."""

import io
import struct

from cinderbank.nbd.protocol import NbdSession


def counted(text):
    return struct.pack(">I", len(text)) + text


def option(number, body=b""):
    return b"IHAVEOPT" + struct.pack(">I", number) + counted(body)


def context(number, *queries):
    return option(number, counted(b"") + struct.pack(">I", len(queries)) + b"".join(map(counted, queries)))


def request(command, offset=0, length=0, flags=0):
    return struct.pack(">IHHQQI", 0x25609513, flags, command, 77, offset, length)


FLAGS, GO = struct.pack(">I", 3), option(7, counted(b"") + bytes(2))
SIMPLE = FLAGS + GO
STRUCTURED = FLAGS + option(8) + context(10, b"base:allocation") + GO
READ, WRITE, DISCONNECT, FLUSH, TRIM, STATUS = 0, 1, 2, 3, 4, 7


def exchange(disk, sent, errors=None):
    """All that the server answers to these bytes, after its greeting."""
    answer = io.BytesIO()
    NbdSession(disk, io.BytesIO(sent).read, answer.write, ([] if errors is None else errors).append).run()
    assert answer.getvalue().startswith(b"NBDMAGICIHAVEOPT")
    return answer.getvalue()[18:]


def option_replies(answer):
    """The type of each, and what follows the last."""
    found = []
    while answer.startswith(bytes.fromhex("0003e889045565a9")):
        kind, length = struct.unpack_from(">II", answer, 12)
        found.append(kind)
        answer = answer[20 + length :]
    return found, answer


def chunks(answer):
    """Whether it is the last, type and payload of each chunk of structured replies."""
    found = []
    while answer:
        magic, flags, kind, cookie, length = struct.unpack_from(">IHHQI", answer)
        assert (magic, cookie) == (0x668E33EF, 77)
        found.append((bool(flags), kind, answer[20 : 20 + length]))
        answer = answer[20 + length :]
    return found
