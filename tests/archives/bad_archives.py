"""Imports damaged archives, and archives that are made by hand from the documented format."""

import base64
import hashlib
import struct
from pathlib import Path

from copies import answer, call

from stage import conclave, data, log, refused, start

BLOCK = 1 << 17


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, value):
    """Encodes protobuf. A dictionary is a message, by field number."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    if isinstance(value, dict):
        value = b"".join(field(*pair) for pair in value.items())
    return varint(number << 3 | 2) + varint(len(value)) + value


def zstd(blocks):
    """Each block is its kind (0 for raw, 1 for a repeated byte), its size and its bytes."""
    body = b"".join((size << 3 | kind << 1).to_bytes(3, "little") + content for kind, size, content in blocks)
    return b"\x28\xb5\x2f\xfd\x00\x38" + body + b"\x01\x00\x00"


def frame(packed, size, version=1):
    body = b"CVROOM\r\n" + struct.pack(">HHII", version, 1, len(packed), size) + packed
    return body + hashlib.sha256(body).digest()


def archive(*records, rest=b""):
    plain = b"".join(field(1, record) for record in records) + rest
    pieces = [plain[at : at + BLOCK] for at in range(0, len(plain), BLOCK)]
    return frame(zstd((0, len(piece), piece) for piece in pieces), len(plain))


def entry(changes):
    return {3: {1: b"key", 2: b"value", 4: 5, 5: 5, 6: 1, 7: b"ada", 8: {}} | changes}


def item(number, content):
    return {1: b"jobs", 6: {1: number, 3: content, 4: {}, 5: b"ada", 6: 5}}


def file(path, changes):
    return {1: path, 12: {1: {8: 5, 9: b"ada", 10: {}, 11: {}} | changes}}


ROOM, QUEUE, MESSAGE = {2: {1: {9: 10}}}, {1: b"jobs", 5: {2: {}}}, {4: {1: {}, 2: 5, 3: {}, 4: b"ada"}}
BOMB = zstd([(1, BLOCK, b"0")] * 100_000)
UNREADABLE = [
    (b"", "cut off"),
    (b"PK\x03\x04", "not written by"),
    (frame(b"", 0, version=2), "has format 2"),
    (frame(BOMB, 100), "does not unpack"),
    (frame(BOMB, 1 << 31), "more than"),
    (archive(*[{}] * 9_000), "more than 8192"),
    (archive(ROOM).replace(b"\x48\x0a", b"\x48\x0b"), "checksum"),
]
INCONSISTENT = [
    ([entry({})], "begin with a room"),
    ([{2: {1: {9: 1 << 63}}}], "contradict"),
    ([ROOM, ROOM], "contradict"),
    ([ROOM, {99: b"future"}], "kind is unknown"),
    ([ROOM, entry({}), entry({})], "contradict"),
    ([ROOM, entry({4: 11})], "contradict"),
    ([ROOM, entry({6: (1 << 64) - 1})], "contradict"),
    ([ROOM, entry({7: b""})], "names"),
    ([ROOM, entry({9: {1: 1 << 62}})], "times"),
    ([ROOM, entry({2: bytes(300_000)})], "value"),
    ([ROOM, MESSAGE, MESSAGE], "contradict"),
    ([ROOM, item(1, {})], "QUEUE_NOT_FOUND"),
    ([ROOM, QUEUE, item(1, {4: 10})], "priority"),
    ([ROOM, QUEUE, item(2, {8: b"g"}), item(1, {8: b"g"})], "contradict"),
    ([ROOM, QUEUE, item((1 << 64) - 1, {})], "contradict"),
    ([ROOM, {1: b"notes", 8: b"no Yjs update"}], "UPDATE_INVALID"),
    ([ROOM, file(b"../../lab/files/a", {})], "names"),
    ([ROOM, file(b"a", {2: 9, 12: {1: b"default", 2: b"another/prefix"}})], "contradict"),
    ([ROOM, {1: b"a", 11: {2: 4 << 20, 3: bytes(2 << 20)}}], "ends inside a file"),
]


def send(content):
    name = call("bad/imports", "POST")["roomImport"]["name"].removeprefix("rooms/")
    return answer(f"{name}:write", "POST", data=base64.b64encode(content).decode())


def run():
    good = Path("lab.room").read_bytes()
    second = 52 + int.from_bytes(good[12:16], "big")
    flipped = good[:-99] + bytes([good[-99] ^ 1]) + good[-98:]
    for content in [flipped, good[:second], good[second:], good[:-1], good + b"\n", frame(BOMB, 100)]:
        Path("bad.room").write_bytes(content)
        refused("rooms import bad bad.room", "ARCHIVE_INVALID")
    assert start("pipe", "head -c -1 lab.room | conclave rooms import bad -").wait() and "cut off" in log("pipe")
    assert data("rooms imports bad") == []
    assert start("full", "conclave rooms export lab - --secrets > /dev/full").wait() and "No space" in log("full")

    for content, saying in UNREADABLE + [(archive(*records), saying) for records, saying in INCONSISTENT]:
        assert saying in (text := send(content)), (saying, text)
    assert "belongs to no database" in send(archive(ROOM, rest=field(2, QUEUE)))
    assert "ROOM_NOT_FOUND" in answer("bad")

    Path("made.room").write_bytes(archive(ROOM, entry({}), MESSAGE, QUEUE, item(1, {}), rest=field(4, b"no spec")))
    conclave("rooms import made made.room")
    assert call("made/state/key?values=text")["entry"]["text"] == "value"
    assert "a service was left out" in answer("made/imports")
