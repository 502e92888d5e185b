"""A property test with exchange.mjs: a value arrives equal in the other language, or its sender refuses it.

A recipe describes a value without JSON's own numbers and texts. Usage: exchange.py COUNT [SEED]
"""

import json
import math
import random
import struct
import subprocess
import sys
from decimal import Decimal

from pydantic import SecretStr

import conclave.blocking
from conclave.errors import WrongType

SEED = int(sys.argv[2]) if sys.argv[2:] else random.getrandbits(32)
WORDS = [
    "",
    "42",
    "null",
    '"',
    "\\",
    "\0",
    "\n",
    "\ufeff",
    "é",
    "😀",
    "\ud83d",
    "__proto__",
    "constructor",
    "toJSON",
    "*" * 10,
    ":12345678901234567891",
]
FLOATS = [0.1, -0.0, 1e21, 1e20, 2.0**60, 5e-324, math.nan, math.inf, -math.inf]
STRANGERS = [object(), SecretStr("a"), print]
dice = random.Random(SEED)


def text():
    return "".join(dice.choices(WORDS, k=dice.randrange(4))).encode("utf-16-le", "surrogatepass").hex()


def recipe(depth=0):
    makers = {
        "plain": lambda: dice.choice([None, True, False]),
        "integer": lambda: str(
            dice.choice([-1, 1]) * dice.choice([dice.getrandbits(dice.randrange(1, 90)), 2**53 + dice.randrange(-2, 3)])
        ),
        "float": lambda: dice.choice([dice.randbytes(8), struct.pack(">d", dice.choice(FLOATS))]).hex(),
        "text": text,
    }
    if depth < 3:
        makers["list"] = lambda: [recipe(depth + 1) for _ in range(dice.randrange(4))]
        makers["object"] = lambda: sorted({text(): recipe(depth + 1) for _ in range(dice.randrange(4))}.items())
    if not depth:
        makers["bytes"] = lambda: dice.choice([b"", b"42", dice.randbytes(9)]).hex()
    kind = dice.choice(list(makers))
    return ["stranger", dice.randrange(100)] if dice.random() < 0.04 else [kind, makers[kind]()]


def build(kind, content):
    return {
        "plain": lambda: content,
        "integer": lambda: int(content),
        "float": lambda: struct.unpack(">d", bytes.fromhex(content))[0],
        "text": lambda: bytes.fromhex(content).decode("utf-16-le", "surrogatepass"),
        "bytes": lambda: bytes.fromhex(content),
        "list": lambda: [build(*element) for element in content],
        "object": lambda: {build("text", key): build(*field) for key, field in content},
        "stranger": lambda: STRANGERS[content % len(STRANGERS)],
    }[kind]()


def comparable(value):
    """JSON has one kind of number, so numbers are equal if their digits are."""
    if isinstance(value, dict):
        return {key: comparable(field) for key, field in value.items()}
    if isinstance(value, list):
        return list(map(comparable, value))
    return Decimal(repr(value)) if type(value) in (int, float) else (type(value), value)


recipes = [recipe() for _ in range(int(sys.argv[1]))]
with conclave.blocking.connect() as client:
    room = client.room(f"Values:{SEED}/Ü", create=True)
    for start in range(0, len(recipes), 100):
        with room.transaction() as tx:
            for index, each in enumerate(recipes[start : start + 100], start):
                try:
                    tx.state.put(f"python/{index}", build(*each))
                except WrongType:
                    continue
    token = conclave.sign_token(42, ["state"], rooms=f"Values:{SEED}/*")
    order = json.dumps({"id": room.id, "token": token, "recipes": recipes})
    described = json.loads(subprocess.check_output(["node", "exchange.mjs"], input=order.encode()))
    in_typescript = {key: build(*each) for key, each in described}
    in_python = {entry.key: entry.value for entry in room.state.list()}

for arrived in (in_typescript, in_python):
    assert len(arrived) > 1.5 * len(recipes), f"seed {SEED}: too many values were refused"
    for key, value in arrived.items():
        sent = build(*recipes[int(key.partition("/")[2])])
        assert comparable(value) == comparable(sent), f"seed {SEED}: {key} was {sent!r}, and arrived as {value!r}"
print(f"{len(in_python)} of {2 * len(recipes)} values arrived equal, and the others were refused")
