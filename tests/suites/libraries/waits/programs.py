"""Generates random programs for the interpreters. A program has one outcome, however its parts are scheduled.

A program is a list of operations, and returns the list of their values. Each operation has a unique `name`.

| `do` | action | value |
| --- | --- | --- |
| `point` | Interrupts the job if its fault names this point. | none |
| `append` | Appends its name to the stream of the nearest `writer`. | none |
| `writer` | Runs `body` with a new stream. | that of `body` |
| `step` | Runs `body` in a step, which then throws `Declined` if it `declines`. | that of `body` |
| `catch` | Runs `body`, whose step `declined` throws, and then the step `fallback`. | the error's text |
| `retry` | Begins one step again, until its third call succeeds. | its name |
| `parallel` | Runs its `branches` at once. | theirs |
| `race` | Races `body` against a `loser` that cannot end before the race is decided. | the winner's |
| `sleep` | Sleeps. | its name |
| `timeout` | Waits in vain for a signal. | its name |
| `signal` | Waits `count` times for one signal, which the judge gives `when` it says. | the signals' |
| `children` | Spawns `jobs`, runs `body`, and awaits the jobs. | theirs, or `failed` |

The loser of a race is a step that waits for the decision, a signal that the job gives itself afterwards, or a long
sleep. So only a replay finds both sides finished, and must then keep the winner.
A `signal` that `polls` races each wait against a sleep, which grows, and begins a new wait if that wins.
"""

import itertools
from dataclasses import dataclass, replace
from random import Random
from typing import Any

type Operation = dict[str, Any]
type Program = list[Operation]

MOMENTS = ["early", "at once", "when parked"]


@dataclass(frozen=True)
class Scope:
    """Limits the operations that may stand in a place."""

    depth: int = 0
    is_in_step: bool = False

    def inner(self) -> Scope:
        return replace(self, depth=self.depth + 1)

    def step(self) -> Scope:
        return Scope(self.depth + 1, is_in_step=True)


class Generator:
    def __init__(self, seed: str, size: int) -> None:
        self.dice = Random(seed)
        self.numbers = itertools.count()
        self.left = size

    def program(self) -> Program:
        body = [self.make("point")]
        while self.left > 0:
            body += [self.any(Scope()), self.make("point")]
        return [self.make("writer", body=body)]

    def make(self, do: str, **fields: object) -> Operation:
        return {"do": do, "name": f"{do}-{next(self.numbers)}", **fields}

    def toss(self) -> bool:
        return self.dice.random() < 0.5

    def body(self, scope: Scope, last: Operation | None = None) -> Program:
        """Returns up to three operations and then `last`, with a point before and after each."""
        operations = [self.any(scope) for _ in range(self.dice.randint(0 if last else 1, 3 if scope.depth < 2 else 1))]
        pairs = [(operation, self.make("point")) for operation in operations + ([last] if last else [])]
        return [self.make("point"), *itertools.chain.from_iterable(pairs)]

    def any(self, scope: Scope) -> Operation:
        self.left -= 1
        kinds = [self.append] * 5 + [self.retry]
        if not scope.is_in_step:
            kinds += [self.wait] * 4
        if self.left > 0 and scope.depth < 4:
            kinds += [self.step] * 3 + [self.parallel, self.race, self.catch] * 2 + [self.writer]
            kinds += [] if scope.is_in_step else [self.children] * 2
        return self.dice.choice(kinds)(scope)

    def append(self, _: Scope) -> Operation:
        return self.make("append")

    def retry(self, _: Scope) -> Operation:
        return self.make("retry")

    def wait(self, _: Scope) -> Operation:
        if self.toss():
            count, when = self.dice.choice([1, 1, 2]), self.dice.choice(MOMENTS)
            return self.make("signal", count=count, when=when, polls=self.toss())
        return self.make(self.dice.choice(["sleep", "timeout"]), ms=self.dice.choice([1, 30, 300]))

    def step(self, scope: Scope) -> Operation:
        return self.make("step", body=self.body(scope.step()))

    def writer(self, scope: Scope) -> Operation:
        return self.make("writer", body=self.body(scope.inner()))

    def parallel(self, scope: Scope) -> Operation:
        branches = [self.body(scope.inner()) for _ in range(self.dice.randint(2, 3))]
        return self.make("parallel", branches=branches, in_group=self.toss())

    def catch(self, scope: Scope) -> Operation:
        declining = self.step(scope) | {"declines": True}
        body = [self.race(scope, declining) if self.toss() else declining]
        return self.make("catch", body=body, declined=declining["name"], fallback=self.step(scope))

    def race(self, scope: Scope, last: Operation | None = None) -> Operation:
        # Only a stored result has a place in the order that a replay keeps, so the winner ends with one.
        winners = [self.step] if scope.is_in_step else [self.step, self.wait, self.wait, self.children]
        body = self.body(scope.inner(), last or self.dice.choice(winners)(scope.inner()))
        loser = "step" if scope.is_in_step else self.dice.choice(["step", "step", "signal", "sleep"])
        awaits_loser = loser != "sleep" and not last and self.toss()
        return self.make("race", body=body, loser=loser, awaits_loser=awaits_loser)

    def children(self, scope: Scope) -> Operation:
        def child() -> Operation:
            if self.dice.random() < 0.2:
                return self.make("job", body=[], rejects=True)
            return self.make("job", body=[self.make("writer", body=self.body(scope.inner().inner()))])

        jobs = [child() for _ in range(self.dice.randint(1, 3))]
        return self.make("children", jobs=jobs, body=self.body(scope.inner()), joins=self.toss())


def outline(part: object) -> str:
    """Returns a short form of a program or an operation, for reports."""
    match part:
        case list():
            return f"[{' '.join(map(outline, part))}]"
        case {"do": "point", "name": name}:
            return name.replace("point-", "@")
        case {"name": name}:
            fields = [f"{key}={outline(value)}" for key, value in part.items() if key not in ("do", "name")]
            return f"{name}({', '.join(fields)})" if fields else name
    return str(part)
