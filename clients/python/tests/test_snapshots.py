"""The dictionaries of `state.watch`, from a made-up stream."""

import copy
import json
import pickle
import random
import statistics
import tracemalloc
from types import SimpleNamespace

import pytest

from conclave import v1
from conclave.state import State


def watch(keys, commits):
    """Each commit maps its keys to a number, or to `None` for a deletion."""

    async def stream(_):
        entries = [v1.Entry(key=key, value=b"0") for key in sorted(keys)]
        yield v1.WatchEntriesResponse(event_batch={"events": [{"entry_snapshot": {"entries": entries}}]})
        for revision, commit in enumerate(commits, start=1):
            changes = [{"key": key, "entry": None if n is None else {"value": b"%d" % n}} for key, n in commit.items()]
            events = [{"commit_revision": revision, "entry_change": change} for change in changes]
            yield v1.WatchEntriesResponse(event_batch={"events": events})

    return State(SimpleNamespace(path="rooms/r", raw=SimpleNamespace(watch_entries=stream))).watch()


async def test_new_key_allocates_as_much_among_a_hundred_times_the_entries():
    async def bytes_per_commit(count):
        peaks = []
        try:
            async for values in watch(map(str, range(count)), [{f"1-{n}": n} for n in range(15)]):
                assert len(values) == count + len(peaks)
                peaks.append(tracemalloc.get_traced_memory()[1])
                tracemalloc.stop()
                tracemalloc.start()
        finally:
            tracemalloc.stop()
        return statistics.median(peaks)

    assert await bytes_per_commit(30_000) < 10 * await bytes_per_commit(300)


READS = [
    list,
    repr,
    json.dumps,
    lambda values: list(reversed(values)),
    lambda values: list(values.values()),
    lambda values: list({**values}.items()),
    lambda values: list((values | {"a": 1}).items()),
    lambda values: list(({"a": 1} | values).items()),
    lambda values: list(values.copy().items()),
    lambda values: list(copy.deepcopy(values).items()),
    lambda values: list(pickle.loads(pickle.dumps(values)).items()),
]
WRITES = [
    lambda values: values.popitem(),
    lambda values: values.clear(),
    lambda values: values.pop(min(values)),
    lambda values: values.setdefault("!"),
    lambda values: values.update(own=1),
    lambda values: values.__ior__({"!": 1}),
    lambda values: values.__setitem__("!", 1),
    lambda values: values.__delitem__(min(values)),
]


@pytest.mark.parametrize("count", [256, 600])
async def test_watch_yields_what_sorted_copies_would_be_whatever_the_program_does_with_them(count):
    rng = random.Random(count)
    model = dict.fromkeys((f"{n:04}" for n in range(0, 2 * count, 2)), 0)
    commits = [{f"z{n:02}": n} for n in range(10)]
    commits += [{f"{rng.randrange(2 * count):04}": rng.choice([n, None]) for _ in range(3)} for n in range(400)]
    kept, yielded = [], watch(list(model), commits)
    for commit in [{}, *commits]:
        model = {key: value for key, value in sorted((model | commit).items()) if value is not None}
        values, expected = await anext(yielded), dict(model)
        assert values == expected
        action = rng.randrange(8)
        if action == 0:
            write = rng.choice(WRITES)
            assert write(values) == write(expected)
        if action < 4:
            read = rng.choice(READS)
            assert read(values) == read(expected)
        if action in (3, 4):
            kept.append((rng.choice([values, values.items(), iter(values.items())]), expected))
    assert all(list(dict(held).items()) == list(expected.items()) for held, expected in kept)
