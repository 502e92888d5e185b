"""Tests how a handler's steps, failures and races are repeated. These tests need no cluster."""

import asyncio
import contextlib
import json

import pydantic
import pytest

import conclave
from conclave import _writes, errors
from conclave._replay import failures, turns
from conclave.testing import BlockingFakeRoom, FakeRoom
from conclave.testing._calls import Calls

HOUR = 3600


class Declined(Exception):
    def __init__(self, *, code):
        super().__init__(f"declined with {code}")
        self.code = code


async def dawdle():
    """Takes longer than a worker lets the event loop drain."""
    for _ in range(5 * turns.DRAIN_ITERATIONS):
        await asyncio.sleep(0)


@pytest.fixture(autouse=True, params=["fast", "slow"])
def calls_of_any_speed(request, monkeypatch):
    async def slowly(*arguments, call=Calls.call):
        await dawdle()
        return await call(*arguments)

    if request.param == "slow":
        monkeypatch.setattr(Calls, "call", slowly)


async def start(handler, *, loses_commit=False, **options):
    room = FakeRoom()
    room.handle("q", handler, **options)
    if loses_commit:
        room.lose_next_commit()
    return room, await room.queue("q").submit(None)


async def finish(handler, **options):
    room, handle = await start(handler, **options)
    await room.advance(HOUR)
    return room, await handle.status()


async def first_of(**awaitables):
    tasks = {asyncio.ensure_future(awaitable): name for name, awaitable in awaitables.items()}
    [winner], losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for loser in losers:
        loser.cancel()
    return tasks[winner]


def fail(error):
    raise error


async def test_retry_takes_the_same_branch_after_a_caught_failure():
    calls = []

    async def pay(job, tx):
        try:
            await job.step("card", lambda: calls.append("card") or fail(Declined(code=51)))
        except Declined as error:
            await job.step("wallet", lambda: calls.append("wallet"))
            # The card's failure is only the context of this one.
            await job.step("mail", lambda: 1 / (job.attempt - 1))
            return [error.code, str(error)]

    _, status = await finish(pay, loses_commit=True)
    assert (status.result, calls) == ([51, "declined with 51"], ["card", "wallet"])


@pytest.mark.parametrize("pauses", [False, True])
async def test_each_try_of_a_retry_loop_runs_once(pauses):
    calls = []

    async def pay(job, tx):
        for number in range(3):
            with contextlib.suppress(Declined):
                return await job.step("card", lambda: calls.append("card") or fail(Declined(code=51)))
            if pauses:
                await job.sleep(f"pause-{number}", 60)
        return await job.step("wallet", lambda: calls.append("wallet") or "paid")

    _, status = await finish(pay, loses_commit=True)
    assert (status.result, calls) == ("paid", ["card"] * 3 + ["wallet"])


async def test_failure_that_ends_the_attempt_is_tried_again_although_it_was_stored():
    calls = []

    async def pay(job, tx):
        try:
            return await job.step("card", lambda: 1 / (job.attempt - 1))
        except ZeroDivisionError as error:
            await job.step("tell", lambda: calls.append("tell"))
            raise RuntimeError("not paid") from error

    room, status = await finish(pay)
    assert (status.result, calls, room.failures) == (1, ["tell"], ["not paid"])


async def test_steps_that_fail_together_cost_one_attempt():
    async def fetch(job):
        await asyncio.sleep(0)
        return 1 / (job.attempt - 1)

    async def fetch_all(job, tx):
        return sum(await asyncio.gather(*(job.step(f"fetch-{n}", lambda: fetch(job)) for n in range(12))))

    _, status = await finish(fetch_all, max_attempts=2)
    assert status.result == 12


async def test_step_beside_a_failure_finishes_and_is_kept():
    refunds = []

    async def agent(job, tx):
        failed = asyncio.Event()

        async def refund():
            await failed.wait()
            for _ in range(5):
                await dawdle()
            refunds.append(job.attempt)

        try:
            failed.set() if job.attempt > 1 else None
            await asyncio.gather(job.step("refund", refund), job.step("tool", lambda: 1 / (job.attempt - 1)))
        finally:
            failed.set()

    _, status = await finish(agent)
    assert (status.state, refunds) == ("complete", [1])


async def test_next_try_of_a_step_repeats_its_inner_steps_except_the_one_that_failed_it():
    calls = []

    async def order(job, tx):
        async def pay():
            with contextlib.suppress(Declined):
                return await job.step("card", lambda: calls.append("card") or fail(Declined(code=51)))
            await job.step("wallet", lambda: calls.append("wallet"))
            return await job.step("mail", lambda: calls.append("mail") or 1 / (calls.count("mail") // 3))

        with contextlib.suppress(ZeroDivisionError):
            return await job.step("pay", pay)
        return await job.step("pay", pay)

    _, status = await finish(order, loses_commit=True)
    assert (status.result, calls) == (1, ["card", "wallet", "mail", "mail", "mail"])


@pytest.mark.parametrize(
    "error",
    [
        KeyError("a"),
        FileNotFoundError(2, "No such file", "a.txt"),
        UnicodeDecodeError("utf-8", b"\xff", 0, 1, "invalid"),
        json.JSONDecodeError("bad", "{", 1),
        ValueError(object(), "é" * 10),
        Declined(code=51),
        conclave.Retry("later", 5, spare=True),
        errors.QueueFull("full", limit="1"),
        ExceptionGroup("both", [KeyError("a"), Declined(code=51)]),
    ],
    ids=lambda error: type(error).__name__,
)
def test_stored_failure_keeps_class_message_and_attributes(error):
    again = failures.rebuild("a", failures.describe(error))
    assert isinstance(again, type(error))
    assert (str(again), vars(again), getattr(again, "errno", 0)) == (
        str(error),
        vars(error),
        getattr(error, "errno", 0),
    )
    assert [type(each) for each in getattr(again, "exceptions", ())] == [*map(type, getattr(error, "exceptions", ()))]


async def test_failure_whose_class_is_lost_stays_stored_and_says_so():
    calls = []

    class Sealed(Exception):
        def __new__(cls, *, code):
            return super().__new__(cls)

        def __init__(self, *, code):
            super().__init__(code)

    def card():
        calls.append("card")
        raise Sealed(code=7)

    async def pay(job, tx):
        try:
            await job.step("card", card)
        except Sealed:
            await job.step("wallet", lambda: calls.append("wallet"))

    _, status = await finish(pay, loses_commit=True, max_attempts=3)
    assert (status.state, calls) == ("failed", ["card", "wallet"])
    assert "'card' has failed before" in status.error and "Sealed" in status.error


async def test_validation_error_is_raised_again_with_its_problems():
    calls, problems = [], []

    async def parse(job, tx):
        try:
            await job.step("ask", lambda: calls.append("ask") or pydantic.TypeAdapter(list[int]).validate_python(["a"]))
        except pydantic.ValidationError as error:
            problems.append([(each["type"], each["loc"], each["msg"]) for each in error.errors()])
            await job.step("ask-again", lambda: calls.append("ask-again"))

    _, status = await finish(parse, loses_commit=True)
    assert (status.state, calls) == ("complete", ["ask", "ask-again"])
    assert problems[0] == problems[1] and problems[0][0][:2] == ("int_parsing", (0,))


@pytest.mark.parametrize("falls_back", [True, False])
async def test_step_that_timed_out_runs_again_only_if_that_ended_the_attempt(falls_back):
    calls = []

    async def pay(job, tx):
        async def card():
            calls.append("card")
            if job.attempt == 1:
                limit.reschedule(0)
                await asyncio.Event().wait()

        try:
            async with asyncio.timeout(0.05 if falls_back and job.attempt > 1 else None) as limit:
                await job.step("card", card)
        except TimeoutError:
            await job.step("other", lambda: calls.append("other"))
            if not falls_back:
                raise

    _, status = await finish(pay, loses_commit=falls_back)
    assert (status.state, calls) == ("complete", ["card", "other"] if falls_back else ["card", "other", "card"])


@pytest.mark.parametrize("fails", [False, True])
async def test_race_of_steps_keeps_its_winner_although_both_have_finished(fails):
    winners = []

    async def race(job, tx):
        won = asyncio.Event()
        slow = asyncio.create_task(job.step("a-slow", won.wait))
        fast = asyncio.create_task(job.step("b-fast", lambda: 1 / (not fails)))
        done, _ = await asyncio.wait([slow, fast], return_when=asyncio.FIRST_COMPLETED)
        winners.append(done == {fast})
        won.set()
        await asyncio.gather(slow, fast, return_exceptions=True)

    await finish(race, loses_commit=True)
    assert winners == [True, True]


@pytest.mark.parametrize("winner", ["signal", "timer"])
async def test_race_of_waits_keeps_its_winner_after_both_have_ended(winner):
    async def race(job, tx):
        async def signal():
            await job.progress("writing")
            await job.progress("asking")
            await job.wait_for("approval")

        first = await first_of(timer=job.sleep("timer", 60), signal=signal())
        await job.sleep("later", HOUR)
        return first

    room, handle = await start(race)
    await room.advance(0 if winner == "signal" else 60)
    await handle.signal("approval")
    await room.advance(2 * HOUR)
    assert await handle.result() == winner


async def test_race_at_the_top_of_a_handler_is_won_by_the_earliest_of_many_waits():
    async def race(job, tx):
        return await first_of(**{name: job.sleep(name, 10 - number) for number, name in enumerate("abcdefgh")})

    room, handle = await start(race)
    await room.settle()
    room.jump(10)
    assert await handle.result() == "h"


async def test_recorded_winner_is_awaited_if_the_replay_reaches_it_late(monkeypatch):
    monkeypatch.setattr(turns, "PATIENCE_SECONDS", HOUR)
    winners = []

    async def race(job, tx):
        won = asyncio.Event()

        async def late():
            await dawdle()
            await job.step("late", lambda: None)

        early = asyncio.create_task(job.step("early", won.wait))
        winners.append(await first_of(early=asyncio.shield(early), late=late()))
        won.set()
        await early

    await finish(race, loses_commit=True)
    assert winners == ["late", "late"]


async def test_signal_wins_against_a_long_step_which_the_replay_does_not_start():
    began, calls = asyncio.Event(), []

    async def think():
        calls.append("think")
        began.set()
        await asyncio.Event().wait()

    async def race(job, tx):
        return await first_of(step=job.step("think", think), signal=job.wait_for("stop"))

    room, handle = await start(race, loses_commit=True)
    await began.wait()
    await handle.signal("stop")
    await room.advance(HOUR)
    assert (await handle.result(), calls) == ("signal", ["think"])


async def test_signal_that_came_during_a_step_is_delivered_before_it(monkeypatch):
    monkeypatch.setattr(turns, "WATCH_AFTER_SECONDS", HOUR)
    winners = []

    async def race(job, tx):
        # The signal's branch needs several iterations of the event loop to end.
        signal = asyncio.create_task(job.wait_for("stop"))
        for _ in range(10):
            signal = asyncio.gather(signal)
        await job.step("first", lambda: None)
        winners.append(await first_of(signal=signal, step=job.step("b", lambda: job.room.job(job.id).signal("stop"))))

    await finish(race, loses_commit=True)
    assert winners == ["signal", "signal"]


async def test_changed_handler_matches_steps_by_name():
    async def old(job, tx):
        await job.step("gone", lambda: "gone")
        await job.step("kept", lambda: "old")
        await job.sleep("pause", 60)

    async def new(job, tx):
        return [await job.step("added", lambda: "new"), await job.step("kept", lambda: "new")]

    room, handle = await start(old)
    await room.settle()
    room.handle("q", new)
    await room.advance(60)
    assert await handle.result() == ["new", "old"]


async def test_step_beside_a_stream_runs_once_and_the_retry_warns(caplog):
    refunds = []

    async def agent(job, tx):
        began, shown = asyncio.Event(), asyncio.Event()

        async def refund():
            began.set()
            await shown.wait()
            await out.append("refunded")
            refunds.append(job.attempt)

        async with job.room.stream("events").writer(job) as out:
            tool = asyncio.create_task(job.step("refund", refund))
            await first_of(began=began.wait(), done=asyncio.shield(tool))
            await out.append("shipped ")
            shown.set()
            await tool

    room, _ = await finish(agent, loses_commit=True)
    assert (refunds, sorted((await room.stream("events").read()).text)) == ([1], sorted("shipped refunded"))
    assert "callbacks of the step 'refund'" in caplog.text


@pytest.mark.parametrize(("fails", "state"), [(False, "COMPLETE"), (True, "FAILED")])
async def test_large_output_of_a_step_survives_a_wake_and_its_loss_in_a_retry_fails_the_stream(fails, state):
    async def answer(job, tx):
        async with job.room.stream("a").writer(job) as out:
            await out.append("a")
            await job.step("large", lambda: out.append("a" * 300_000))
            if fails and job.attempt == 1:
                raise conclave.Retry("again", 0)
            await job.sleep("pause", 60)

    room, status = await finish(answer)
    stream = await room.stream("a").describe()
    assert (status.state, stream.end_offset) == ("complete", 1 if fails else 300_001)
    assert conclave.v1.StreamState.Name(stream.state).endswith(state)


@pytest.mark.parametrize("loses_commit", [False, True])
async def test_writer_that_has_failed_in_a_step_is_restarted_by_the_next_try(loses_commit):
    async def answer(job, tx):
        async def ask(text):
            async with job.room.stream("a").writer(job) as out:
                await out.append(text)
                assert text == "whole"

        with contextlib.suppress(AssertionError):
            await job.step("ask", lambda: ask("half"))
        await job.step("ask", lambda: ask("whole"))
        await job.sleep("pause", 60)

    room, _ = await finish(answer, loses_commit=loses_commit)
    assert (await room.stream("a").read()).text == "whole"
    assert (await room.stream("a").describe()).state == conclave.v1.StreamState.STREAM_STATE_COMPLETE


@pytest.mark.parametrize(("resume", "loses_commit"), [(False, False), (False, True), (True, False)])
async def test_wakes_repeat_no_text(resume, loses_commit):
    async def answer(job, tx):
        async with job.room.stream("a").writer(job, resume=resume) as out:
            for number in range(3):
                await out.append(f"<{number}")
                await job.step(f"step-{number}", lambda: out.append("s"))
                await job.sleep(f"pause-{number}", 60)
                await out.append(">")
        return out.length

    room, status = await finish(answer, loses_commit=loses_commit)
    assert ((await room.stream("a").read()).text, status.result) == ("<0s><1s><2s>", 12)


async def test_wake_of_one_branch_does_not_unmute_the_earlier_text_of_another():
    async def answer(job, tx):
        async def draft():
            async with job.room.stream("a").writer(job) as out:
                for _ in range(200):
                    await out.append("a")

        await asyncio.gather(job.sleep("pause", 60), draft())

    room, _ = await finish(answer)
    assert (await room.stream("a").read()).text == "a" * 200


async def test_second_writer_does_not_restart_a_kept_stream():
    async def answer(job, tx):
        with contextlib.suppress(KeyError):
            async with job.room.stream("a").writer(job):
                raise KeyError
        async with job.room.stream("a").writer(job) as out:
            await job.step("large", lambda: out.append("a" * 300_000))
            await job.sleep("pause", 60)

    room, _ = await finish(answer)
    assert (await room.stream("a").describe()).end_offset == 300_000


async def test_handler_that_no_longer_reaches_its_wait_starts_its_stream_anew():
    async def answer(job, tx):
        async with job.room.stream("a").writer(job) as out:
            await out.append("old" if job.attempt == 1 else "new")
            if job.attempt == 1:
                await job.sleep("pause", 60)

    room, status = await finish(answer, max_attempts=1)
    assert (status.state, (await room.stream("a").read()).text) == ("complete", "new")


@pytest.mark.parametrize("parks_again", [False, True])
async def test_branch_that_appends_late_in_the_replay_leaves_its_text_once(parks_again):
    async def answer(job, tx):
        noted, woken = asyncio.Event(), asyncio.Event()

        async def note():
            await (woken.wait() if job.attempt > 1 else asyncio.sleep(0))
            await out.append("note ")
            noted.set()

        async def pause():
            await job.sleep("pause", 60)
            woken.set()

        async with job.room.stream("a").writer(job) as out:
            await asyncio.gather(pause(), job.step("slow", noted.wait), note())
            if parks_again:
                await job.sleep("again", 60)
            await out.append("the end")

    room, status = await finish(answer, max_attempts=1)
    assert (status.state, (await room.stream("a").read()).text) == ("complete", "note the end")


async def test_handler_that_swallows_its_parking_can_do_nothing_more(caplog):
    calls = []

    async def stubborn(job, tx):
        async with job.room.stream("a").writer(job) as out:
            for late in (lambda: job.sleep("pause", 60), lambda: job.step("pay", lambda: calls.append(job.attempt))):
                with contextlib.suppress(BaseException):
                    await late()
            with contextlib.suppress(BaseException):
                await out.append("paid")
        tx.state.add("commits")

    room, handle = await start(stubborn)
    await room.settle()
    assert ((await handle.status()).state, calls, room.writes) == ("parked", [], [])
    await room.advance(60)
    assert (calls, await room.state.get("commits"), (await room.stream("a").read()).text) == ([2], 1, "paid")
    assert not caplog.records


async def test_handler_that_swallows_the_cancellation_of_its_job_starts_no_step():
    began, calls = asyncio.Event(), []

    async def stubborn(job, tx):
        with contextlib.suppress(asyncio.CancelledError):
            began.set()
            await asyncio.Event().wait()
        await job.step("pay", lambda: calls.append("pay"))

    room, handle = await start(stubborn)
    await began.wait()
    await handle.cancel()
    await room.settle()
    assert (calls, room.failures) == ([], [])


async def test_job_does_not_park_while_a_step_runs():
    calls = []

    async def pay():
        for _ in range(5):
            await dawdle()
        calls.append("pay")

    async def both(job, tx):
        await asyncio.gather(job.sleep("pause", 60), job.step("pay", pay))

    room, _ = await start(both)
    await room.settle()
    assert calls == ["pay"]


async def test_join_returns_each_ending_in_order_and_wakes_once():
    async def child(job, tx):
        await job.sleep("work", job.data)
        return job.data if job.data != 2 else fail(conclave.Reject("no source"))

    async def parent(job, tx):
        children = [await job.spawn(f"child-{number}", "child", number) for number in range(1, 5)]
        found = await job.join(children, int)
        return [job.attempt, job.tries, *(each if isinstance(each, int) else repr(each) for each in found)]

    room, handle = await start(parent)
    room.handle("child", child)
    await room.settle()
    assert [wait.child for wait in (await handle.status()).waits] == ["child-4"]
    await room.job("child-3").cancel()
    await room.advance(4)
    failed, cancelled = (
        "JobFailed('the job child-2 has failed: no source')",
        "JobCancelled('the job child-3 was cancelled')",
    )
    assert await handle.result() == [2, 1, 1, failed, cancelled, 4]


async def test_wait_times_out_and_a_cancelled_one_can_be_awaited_again():
    async def remind(job, tx):
        with pytest.raises(conclave.WaitTimedOut):
            await job.wait_for("quick", 10, signal="approval")
        reminders = 0
        while await first_of(yes=job.wait_for("approval"), no=job.sleep(f"day-{reminders}", 60)) == "no":
            reminders += 1
        return reminders

    room, handle = await start(remind)
    await room.advance(10 + 150)
    await handle.signal("approval")
    assert await handle.result() == 2


def reply(job, number, timeout=None):
    return job.wait_for(f"reply-{number}", timeout, signal="reply")


def give(job, value):
    return job.step(f"give-{value}", lambda: job.room.job(job.id).signal("reply", value))


async def test_signal_after_a_lost_race_reaches_the_next_wait_in_each_round_and_each_replay():
    async def talk(job, tx):
        replies = []
        for number in range(3):
            replies.append(await first_of(wait=reply(job, f"lost-{number}"), none=job.sleep(f"limit-{number}", 60)))
            await give(job, number)
            replies.append(await reply(job, number))
        return replies

    _, status = await finish(talk, loses_commit=True)
    assert status.result == ["none", 0, "none", 1, "none", 2]


@pytest.mark.parametrize("depth", [0, 5])
async def test_signal_between_the_end_of_a_sleep_and_the_wake_reaches_the_next_wait(depth):
    async def nested(job, depth):
        if depth == 0:
            return await reply(job, 0)
        inner = asyncio.create_task(nested(job, depth - 1))
        try:
            await asyncio.wait([inner])
        finally:
            inner.cancel()

    async def talk(job, tx):
        return [await first_of(wait=nested(job, depth), none=job.sleep("limit", 60)), await reply(job, 1)]

    room, handle = await start(talk)
    await room.settle()
    room.jump(60)
    for value in ("late", "later"):
        room._jobs.signal(room._jobs.find(handle.id), signal_request(value))
    await room.settle()
    assert (await handle.status()).result == ["none", "late"]


async def test_signal_reaches_the_next_wait_if_the_replay_cancels_the_loser_before_its_wait():
    runs = []

    async def slow_in_the_replay(job):
        runs.append(job.attempt)
        return await (reply(job, 0) if len(runs) == 1 else asyncio.Future())

    async def talk(job, tx):
        return [await first_of(wait=slow_in_the_replay(job), none=job.sleep("limit", 60)), await reply(job, 1)]

    room, handle = await start(talk)
    await room.settle()
    room.jump(60)
    room._jobs.signal(room._jobs.find(handle.id), signal_request("late"))
    await room.settle()
    assert (await handle.status()).result == ["none", "late"]


def signal_request(value):
    return conclave.v1.SignalJobRequest(signal="reply", value=_writes.job_value(value))


async def several_losers(job, tx):
    """Returns three signals, of which the first two have reached cancelled waits."""
    older = asyncio.create_task(reply(job, "c")) if job.data == "older" else None
    await first_of(a=reply(job, "a"), b=reply(job, "b"), quick=job.step("quick", int))
    for value in (1, 2):
        await give(job, value)
    replies = [await (older or reply(job, "c")), await reply(job, "d")]
    await give(job, 3)
    replies.append(await reply(job, "a"))
    return replies if job.tries > 1 else fail(conclave.Retry("once", 0))


@pytest.mark.parametrize("next_wait", ["older", "newer"])
async def test_signals_of_several_losers_keep_their_order_and_a_withdrawn_wait_begins_anew(next_wait):
    room = FakeRoom()
    room.handle("q", several_losers)
    handle = await room.queue("q").submit(next_wait)
    await room.settle()
    assert (await handle.status()).result == [1, 2, 3]


@pytest.mark.parametrize("answers", [False, True])
async def test_wait_that_is_awaited_again_after_a_reminder_keeps_its_signal_and_its_timeout(answers):
    async def remind(job, tx):
        await first_of(wait=reply(job, 0, 180), none=job.sleep("pause", 60))
        await (give(job, "yes") if answers else job.step("remind", int))
        answer = await reply(job, 0, 180)
        with pytest.raises(conclave.WaitTimedOut):
            await reply(job, 1, 0)
        return answer

    room, handle = await start(remind)
    await room.advance(179)
    assert (await handle.status()).state == ("complete" if answers else "parked")
    await room.advance(1)
    status = await handle.status()
    assert status.result == "yes" if answers else "has not come in time" in status.error


async def test_wait_beside_a_longer_chain_keeps_its_signal():
    async def both(job, tx):
        async def chain():
            await give(job, 1)
            await give(job, 2)
            return await reply(job, 1)

        return await asyncio.gather(reply(job, 0), chain())

    _, status = await finish(both, loses_commit=True)
    assert status.result == [1, 2]


async def test_replay_withdraws_no_wait_whose_signal_the_handler_has_got():
    async def talk(job, tx):
        other = asyncio.create_task(reply(job, "other"))
        await first_of(wait=reply(job, 0), quick=job.step("quick", int))
        if job.tries > 1:
            await job.progress("slow replay")
        first = await reply(job, 0)
        return [first, await other] if job.tries > 1 else fail(conclave.Retry("once", 0))

    room, handle = await start(talk)
    for value in (1, 2):
        await room.settle()
        await handle.signal("reply", value)
    assert await handle.result() == [1, 2]


async def test_cancelled_sleep_does_not_park_the_work_that_follows_its_race():
    async def race(job, tx):
        await first_of(limit=job.sleep("limit", 60), quick=job.step("quick", int))
        await dawdle()
        return job.attempt

    _, status = await finish(race)
    assert status.result == 1


async def test_spared_retries_use_no_attempt_and_do_not_grow_the_backoff():
    async def limited(job, tx):
        if job.attempt <= 20:
            raise conclave.Retry("429", 1, spare=True)
        return 1 / (job.tries - 1)

    room, handle = await start(limited, max_attempts=2)
    await room.advance(22)
    assert (await handle.status()).result == 1


async def test_failed_write_of_a_step_ends_the_attempt_and_does_not_look_like_its_failure():
    async def pay(job, tx):
        with contextlib.suppress(Exception):
            return await job.step("card", lambda: "a" * 300_000)
        return "wallet"

    _, status = await finish(pay)
    assert status.state == "failed" and "'card' cannot be stored" in status.error


async def awaits_a_bad_child(job):
    await (await job.spawn("child", "bad", None)).result()


MISTAKES = {
    "outside all steps": lambda job: job.step("outer", lambda: job.sleep("inner", 1)),
    "replay would skip 'child'": lambda job: job.step("outer", lambda: job.spawn("child", "q", None)),
    "two steps or waits": lambda job: asyncio.gather(job.wait_for("a"), job.sleep("a", 1)),
    "1 to 128 bytes": lambda job: job.sleep("", 1),
    "finite": lambda job: job.sleep("a", float("inf")),
    "has not come in time": lambda job: job.wait_for("a", 1),
    "bad-1 has failed": awaits_a_bad_child,
}


@pytest.mark.parametrize("cause", MISTAKES)
async def test_mistake_that_every_attempt_would_repeat_fails_the_job_at_once(cause):
    room, handle = await start(lambda job, tx: MISTAKES[cause](job))
    room.handle("bad", lambda job, tx: fail(conclave.Reject("bad")))
    await room.advance(HOUR)
    status = await handle.status()
    assert (status.state, room.failures.count(status.error)) == ("failed", 1) and cause in status.error


async def test_name_that_has_changed_its_kind_fails_the_job():
    _, status = await finish(lambda job, tx: job.sleep("a", 1) if job.attempt == 1 else job.step("a", int))
    assert "another kind" in status.error


async def test_fake_room_applies_no_write_of_a_commit_whose_condition_fails():
    room = FakeRoom()
    first = await room.state.put("a", 1, if_revision=0)
    async with room.lock("door") as lock:
        second = await room.state.put("a", 2, if_revision=first, fence=lock)
    with pytest.raises(errors.LockLost):
        await room.state.put("a", 0, fence=lock)
    for spoil in [
        lambda tx: tx.state.put("a", 0, if_revision=first),
        lambda tx: tx.state.delete("b", if_revision=0),
        lambda tx: tx.state.require("a", 0),
        lambda tx: tx.state.require_unchanged("a", first),
        lambda tx: tx.files.delete("absent", if_revision=first),
    ]:
        tx = conclave.Transaction()
        tx.state.put("b", 0)
        spoil(tx)
        with pytest.raises(errors.ConditionFailed):
            await room.commit(tx)
    await room.state.delete("absent")
    async with room.transaction() as tx:
        tx.state.require_unchanged("a", second)
        tx.state.put("b", 1, if_revision=0)
    assert await room.state.update("a", lambda value: value + 1) == 3

    room.handle("q", lambda job, tx: tx.state.require("a", first), max_attempts=1)
    handle = await room.queue("q").submit(None)
    await room.settle()
    assert (await handle.status()).state == "failed"


async def test_fake_room_names_what_it_lacks():
    with pytest.raises(NotImplementedError, match="testing.cluster"):
        await FakeRoom().files.read("a")


def test_blocking_handler_waits_spawns_and_repeats_its_failures():
    calls = []

    def ticket(job, tx):
        with job.room.stream("a").writer(job) as out:
            out.append("a")
            try:
                job.step("card", lambda: calls.append("card") or fail(Declined(code=51)))
            except Declined:
                job.step("wallet", lambda: out.append("b"))
            children = [job.spawn(f"child-{number}", "double", number) for number in (1, 2)]
            with contextlib.suppress(Exception):
                job.sleep("pause", 60)
            out.append(job.wait_for("approval", type=str))
        tx.state.put("found", [*job.join(children), children[0].result(int)])

    room = BlockingFakeRoom()
    room.handle("tickets", ticket)
    room.handle("double", lambda job, tx: 2 * job.data)
    handle = room.queue("tickets").submit(None)
    room.advance(60)
    assert [wait.name for wait in room.waits()] == ["approval"]
    room.lose_next_commit()
    handle.signal("approval", "c")
    room.advance(60)
    assert (room.state.get("found"), room.stream("a").read().text, calls) == ([2, 4, 2], "abc", ["card"])
    assert (handle.steps()[0].state, handle.steps()[0].value["type"]) == ("failed", "Declined")
