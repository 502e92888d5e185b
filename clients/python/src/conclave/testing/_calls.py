"""Stands in for a connection: answers the calls that handlers and handles make."""

import asyncio
import copy
import re
from collections.abc import AsyncGenerator
from typing import Any

from conclave import _status, errors, v1
from conclave._replay.output import MAX_STEP_BYTES
from conclave.testing._conditions import SETTLING, check, kind_of, missing
from conclave.testing._jobs import ENDED, Jobs
from conclave.testing._streams import Streams

MAX_WRITES = 128

_Step = v1.JobStep


class Calls:
    address = "http://conclave.test"
    retry_for = 0.0

    def __init__(self, jobs: Jobs) -> None:
        self.writes: list[v1.CommitWrite] = []
        self.commits_to_lose = 0
        self._jobs = jobs
        self._entries: dict[str, v1.Entry] = {}
        streams = Streams(jobs)
        self._append_to_stream, self._close_stream, self._read_stream = streams.append, streams.close, streams.read

    async def call(self, method: str, request: Any, response: type[Any]) -> Any:
        answer = getattr(self, re.sub("(?=[A-Z])", "_", method.partition(".")[2]).lower(), None)
        if answer is None:
            raise missing(method)
        await asyncio.sleep(0)
        result = copy.deepcopy(answer(copy.deepcopy(request)))
        self._jobs.announce()
        await asyncio.sleep(0)
        return result or response()

    async def stream(self, method: str, request: Any, response: type[Any]) -> AsyncGenerator[v1.WatchJobResponse]:
        if not isinstance(request, v1.WatchJobRequest):
            raise missing(method)
        record, last = self._jobs.find(request.name), v1.Job()
        while last.state not in ENDED:
            if (job := record.describe()) == last:
                await self._jobs.changed.wait()
            else:
                yield v1.WatchJobResponse(event_batch=v1.EventBatch(events=[v1.Event(job=(last := job))]))

    def _send_items(self, request: v1.SendItemsRequest) -> v1.SendItemsResponse:
        records = [self._jobs.send(request.parent.rpartition("/")[2], item) for item in request.items]
        return v1.SendItemsResponse(first_item=records[0].number)

    def _nack_deliveries(self, request: v1.NackDeliveriesRequest) -> None:
        [id] = request.deliveries
        self._jobs.nack(self._jobs.held(f"{request.parent}-{id.item}", id.attempt), request)

    def _get_job(self, request: v1.GetJobRequest) -> v1.GetJobResponse:
        return v1.GetJobResponse(job=self._jobs.find(request.name).describe())

    def _cancel_job(self, request: v1.CancelJobRequest) -> v1.CancelJobResponse:
        record = self._jobs.find(request.name)
        if is_open := record.job.state not in ENDED:
            self._jobs.end(record, v1.JobState.JOB_STATE_CANCELLED)
        return v1.CancelJobResponse(cancelled=is_open)

    def _update_job(self, request: v1.UpdateJobRequest) -> v1.UpdateJobResponse | None:
        _status.check_size("result", len(request.result.data), MAX_STEP_BYTES)
        record = self._jobs.held(request.name, request.attempt)
        if request.forget and record.steps[request.step].kind == _Step.KIND_SIGNAL:
            return v1.UpdateJobResponse(step_number=self._jobs.withdraw(record, record.steps[request.step]))
        if request.forget:
            del record.steps[request.step]
        elif request.step:
            step = self._jobs.add_step(record, _Step(name=request.step, kind=_Step.KIND_WORK, nested=request.nested))
            self._jobs.end_step(
                record, step, step.STATE_FAILED if request.failed else step.STATE_COMPLETE, request.result
            )
            return v1.UpdateJobResponse(step_number=step.number)
        elif request.HasField("progress"):
            record.job.progress.CopyFrom(request.progress)
        else:
            record.job.result.CopyFrom(request.result)
        return None

    def _get_job_step(self, request: v1.GetJobStepRequest) -> v1.GetJobStepResponse:
        return v1.GetJobStepResponse(step=self._jobs.find(request.name).steps.get(request.step))

    def _list_job_steps(self, request: v1.ListJobStepsRequest) -> v1.ListJobStepsResponse:
        record = self._jobs.find(request.parent)
        steps, last_step = record.steps.values(), record.job.last_step
        return v1.ListJobStepsResponse(steps=steps, last_step=last_step, parked_after_step=record.parked_after)

    def _list_job_waits(self, request: v1.ListJobWaitsRequest) -> v1.ListJobWaitsResponse:
        response = v1.ListJobWaitsResponse()
        for id, record in self._jobs.records.items():
            for wait in record.open_waits():
                response.waits.add(job=id).MergeFrom(wait)
        return response

    def _begin_job_wait(self, request: v1.BeginJobWaitRequest) -> v1.BeginJobWaitResponse:
        wait = self._jobs.begin_wait(self._jobs.held(request.name, request.attempt), request)
        return v1.BeginJobWaitResponse(step_number=wait.number)

    def _spawn_job(self, request: v1.SpawnJobRequest) -> v1.SpawnJobResponse:
        return v1.SpawnJobResponse(
            child=self._jobs.spawn(self._jobs.held(request.name, request.attempt), request).job.id
        )

    def _park_job(self, request: v1.ParkJobRequest) -> v1.ParkJobResponse:
        return v1.ParkJobResponse(
            parked=self._jobs.park(self._jobs.held(request.name, request.attempt), [*request.steps])
        )

    def _signal_job(self, request: v1.SignalJobRequest) -> None:
        self._jobs.signal(self._jobs.find(request.name), request)

    def _sign_signal_url(self, request: v1.SignSignalUrlRequest) -> v1.SignSignalUrlResponse:
        return v1.SignSignalUrlResponse(path=f"/{request.name}/{request.signal}")

    def _get_entry(self, request: v1.GetEntryRequest) -> v1.GetEntryResponse:
        if (entry := self._entries.get(key := request.name.split("/", 3)[3])) is None:
            raise errors.EntryNotFound(f"the entry {key} does not exist")
        return v1.GetEntryResponse(entry=entry)

    def _commit(self, request: v1.CommitRequest) -> v1.CommitResponse:
        """Applies the writes that it knows, if the conditions hold."""
        if len(request.writes) > MAX_WRITES:
            raise errors.TooLarge(f"a commit has at most {MAX_WRITES} writes")
        writes, ack = [*request.writes], request.writes[-1].ack_deliveries
        jobs = [self._jobs.held(f"{ack.parent}-{id.item}", id.attempt) for id in ack.deliveries]
        for write in writes:
            _status.check_size("result", len(write.update_job.result.data), MAX_STEP_BYTES)
        check(self.writes, request)
        if jobs and self.commits_to_lose:
            self.commits_to_lose -= 1
            self._jobs.nack(jobs[0], v1.NackDeliveriesRequest(reason="the commit was lost"))
            return v1.CommitResponse()
        results = [self._apply(write) for write in writes]
        for record in jobs:
            self._jobs.end(record, v1.JobState.JOB_STATE_COMPLETE)
        return v1.CommitResponse(results=results)

    def _apply(self, write: v1.CommitWrite) -> v1.WriteResult:
        kind = kind_of(write)
        request, result = getattr(write, kind), v1.WriteResult(revision=len(self.writes) + 1)
        if kind not in SETTLING:
            self.writes.append(write)
        if kind in ("update_job", "send_items", "append_to_stream", "close_stream"):
            getattr(self, f"_{kind}")(request)
        elif kind in ("put_entry", "add_to_entry", "delete_entry"):
            old = self._entries.pop(key := request.name.removeprefix("state/"), None)
            result.deleted = kind == "delete_entry" and old is not None
            if kind == "add_to_entry":
                result.sum = request.delta + (int(old.value) if old else 0)
                request = v1.PutEntryRequest(value=b"%d" % result.sum)
            if kind != "delete_entry":
                self._entries[key] = v1.Entry(
                    key=key, value=request.value, headers=request.headers, revision=result.revision
                )
        return result
