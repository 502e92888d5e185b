"""Runs the programs of programs.py as jobs of the Python library. workers.py describes its arguments and output."""

import asyncio
import json
import sys
from contextlib import suppress

import conclave
from conclave import errors

SETTINGS = json.loads(sys.argv[1])
failed_runs = set()


class Declined(Exception):
    """The failure that programs catch."""


class Injected(Exception):
    """The failure that ends an attempt."""


class Interpreter:
    def __init__(self, job):
        self.job = job

    def tell(self, event, name):
        job = self.job
        print(json.dumps([job.data["run"], event, name, job.id, job.attempt]), flush=True)

    async def run(self, program, out):
        values = [await getattr(self, operation["do"])(operation, out) for operation in program]
        return [value for value in values if value is not None]

    async def keep(self, name, work):
        value = await self.job.step(name, work)
        self.tell("finished", name)
        return value

    async def point(self, operation, _):
        name, run, fault = operation["name"], self.job.data["run"], self.job.data["fault"]
        if not SETTINGS["has_faults"] or not fault or fault["point"] != name or run in failed_runs:
            return
        if fault["kind"] == "fail":
            failed_runs.add(run)
            self.tell("interrupted", name)
            raise Injected(name)

        async def freeze():
            self.tell("interrupted", name)
            await asyncio.Event().wait()

        # In a step, so that the job does not park.
        await self.job.step("frozen", freeze)

    async def append(self, operation, out):
        await out.append(f"{operation['name']} ")

    async def writer(self, operation, _):
        async with self.job.room.stream(f"{self.job.data['run']}/{operation['name']}").writer(self.job) as out:
            return await self.run(operation["body"], out)

    async def step(self, operation, out, declined=None):
        async def work():
            if declined:
                self.tell("finished", declined)
            self.tell("ran", operation["name"])
            values = await self.run(operation["body"], out)
            if operation.get("declines"):
                raise Declined(operation["name"])
            return values

        return await self.keep(operation["name"], work)

    async def catch(self, operation, out):
        try:
            return await self.run(operation["body"], out)
        except Declined as error:
            return [str(error), await self.step(operation["fallback"], out, operation["declined"])]

    async def retry(self, operation, _):
        name = operation["name"]

        def refuse():
            raise Declined(name)

        def succeed():
            self.tell("ran", name)
            return name

        for _ in range(2):
            with suppress(Declined):
                return await self.keep(name, refuse)
        return await self.keep(name, succeed)

    async def parallel(self, operation, out):
        if not operation["in_group"]:
            return await asyncio.gather(*(self.run(branch, out) for branch in operation["branches"]))
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self.run(branch, out)) for branch in operation["branches"]]
        return [task.result() for task in tasks]

    async def race(self, operation, out):
        job, name, is_decided = self.job, operation["name"], asyncio.Event()
        losers = {
            "step": lambda: job.step(name, is_decided.wait),
            "signal": lambda: job.wait_for(name),
            "sleep": lambda: job.sleep(name, 3600),
        }
        loser = asyncio.ensure_future(losers[operation["loser"]]())
        winner = asyncio.create_task(self.run(operation["body"], out))
        try:
            done, _ = await asyncio.wait([loser, winner], return_when=asyncio.FIRST_COMPLETED)
            value = ["the loser has won", loser.result()] if loser in done else winner.result()
            if operation["loser"] == "signal":
                await self.keep(f"{name} release", lambda: job.room.job(job.id).signal(name))
            if operation["awaits_loser"]:
                is_decided.set()
                await loser
            return value
        finally:
            loser.cancel()
            winner.cancel()

    async def sleep(self, operation, _):
        await self.job.sleep(operation["name"], operation["ms"] / 1000)
        return operation["name"]

    async def timeout(self, operation, _):
        try:
            return await self.job.wait_for(operation["name"], timeout=operation["ms"] / 1000)
        except errors.WaitTimedOut:
            return operation["name"]

    async def signal(self, operation, _):
        name = operation["name"]
        self.tell("awaits", name)
        receive = self.poll if operation["polls"] else self.job.wait_for
        return [await receive(f"{name} {index}", signal=name) for index in range(operation["count"])]

    async def poll(self, name, signal, turn=0):
        wait = asyncio.create_task(self.job.wait_for(f"{name} {turn}", signal=signal))
        sleep = asyncio.create_task(self.job.sleep(f"{name} {turn} limit", 4**turn / 1000))
        try:
            done, _ = await asyncio.wait([wait, sleep], return_when=asyncio.FIRST_COMPLETED)
        finally:
            wait.cancel()
            sleep.cancel()
        return wait.result() if wait in done else await self.poll(name, signal, turn + 1)

    async def children(self, operation, out):
        job = self.job
        children = [await job.spawn(one["name"], "programs", job.data | {"job": one}) for one in operation["jobs"]]
        values = await self.run(operation["body"], out)
        results = await job.join(children) if operation["joins"] else [await outcome(child) for child in children]
        return [values, ["failed" if isinstance(result, errors.JobFailed) else result for result in results]]


async def outcome(child):
    try:
        return await child.result()
    except errors.JobFailed as error:
        return error


async def handle(job, tx):
    interpreter, operation = Interpreter(job), job.data["job"]
    interpreter.tell("began", operation["name"])
    tx.state.add(f"{job.data['run']}/{operation['name']}")
    if operation.get("rejects"):
        raise errors.Reject("rejected as planned")
    return await interpreter.run(operation["body"], None)


async def main():
    async with conclave.connect() as client:
        rooms = SETTINGS["rooms"]
        queue = client.queue("programs", rooms=rooms) if "*" in rooms else (await client.room(rooms)).queue("programs")
        name = {"consumer": SETTINGS["name"]} if SETTINGS["name"] else {}
        await queue.work(handle, concurrency=SETTINGS["slots"], lease=SETTINGS["lease_ms"] / 1000, **name)


asyncio.run(main())
