"""The steps, waits and children of one run of a handler."""

import asyncio
import functools
import inspect
import itertools
import math
import time
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any

from conclave import _tracing, _writes, errors, v1
from conclave._connection import log
from conclave._error import hopeless
from conclave._replay import failures
from conclave._replay.journal import Journal
from conclave._replay.output import BROKEN, TOO_LARGE, Output, Step, enclosing_steps, unpack
from conclave._replay.turns import DRAIN_ITERATIONS, Turns
from conclave._values import decode
lazy from conclave._attempt import Attempt
lazy from conclave.jobs import Job

MAX_NAME_BYTES = 128
#: Time that running steps get to finish after their handler has failed, so that their work is not paid for twice.
GRACE_SECONDS = 5.0
#: Further time in which a replay must cancel a step that its handler has cancelled before.
CANCEL_MARGIN_SECONDS = 1.0

_Stored = v1.JobStep


class _WriterFailed(Exception):
    """Ends a writer as it ended when its step ran."""


class Run:
    def __init__(self, job: Job[Any], attempt: Attempt) -> None:
        self.output = Output()
        self.journal = Journal(job._room().raw, job._name(), job.attempt)
        self.turns = Turns(self.journal, attempt, self.output.prepare_parking, is_first=attempt.is_first)
        self.newest_progress: v1.JobValue | None = None
        self.reporting = asyncio.Lock()
        self._job = job
        self._attempt = attempt
        self._names: set[str] = set()
        #: The steps that this run has stored, or is storing.
        self._written: set[str] = set()
        #: The failures that the handler has got.
        self._thrown: dict[str, BaseException] = {}
        #: Failures that are stored only once the handler moves past them, with the functions that store them.
        self._pending: dict[str, Callable[[], None]] = {}
        #: Failures that this run has stored, and that the handler has not moved past.
        self._unpassed: set[str] = set()
        self._has_failed = False
        self._step_ended = asyncio.Event()

    @property
    def is_muted(self) -> bool:
        """True until the handler has passed the point at which it last parked."""
        return self.journal.precedes_parking(self.turns.delivered)

    @property
    def _is_aborted(self) -> bool:
        return self._job.is_cancelled or time.monotonic() >= self._attempt.deadline

    async def step(self, name: str, function: Callable[[], object], type: Any) -> Any:
        # Each try of a retry loop is a step of its own, so that a replay fails as often as the first run did.
        tries = itertools.chain([name], (f"{name}#{number}" for number in itertools.count(2)))
        name = next(each for each in tries if each not in self._thrown)
        async with self._claim(name, _Stored.KIND_WORK):
            if name not in self.journal.steps and name not in self._written:
                return await self._run_step(name, function, type)
            try:
                return await self._replay_step(name, type)
            except asyncio.CancelledError as cancellation:
                if name in self.journal.steps and self.journal.steps[name].state == _Stored.STATE_FAILED:
                    self._thrown.setdefault(name, cancellation)
                raise

    async def wait(self, name: str, signal: str, seconds: float | None) -> v1.JobStep:
        self._refuse_inside_step(name)
        await self._let_cancellation_free(name)
        async with self._claim(name, _Stored.KIND_SIGNAL if signal else _Stored.KIND_SLEEP):
            if seconds is not None and not math.isfinite(seconds):
                raise _invalid(f"the wait {name!r} needs a finite number of seconds", field="timeout")
            with self.turns.signals.awaiting(name, signal, seconds):
                if name not in self.journal.steps:
                    with _hopeless_if_refused():
                        await self.turns.call(lambda: self.turns.begin_wait(name))
                return await self.turns.result(name)

    async def spawn(self, name: str, queue: str, item: Callable[[], v1.NewItem]) -> str:
        self._refuse_inside_step(name)
        async with self._claim(name, _Stored.KIND_CHILD):
            if name not in self.journal.steps:
                with _hopeless_if_refused():
                    await self.turns.call(functools.partial(self.journal.spawn, name, queue, item()))
            return self.journal.steps[name].child

    async def child(self, name: str) -> v1.JobStep:
        self._refuse_inside_step(name)
        await self.turns.enter()
        self._move_past_failures()
        return await self.turns.result(name)

    def admit(self, path: str, opening: v1.AppendToStreamRequest, data: bytes, repeats: int | None) -> bool:
        """Notes an append, which `repeats` the step of that number. Returns false if the stream has it already."""
        output = self.output
        output.note(path, opening, data)
        if repeats is not None:
            is_old = self.journal.precedes_parking(repeats)
        elif output.enclosing():
            is_old = False
        else:
            is_old = self.is_muted
            self.turns.note_activity()
            if data and opening.restart:
                output.note_outside_steps(path)
                if not is_old:
                    output.note_after_wait(path, data)
        is_dropped = is_old and path in output.kept
        if is_dropped:
            output.unrepeated[path] -= len(data)
        output.has_dropped |= is_dropped and bool(data) and opening.restart
        return not is_dropped

    async def finish(self, error: Exception | None) -> None:
        """Completes the run's writes. The next attempt tries the steps again whose failures have ended this one."""
        if error is not None:
            await self._let_steps_finish()
            self._forget(error, self._thrown.keys() | self._unpassed)
        await self.turns.finish()

    async def _let_steps_finish(self) -> None:
        self._has_failed = True
        # The job must not park on a wait that the handler has left behind.
        self.turns.begin_work()
        with suppress(TimeoutError):
            async with asyncio.timeout(GRACE_SECONDS):
                while self.output.running and not self._job.is_cancelled:
                    self._step_ended.clear()
                    await self._step_ended.wait()

    def _stop_if_orphaned(self) -> None:
        if self._has_failed and not self.output.enclosing():
            raise asyncio.CancelledError

    def _forget(self, error: Exception, names: set[str]) -> None:
        """Lets those of the steps run again whose failures have caused an error, or were not moved past."""
        causes = failures.causes(error)
        for name in sorted(names):
            failure = self._thrown.pop(name, None)
            # The handler cannot catch a failure whose class is lost, so it may have meant to go on.
            is_cause = failure and failures.is_among(failure, causes) and not isinstance(failure, errors.StepFailed)
            if self._pending.pop(name, None) is None and (is_cause or name in self._unpassed):
                self._unpassed.discard(name)
                self._written.discard(name)
                self.turns.write(name, functools.partial(self.journal.forget, name))

    @asynccontextmanager
    async def _claim(self, name: str, kind: v1.JobStep.Kind) -> AsyncGenerator[None]:
        await self.turns.load()
        if not 0 < len(name.encode(errors="replace")) <= MAX_NAME_BYTES:
            raise _invalid(f"the name of a step or wait must have 1 to {MAX_NAME_BYTES} bytes: {name[:40]!r}")
        if name in self._names:
            raise _invalid(f"the job has two steps or waits named {name!r}: add a number to the name")
        if name in self.journal.steps and self.journal.steps[name].kind != kind:
            raise _invalid(f"the job has a step or wait of another kind named {name!r}: choose a new name")
        self._move_past_failures()
        self._names.add(name)
        for outer in self.output.enclosing():
            outer.inner.add(name)
        try:
            yield
        except BaseException:
            self._names.discard(name)
            raise

    async def _let_cancellation_free(self, name: str) -> None:
        """A task that the handler has just cancelled keeps its name until it runs again."""
        for _ in range(DRAIN_ITERATIONS):
            if name not in self._names:
                return
            self.turns.note_activity()
            await asyncio.sleep(0)

    def _refuse_inside_step(self, name: str) -> None:
        if self.output.enclosing():
            raise errors.Reject(f"a replay would skip {name!r} with its step: wait, spawn and join outside all steps")

    def _move_past_failures(self) -> None:
        self._stop_if_orphaned()
        while self._pending:
            self._pending.pop(next(iter(self._pending)))()
        self._unpassed -= self._thrown.keys()

    async def _replay_step(self, name: str, type: Any) -> Any:
        stored = await self.turns.result(name)
        step, value = unpack(stored.value)
        if name not in self._written or stored.nested:
            await self._repeat(stored, step)
        if stored.state != stored.STATE_FAILED:
            return decode(value.data, value.content_type, type)
        if (seconds := failures.cancelled_after(value)) is None:
            raise self._thrown.setdefault(name, failures.rebuild(name, value))
        # The step stays unfinished as long as it did before, so that the same timeout cancels it again.
        await self.turns.hang(seconds + CANCEL_MARGIN_SECONDS)
        raise self._thrown.setdefault(name, TimeoutError(f"the handler has cancelled the step {name!r} before"))

    async def _run_step(self, name: str, function: Callable[[], object], type: Any) -> Any:
        await self.turns.start()
        self._stop_if_orphaned()
        outer, step = self.output.enclosing(), Step(set(self.output.open_writers))
        stored = _Stored(name=name, kind=_Stored.KIND_WORK, state=_Stored.STATE_COMPLETE, nested=bool(outer))
        began = time.monotonic()
        try:
            with _tracing.span(f"step {name}"):
                returned = await self._call(function, step)
                with rejecting_unstorable(f"the result of the step {name!r}"):
                    result = _writes.job_value(returned)
                value = decode(result.data, result.content_type, type)
        except asyncio.CancelledError as cancellation:
            if not self._is_aborted:
                stored.state = _Stored.STATE_FAILED
                failure = failures.describe_cancellation(time.monotonic() - began)
                self._pending[name] = functools.partial(self._store, stored, step, failure)
                self._thrown[name] = cancellation
            raise
        except Exception as error:
            stored.state = _Stored.STATE_FAILED
            store = functools.partial(self._store, stored, step, failures.describe(error))
            self._forget(error, step.inner)
            self._names -= step.inner
            if self.turns.has_competitors or self.output.running.difference(outer):
                store()
                self._unpassed.add(name)
                await self.turns.result(name)
            else:
                self._pending[name] = store
            self._thrown[name] = error
            raise
        self._store(stored, step, result)
        await self.turns.result(name)
        return value

    async def _call(self, function: Callable[[], object], step: Step) -> object:
        self.output.running.add(step)
        token = enclosing_steps.set((*enclosing_steps.get(), step))
        cancellations = _count_cancellations()
        end_work = self.turns.begin_work()
        try:
            returned = function()
            return await returned if inspect.isawaitable(returned) else returned
        finally:
            end_work()
            enclosing_steps.reset(token)
            self.output.running.discard(step)
            self._step_ended.set()
            for path in (step.appends.keys() - step.reachable) & (self.output.broken - self.output.open_writers.keys()):
                step.mark(path, BROKEN)
            # A function that swallows its cancellation returns half of its work, or fails for that reason.
            if self._is_aborted or _count_cancellations() > cancellations:
                raise asyncio.CancelledError

    def _store(self, stored: v1.JobStep, step: Step, value: v1.JobValue) -> None:
        resumed = [path for path, (opening, _) in step.appends.items() if not opening.restart]
        writers = [self.output.open_writers[path] for path in resumed if path in self.output.open_writers]

        async def write() -> None:
            for writer in writers:
                await writer._sent()
            with _hopeless_if_refused(), rejecting_unstorable(f"the result of the step {stored.name!r}"):
                await self.journal.store(stored)

        stored.value.CopyFrom(step.pack(value))
        self.turns.write(stored.name, write)
        self._written.add(stored.name)

    async def _repeat(self, stored: v1.JobStep, step: Step) -> None:
        for path, (opening, data) in step.appends.items():
            if writer := self.output.open_writers.get(path):
                await writer._push(bytes(data), stored.number)
                continue
            ttl = opening.ttl.ToTimedelta().total_seconds() if opening.HasField("ttl") else None
            stream = self._job._room().stream(path, opening.content_type)
            with suppress(_WriterFailed):
                async with stream.writer(self._job, resume=not opening.restart, ttl=ttl) as writer:
                    await writer._push(bytes(data), stored.number)
                    if step.marks.get(path) == BROKEN:
                        raise _WriterFailed
        for path, mark in step.marks.items():
            if mark != BROKEN:
                self._report(stored, path, mark)

    def _report(self, stored: v1.JobStep, path: str, mark: str) -> None:
        for outer in self.output.enclosing():
            outer.mark(path, mark)
        if mark == TOO_LARGE:
            self.output.unrepeated[path] = 0
        # This step tells the runs after a wake that the stream which they keep is incomplete.
        note = f"{stored.name.encode()[: MAX_NAME_BYTES - 4].decode(errors='ignore')}#cut"
        is_noted = note in self.journal.steps or note in self._written
        if path in self.output.kept and self.journal.precedes_parking(stored.number) and not is_noted:
            return
        if mark != TOO_LARGE:
            message = "job %s cannot repeat the text that callbacks of the step %r may have appended to %s"
            return log.warning(message, self._job.id, stored.name, path)
        log.warning(
            "job %s cannot repeat the large output of the step %r, so %s fails", self._job.id, stored.name, path
        )
        self.output.cut.add(path)
        if not is_noted:
            noted = _Stored(name=note, kind=_Stored.KIND_WORK, state=_Stored.STATE_COMPLETE, nested=True)
            self._store(noted, Step(), _writes.job_value(None))


@contextmanager
def rejecting_unstorable(what: str) -> Generator[None]:
    """Fails the job at once if a value cannot be stored. Further attempts would pay for the same failure."""
    try:
        yield
    except (errors.WrongType, errors.TooLarge) as error:
        raise errors.Reject(f"{what} cannot be stored: {error.message}") from error


@contextmanager
def _hopeless_if_refused() -> Generator[None]:
    try:
        yield
    except (errors.FieldInvalid, errors.RecordLimit, errors.TooLarge, errors.WrongType) as error:
        hopeless(error)
        raise


def _invalid(message: str, field: str = "step") -> errors.FieldInvalid:
    return hopeless(errors.FieldInvalid(message, field=field))


def _count_cancellations() -> int:
    task = asyncio.current_task()
    return task.cancelling() if task else 0
