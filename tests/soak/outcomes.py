"""Checks the stored steps of a job of features/waits.py that has come as far as its approval."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Protocol

NAP_SECONDS = 1
CHILDREN = {"returns": "complete", "fails": "failed", "is-cancelled": "cancelled"}
STATES = {"value": "complete", **CHILDREN, "cancel": "complete", "nap": "complete", "never": "timed_out"}


class Step(Protocol):
    @property
    def state(self) -> str: ...
    @property
    def value(self) -> object: ...
    @property
    def time(self) -> datetime | None: ...


def check_steps(steps: Mapping[str, Step]) -> None:
    states = {name: step.state for name, step in steps.items()}
    assert states.pop("approval", None) in ("open", "complete"), "the job has not waited for its approval"
    assert states == STATES, f"the waits have ended as {states}"
    assert steps["returns"].value == steps["value"].value, f"a child has returned {steps['returns'].value!r}"
    for earlier, later in [*((child, "nap") for child in CHILDREN), ("nap", "never")]:
        start, end = steps[earlier].time, steps[later].time
        assert start, f"the wait {earlier} has no time"
        assert end, f"the wait {later} has no time"
        assert end - start >= timedelta(seconds=NAP_SECONDS), f"the wait {later} has ended after {end - start}"
