"""A support desk in one handler. Run this file as a worker, as often as you need."""

import asyncio
from dataclasses import dataclass

import services

import conclave

DAY = 86_400
#: A larger refund needs a person's approval.
MAX_UNAPPROVED_CENTS = 5_000


@dataclass
class Ticket:
    text: str
    cents: int
    cool_off: float = DAY


@dataclass
class Research:
    question: str


async def desk(job: conclave.Job[Ticket | Research], tx: conclave.Transaction) -> str:
    if isinstance(task := job.data, Research):
        try:
            return await services.look_up(task.question)
        except services.RateLimited as error:
            raise conclave.Retry("the model is busy", error.seconds, spare=True) from error

    # After each wait, this function runs again from its top. So all that costs money or can vary is a step.
    async with job.room.stream(f"answers/{job.id}").writer(job) as out:

        async def say(prompt: str) -> None:
            async for word in services.write(prompt):
                await out.append(word)

        async def ask_supervisor() -> None:
            await services.mail(task.text, await job.room.job(job.id).signal_url("approval", True, ttl=3 * DAY))

        questions = await job.step("plan", lambda: services.plan(task.text), list[str])
        children = [await job.spawn(f"research-{n}", "desk", Research(each)) for n, each in enumerate(questions)]
        facts = [fact for fact in await job.join(children, str) if isinstance(fact, str)]
        await job.step("answer", lambda: say(" ".join(facts)))

        is_approved = task.cents <= MAX_UNAPPROVED_CENTS
        if not is_approved:
            await job.step("ask", ask_supervisor)
            try:
                is_approved = await job.wait_for("approval", timeout=3 * DAY, type=bool)
            except conclave.WaitTimedOut:
                await out.append("No supervisor has answered. ")

        if is_approved:
            # A crash in the middle of the step repeats it, so the bank gets a key.
            refund = job.step("refund", lambda: services.refund(task.cents, key=job.key))
            await asyncio.gather(refund, job.step("confirm", lambda: say("Your refund is on its way.")))
            tx.state.add("refunded-cents", task.cents)
        else:
            await out.append("We cannot refund this order. ")

        await job.sleep("cool-off", task.cool_off)
        await out.append("This ticket is closed.")
    return "refunded" if is_approved else "declined"


async def serve(client: conclave.Client) -> None:
    """Works on the tickets of all tenants, whose rooms have ids such as `Acme/ticket-7`."""
    pool: conclave.Pool[Ticket | Research] = client.queue("desk", Ticket | Research, rooms="*")  # type: ignore[arg-type]
    await pool.configure(max_attempts=5, per_group=2)
    await pool.work(desk, concurrency=8)


async def main() -> None:
    async with conclave.connect() as client:
        await serve(client)


if __name__ == "__main__":
    asyncio.run(main())
