"""Stands in for a room's jobs: their attempts, steps, waits and clock."""

import asyncio
import math
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from conclave import _writes, errors, v1

MAX_DEPTH = 16
MAX_SPARED = 100
MAX_BACKOFF_SECONDS = 60

_State, _Step = v1.JobState, v1.JobStep
ENDED = (_State.JOB_STATE_COMPLETE, _State.JOB_STATE_FAILED, _State.JOB_STATE_CANCELLED)
_AS_CHILD = dict(zip(ENDED, (_Step.STATE_COMPLETE, _Step.STATE_FAILED, _Step.STATE_CANCELLED), strict=True))


@dataclass(eq=False)
class Record:
    queue: str
    number: int
    item: v1.NewItem
    job: v1.Job
    ready_time: float
    depth: int = 0
    max_attempts: int = 0
    attempts: int = 0
    uncounted: int = 0
    spared: int = 0
    #: The number of the latest delivery that has failed, and of the latest one that has parked.
    failed_in: int = 0
    parked_in: int = 0
    parked_after: int | None = None
    parked_on: list[str] = field(default_factory=list)
    steps: dict[str, v1.JobStep] = field(default_factory=dict)
    deadlines: dict[str, float] = field(default_factory=dict)
    signals: list[v1.SignalJobRequest] = field(default_factory=list)

    def deliver(self) -> v1.Delivery:
        self.attempts += 1
        self.job.state, self.job.attempt = _State.JOB_STATE_RUNNING, self.attempts
        return v1.Delivery(
            id=v1.DeliveryId(item=self.number, attempt=self.attempts),
            body=self.item.body,
            content_type=self.item.content_type,
            headers=self.item.headers,
            group=self.item.group,
            keeps_result=True,
            uncounted_attempts=self.uncounted,
        )

    def open_waits(self) -> list[v1.JobStep]:
        return [step for step in self.steps.values() if step.state == _Step.STATE_OPEN]

    def describe(self) -> v1.Job:
        job = v1.Job(waits=[self.steps[name] for name in self.parked_on], open_wait_count=len(self.open_waits()))
        job.MergeFrom(self.job)
        return job


class Jobs:
    def __init__(self, dispatch: Callable[[], None]) -> None:
        #: Seconds since the epoch. Whole numbers keep sums of a test's times exact.
        self.now = float(int(time.time()))
        self.records: dict[str, Record] = {}
        self.failures: list[str] = []
        self.changed = asyncio.Event()
        self._dispatch = dispatch
        self._numbers = Counter[str]()

    def announce(self) -> None:
        self._dispatch()
        self.changed.set()
        self.changed = asyncio.Event()

    def ready(self) -> list[Record]:
        waiting = (record for record in self.records.values() if record.job.state == _State.JOB_STATE_WAITING)
        return [record for record in waiting if record.ready_time <= self.now]

    def next_time(self) -> float:
        times = (due for record in self.records.values() for due in (record.ready_time, *record.deadlines.values()))
        return min((due for due in times if due > self.now), default=math.inf)

    def move_clock(self, now: float) -> None:
        self.now = now
        for record in self.records.values():
            for name, deadline in sorted(record.deadlines.items(), key=lambda pair: pair[1]):
                if deadline <= now:
                    wait = record.steps[name]
                    self.end_step(record, wait, _Step.STATE_TIMED_OUT if wait.signal else _Step.STATE_COMPLETE)
        self.announce()

    def find(self, name: str) -> Record:
        if (record := self.records.get(name.rpartition("/")[2])) is None:
            raise errors.JobNotFound(f"the job {name} does not exist")
        return record

    def held(self, name: str, attempt: int) -> Record:
        record = self.find(name)
        if (record.job.state, record.attempts) != (_State.JOB_STATE_RUNNING, attempt):
            raise errors.ConditionFailed("the lease has ended", delivery=str(attempt))
        return record

    def send(self, queue: str, item: v1.NewItem) -> Record:
        self._numbers[queue] += 1
        job = v1.Job(id=f"{queue}-{self._numbers[queue]}", state=_State.JOB_STATE_WAITING)
        ready_time = self.now + item.delay.ToTimedelta().total_seconds()
        return self.records.setdefault(job.id, Record(queue, self._numbers[queue], item, job, ready_time))

    def add_step(self, record: Record, step: v1.JobStep) -> v1.JobStep:
        step.time.FromSeconds(int(self.now))
        return record.steps.setdefault(step.name, step)

    def end_step(
        self, record: Record, step: v1.JobStep, state: v1.JobStep.State, value: v1.JobValue | None = None
    ) -> None:
        record.job.last_step += 1
        step.MergeFrom(_Step(state=state, number=record.job.last_step, value=value))
        step.time.FromSeconds(int(self.now))
        record.deadlines.pop(step.name, None)
        if step.name in record.parked_on:
            record.job.state, record.parked_on = _State.JOB_STATE_WAITING, []

    def begin_wait(self, record: Record, request: v1.BeginJobWaitRequest) -> v1.JobStep:
        if not 0 <= (seconds := request.timeout.ToTimedelta().total_seconds()):
            raise errors.FieldInvalid("timeout must not be negative", field="timeout")
        if (known := record.steps.get(request.step)) and known.state != _Step.STATE_CANCELLED:
            return known
        record.steps.pop(request.step, None)
        kind = _Step.KIND_SIGNAL if request.signal else _Step.KIND_SLEEP
        wait = self.add_step(record, _Step(name=request.step, kind=kind, state=_Step.STATE_OPEN, signal=request.signal))
        if early := next((signal for signal in record.signals if signal.signal == request.signal), None):
            record.signals.remove(early)
            self.end_step(record, wait, _Step.STATE_COMPLETE, early.value)
        elif request.HasField("timeout"):
            record.deadlines[wait.name] = self.now + seconds
            wait.expire_time.FromMilliseconds(round((self.now + seconds) * 1000))
            self.move_clock(self.now)
        return wait

    def withdraw(self, record: Record, wait: v1.JobStep) -> int:
        if wait.state not in (_Step.STATE_OPEN, _Step.STATE_COMPLETE):
            return 0
        taken = v1.SignalJobRequest(signal=wait.signal, value=wait.value)
        has_signal = wait.state == _Step.STATE_COMPLETE
        wait.ClearField("value")
        self.end_step(record, wait, _Step.STATE_CANCELLED)
        if has_signal and not self._give(record, taken):
            record.signals.insert(0, taken)
        return wait.number

    def spawn(self, parent: Record, request: v1.SpawnJobRequest) -> Record:
        if parent.depth == MAX_DEPTH:
            raise errors.RecordLimit(f"children can be nested {MAX_DEPTH} deep")
        child = self.send(request.queue, request.item)
        child.job.parent, child.depth = parent.job.id, parent.depth + 1
        self.add_step(
            parent, _Step(name=request.step, kind=_Step.KIND_CHILD, state=_Step.STATE_OPEN, child=child.job.id)
        )
        return child

    def signal(self, record: Record, request: v1.SignalJobRequest) -> None:
        if record.job.state in ENDED:
            raise errors.JobEnded(f"the job {record.job.id} has ended")
        if not self._give(record, request):
            record.signals.append(request)

    def _give(self, record: Record, request: v1.SignalJobRequest) -> bool:
        """Ends the newest open wait for a signal. Returns false if there is none."""
        if waits := [wait for wait in record.open_waits() if wait.signal == request.signal]:
            self.end_step(record, waits[-1], _Step.STATE_COMPLETE, request.value)
        return bool(waits)

    def park(self, record: Record, waits: list[str]) -> bool:
        if any(record.steps[name].state != _Step.STATE_OPEN for name in waits):
            return False
        record.job.state, record.job.attempt = _State.JOB_STATE_PARKED, 0
        record.parked_on, record.parked_after, record.parked_in = waits, record.job.last_step, record.attempts
        record.uncounted += 1
        return True

    def nack(self, record: Record, request: v1.NackDeliveriesRequest) -> None:
        self.failures.append(request.reason)
        record.failed_in = record.attempts
        if request.spare and record.spared < MAX_SPARED:
            record.spared += 1
            record.uncounted += 1
        if request.reject or 0 < record.max_attempts <= record.attempts - record.uncounted:
            record.job.error = request.reason
            return self.end(record, _State.JOB_STATE_FAILED)
        backoff = min(request.default_delay.ToTimedelta().total_seconds(), MAX_BACKOFF_SECONDS)
        delay = request.delay.ToTimedelta().total_seconds() if request.HasField("delay") else backoff
        record.job.state, record.job.attempt, record.ready_time = _State.JOB_STATE_WAITING, 0, self.now + delay

    def end(self, record: Record, state: v1.JobState) -> None:
        job = record.job
        job.state, job.attempt, record.parked_on, record.deadlines = state, 0, [], {}
        for wait in record.open_waits():
            del record.steps[wait.name]
            if wait.child and state == _State.JOB_STATE_CANCELLED:
                self.end(self.records[wait.child], state)
        if parent := self.records.get(job.parent):
            value = v1.JobValue(data=job.error.encode(), content_type=_writes.TEXT) if job.error else job.result
            for wait in parent.open_waits():
                if wait.child == job.id:
                    self.end_step(parent, wait, _AS_CHILD[state], value)
