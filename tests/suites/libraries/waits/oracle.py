"""Computes the outcome of a program without running it, and without any code of the libraries."""

import itertools
from dataclasses import dataclass, field

from programs import Operation, Program

#: The branch that is taken in each enclosing `parallel`.
type Lane = dict[str, int]


class Declined(Exception):
    pass


@dataclass(frozen=True)
class Place:
    job: str
    stream: str = ""
    lane: Lane = field(default_factory=dict)


@dataclass(frozen=True)
class Signal:
    job: str
    when: str
    values: list[str]


class Model:
    def __init__(self, job: Operation) -> None:
        self.points: list[str] = []
        self.steps: list[str] = []
        self.signals: dict[str, Signal] = {}
        self.streams: dict[str, dict[str, Lane]] = {}
        self.committing_jobs: list[str] = []
        self.result = self.job(job)

    def allows(self, stream: str, tokens: list[str]) -> bool:
        """Returns true if the tokens are those of the stream, in an order that differs only among parallel branches."""
        lanes = self.streams[stream]
        return sorted(tokens) == sorted(lanes) and all(
            tokens.index(one) < tokens.index(later) or are_parallel(lanes[one], lanes[later])
            for one, later in itertools.combinations(lanes, 2)
        )

    def job(self, job: Operation) -> object:
        if job.get("rejects"):
            return "failed"
        self.committing_jobs.append(job["name"])
        return self.run(job["body"], Place(job["name"]))

    def run(self, program: Program, place: Place) -> list[object]:
        return [value for operation in program if (value := self.value(operation, place)) is not None]

    def value(self, operation: Operation, place: Place) -> object:
        name = operation["name"]
        match operation["do"]:
            case "point":
                self.points.append(name)
            case "append":
                self.streams[place.stream][name] = place.lane
            case "writer":
                self.streams[name] = {}
                return self.run(operation["body"], Place(place.job, name, place.lane))
            case "step":
                self.steps.append(name)
                values = self.run(operation["body"], place)
                if operation.get("declines"):
                    raise Declined(name)
                return values
            case "catch":
                try:
                    self.run(operation["body"], place)
                except Declined as error:
                    return [str(error), self.value(operation["fallback"], place)]
            case "retry":
                self.steps.append(name)
                return name
            case "parallel":
                return [
                    self.run(branch, Place(place.job, place.stream, place.lane | {name: index}))
                    for index, branch in enumerate(operation["branches"])
                ]
            case "race":
                return self.run(operation["body"], place)
            case "sleep" | "timeout":
                return name
            case "signal":
                values = [f"{name} {index}" for index in range(operation["count"])]
                self.signals[name] = Signal(place.job, operation["when"], values)
                return values
            case "children":
                return [self.run(operation["body"], place), [self.job(job) for job in operation["jobs"]]]
        return None


def are_parallel(one: Lane, other: Lane) -> bool:
    return any(other.get(name, branch) != branch for name, branch in one.items())
