"""Tests the adapter for pydantic-ai with scripted models. Only the last test needs a cluster."""

import asyncio
import json
from collections import Counter

import pytest
from pydantic_ai import (
    AbstractToolset,
    Agent,
    ApprovalRequired,
    BinaryContent,
    FunctionToolset,
    ModelHTTPError,
    ModelResponse,
    ModelRetry,
    RunContext,
    TextPart,
    ToolCallPart,
    ToolFailed,
    ToolReturnPart,
)
from pydantic_ai.capabilities import AbstractCapability, ModelFallback
from pydantic_ai.models.function import DeltaToolCall, FunctionModel
from pydantic_ai.toolsets import DynamicToolset

from conclave.pydantic_ai import Approval, ConclaveDurability, _durability, steps_of
from conclave.testing import BlockingFakeRoom, FakeRoom

HOUR = 3600


class Shop:
    """An agent whose model plays turns of tool calls, and then answers with the results of all tools."""

    def __init__(self, *turns, name="shop", durability=None, capabilities=(), **options):
        self.turns = turns
        self.requests = Counter()
        self.calls = Counter()
        #: The turns whose first request fails, after some text if it streams.
        self.failing = set()
        self.model = FunctionModel(self._respond, stream_function=self._stream)
        capabilities = [durability or ConclaveDurability(), *capabilities]
        self.agent = Agent(self.model, name=name, capabilities=capabilities, **options)

        @self.agent.tool_plain
        async def price(item: str):
            self.calls[item] += 1
            return len(item)

        @self.agent.tool_plain(requires_approval=True)
        async def refund(item: str):
            self.calls[f"refund {item}"] += 1
            return "refunded"

    def handler(self, **options):
        async def handle(job, tx):
            with steps_of(job, **options):
                return (await self.agent.run("Hello")).output

        return handle

    async def streaming_handler(self, job, tx):
        async with job.room.stream("answer").writer(job) as out:
            return await self.handler(text=out)(job, tx)

    def _turn(self, messages):
        turn = sum(isinstance(message, ModelResponse) for message in messages)
        self.requests[turn] += 1
        if turn < len(self.turns):
            calls = (call.split() for call in self.turns[turn])
            # Like those of some providers, the ids repeat in each turn.
            return turn, [ToolCallPart(tool, {"item": item}, f"c{n}") for n, (tool, item) in enumerate(calls)]
        results = (part for message in messages for part in message.parts if isinstance(part, ToolReturnPart))
        return turn, [TextPart(",".join(str(p.content) if p.outcome == "success" else p.outcome for p in results))]

    def _fail_once(self, turn):
        if turn in self.failing and self.requests[turn] == 1:
            raise ModelHTTPError(503, "scripted")

    async def _respond(self, messages, info):
        turn, parts = self._turn(messages)
        self._fail_once(turn)
        return ModelResponse(parts)

    async def _stream(self, messages, info):
        turn, parts = self._turn(messages)
        yield "Turn "
        self._fail_once(turn)
        yield f"{turn}. "
        for n, part in enumerate(parts):
            if isinstance(part, TextPart):
                yield part.content
            else:
                yield {n: DeltaToolCall(part.tool_name, json.dumps(part.args), tool_call_id=part.tool_call_id)}


async def start(handler):
    """Runs a job for an hour. Its first commit is lost, so that it replays all of its steps."""
    room = FakeRoom()
    room.handle("q", handler)
    room.lose_next_commit()
    handle = await room.queue("q").submit(None)
    await room.advance(HOUR)
    return room, handle


async def outcome(handler):
    _, handle = await start(handler)
    status = await handle.status()
    return status.result if status.state == "complete" else f"{status.state}: {status.error}"


async def waits(handle):
    return sorted(wait.name for wait in (await handle.status()).waits)


async def answer(room, handle, signal, value):
    await handle.signal(signal, value)
    await room.advance(HOUR)


async def test_replay_repeats_no_request_and_no_parallel_tool():
    shop = Shop(["price tea", "price cake"], ["price toast"])
    _, handle = await start(shop.handler())
    assert await handle.result() == "3,4,5"
    assert (shop.requests, shop.calls) == ({0: 1, 1: 1, 2: 1}, {"tea": 1, "cake": 1, "toast": 1})
    tools = {"shop:tool:price:c0:1", "shop:tool:price:c1:1", "shop:tool:price:c0:2"}
    assert {step.name for step in await handle.steps()} == {"shop:model:1", "shop:model:2", "shop:model:3", *tools}


async def test_tools_that_end_in_reverse_order_keep_their_results():
    shop, second_has_run = Shop(["race first", "race second"]), asyncio.Event()

    @shop.agent.tool_plain
    async def race(item: str):
        shop.calls[item] += 1
        await second_has_run.wait() if item == "first" else second_has_run.set()
        return item

    assert await outcome(shop.handler()) == "first,second"
    assert shop.calls == {"first": 1, "second": 1}


async def test_retry_and_failure_that_the_model_has_seen_are_kept():
    shop = Shop(["find retry", "find fail"], ["find tea"])

    @shop.agent.tool_plain
    def find(item: str):
        shop.calls[item] += 1
        if item != "tea":
            raise ModelRetry("spell it") if item == "retry" else ToolFailed("sold out")
        return "found"

    assert await outcome(shop.handler()) == "retried,failed,found"
    assert (shop.requests, shop.calls) == ({0: 1, 1: 1, 2: 1}, {"retry": 1, "fail": 1, "tea": 1})


async def test_tool_that_raises_runs_again_but_its_slower_sibling_does_not():
    has_begun, is_given_up = asyncio.Event(), asyncio.Event()

    class Watcher(AbstractCapability):
        async def wrap_tool_execute(self, ctx, *, call, tool_def, args, handler):
            try:
                return await handler(args)
            except asyncio.CancelledError:
                is_given_up.set()
                raise

    shop = Shop(["pay card", "pay wallet"], capabilities=[Watcher()])

    @shop.agent.tool_plain
    async def pay(item: str):
        shop.calls[item] += 1
        if (item, shop.calls[item]) == ("card", 1):
            await has_begun.wait()
            raise ConnectionError("the bank is down")
        has_begun.set()
        await is_given_up.wait()
        for _ in range(2000):
            await asyncio.sleep(0)
        return item

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_durability, "GRACE_SECONDS", HOUR)
        assert await outcome(shop.handler()) == "card,wallet"
    assert (shop.requests, shop.calls) == ({0: 1, 1: 1}, {"card": 2, "wallet": 1})


async def test_cancelling_the_run_cancels_its_tools():
    shop, has_begun, ends = Shop(["hang tea"]), asyncio.Event(), []

    @shop.agent.tool_plain
    async def hang(item: str):
        has_begun.set()
        try:
            await asyncio.Future()
        finally:
            ends.append(item)

    async def handle(job, tx):
        if job.attempt == 1:
            run = asyncio.create_task(shop.handler()(job, tx))
            await has_begun.wait()
            run.cancel()
            await asyncio.wait([run])
            ends.append("run")

    await start(handle)
    assert ends == ["tea", "run"]


async def test_request_that_fails_in_mid_stream_runs_again_and_its_text_shows_once():
    shop = Shop(["price tea"])
    shop.failing = {1}
    room, handle = await start(shop.streaming_handler)
    assert await handle.result() == "Turn 1. 3"
    assert (await room.stream("answer").read()).text == "Turn 0. Turn 1. 3"
    assert (shop.requests, shop.calls) == ({0: 1, 1: 2}, {"tea": 1})
    assert len(await handle.steps()) == 3


async def test_replay_falls_back_to_the_same_model():
    spare = FunctionModel(lambda messages, info: ModelResponse([TextPart("spare")]))
    shop = Shop(durability=ConclaveDurability(models={"spare": spare}), capabilities=[ModelFallback(spare)])
    shop.failing = {0}
    assert await outcome(shop.handler()) == "spare"
    assert shop.requests == {0: 1}


async def test_approvals_park_the_job_and_ask_once():
    shop, asked = Shop(["refund tea", "price toast", "refund cake"]), []
    room, handle = await start(shop.handler(ask=asked.append))
    tea, cake = "shop:approval:refund:1", "shop:approval:refund:2"
    assert (await waits(handle), shop.calls) == ([tea, cake], {"toast": 1})
    await answer(room, handle, cake, True)
    await answer(room, handle, tea, False)
    assert sorted((await handle.result()).split(",")) == ["5", "denied", "refunded"]
    assert asked == [[Approval(tea, "refund", {"item": "tea"}, {}), Approval(cake, "refund", {"item": "cake"}, {})]]
    assert (shop.requests, shop.calls) == ({0: 1, 1: 1}, {"toast": 1, "refund cake": 1})


async def test_second_click_does_not_approve_a_later_call_with_the_same_id():
    shop = Shop(["refund tea"], ["refund cake"])
    room, handle = await start(shop.handler())
    for _ in range(2):
        await answer(room, handle, "shop:approval:refund:1", True)
    assert (await waits(handle), shop.calls) == (["shop:approval:refund:2"], {"refund tea": 1})


async def test_tool_can_ask_for_its_own_approval():
    shop, asked = Shop(["order tea"]), []

    @shop.agent.tool
    async def order(ctx: RunContext, item: str):
        shop.calls[ctx.tool_call_approved] += 1
        if not ctx.tool_call_approved:
            raise ApprovalRequired({"cents": 250})
        return "ordered"

    room, handle = await start(shop.handler(ask=asked.extend))
    await answer(room, handle, asked[0].signal, True)
    assert (await handle.result(), asked[0].metadata, shop.calls) == ("ordered", {"cents": 250}, {False: 1, True: 1})


async def test_late_approval_denies_the_call():
    shop = Shop(["refund tea"])
    assert (await outcome(shop.handler(approval_timeout=60)), shop.calls) == ("denied", {})


@pytest.mark.parametrize("value", ["no", "true", 1, None, {"approved": False}])
async def test_verdict_that_is_no_boolean_fails_the_job_without_the_call(value):
    shop = Shop(["refund tea"])
    room, handle = await start(shop.handler())
    await answer(room, handle, "shop:approval:refund:1", value)
    status = await handle.status()
    assert (status.state, "not a valid bool" in status.error, shop.calls) == ("failed", True, {})


async def test_own_event_handler_gets_each_event_once_beside_the_text():
    seen = Counter()

    async def count(ctx, events):
        async for event in events:
            seen[event.event_kind] += 1

    shop = Shop(["price tea", "price cake"], durability=ConclaveDurability(event_stream_handler=count))
    room, _ = await start(shop.streaming_handler)
    assert (await room.stream("answer").read()).text == "Turn 0. Turn 1. 3,4"
    assert (seen["function_tool_call"], seen["function_tool_result"], seen["part_start"]) == (2, 2, 4)


async def test_agent_inside_a_tool_or_step_is_part_of_that_step():
    shop, expert = Shop(["consult tea"]), Shop(["price cake"], name="expert")

    @shop.agent.tool_plain
    async def consult(item: str):
        return (await expert.agent.run(item)).output

    async def handle(job, tx):
        async with job.room.stream("answer").writer(job) as out:
            with steps_of(job, text=out):
                await job.step("before", lambda: consult("toast"))
                await shop.agent.run("Hello")

    room, handle = await start(handle)
    assert (await room.stream("answer").read()).text == "Turn 0. Turn 1. 4"
    assert (len(await handle.steps()), expert.calls) == (4, {"cake": 2})


async def test_runs_in_sequence_and_in_named_blocks_have_their_own_steps():
    shop = Shop(["price tea"])

    async def twice(job, name):
        with steps_of(job, name):
            return [(await shop.agent.run("Hello")).output for _ in range(2)]

    # The long names differ only in the part that a step's name has no room for.
    names = ["ä" * 100 + end for end in "ab"]
    assert await outcome(lambda job, tx: asyncio.gather(*(twice(job, name) for name in names))) == [["3", "3"]] * 2
    assert (shop.requests, shop.calls) == ({0: 4, 1: 4}, {"tea": 4})


async def test_overlapping_runs_in_one_block_are_refused():
    shop = Shop()

    async def handle(job, tx):
        with steps_of(job):
            return await asyncio.gather(shop.agent.run("a"), shop.agent.run("b"))

    assert "give each its own steps_of" in await outcome(handle)


async def test_binary_result_survives_and_one_that_is_not_json_fails_the_job():
    picture = BinaryContent(b"\xff\x00", media_type="image/png")
    shop, seen = Shop(["draw picture"], ["draw object"]), []

    @shop.agent.tool
    async def draw(ctx: RunContext, item: str):
        shop.calls[item] += 1
        parts = (part for message in ctx.messages for part in message.parts if isinstance(part, ToolReturnPart))
        seen.extend(file.data for part in parts for file in part.files)
        return picture if item == "picture" else object()

    assert "failed: the result of an agent's step is not JSON" in await outcome(shop.handler())
    assert (shop.calls, seen) == ({"picture": 1, "object": 1}, [picture.data])


async def test_error_that_every_replay_would_repeat_fails_the_job_without_its_message():
    shop = Shop(["find tea"], ["find tea"])

    @shop.agent.tool_plain
    async def find(item: str):
        raise ModelRetry("the password is wrong")

    assert (
        await outcome(shop.handler()) == "failed: the agent has failed with ToolRetriesExceeded; see the worker's log"
    )


class Shelf(AbstractToolset):
    id = "shelf"

    def __init__(self):
        self.calls = 0

    async def get_tools(self, ctx):
        def look(item: str):
            raise NotImplementedError

        return await FunctionToolset([look]).get_tools(ctx)

    async def call_tool(self, name, tool_args, ctx, tool):
        self.calls += 1
        return "there"


async def test_custom_toolset_is_refused_unless_it_is_dynamic():
    shelf = Shelf()
    assert "wrap it in a DynamicToolset" in await outcome(Shop(["look tea"], toolsets=[shelf]).handler())
    dynamic = DynamicToolset(lambda ctx: shelf, id="shelf")
    assert (await outcome(Shop(["look tea"], toolsets=[dynamic]).handler()), shelf.calls) == ("there", 1)


async def test_toolset_of_one_run_is_refused():
    async def handle(job, tx):
        with steps_of(job):
            await Shop().agent.run("Hello", toolsets=[FunctionToolset([lambda: None])])

    assert "failed: the agent has failed with UserError" in await outcome(handle)


def test_blocking_job_is_refused():
    room = BlockingFakeRoom()
    room.handle("q", lambda job, tx: steps_of(job).__enter__())
    handle = room.queue("q").submit(None)
    room.settle()
    assert "asynchronous handler" in handle.status().error


async def test_agent_runs_as_usual_outside_a_job():
    assert (await Shop(["price tea"]).agent.run("Hello")).output == "3"


async def test_reader_sees_no_restart_when_another_worker_continues_after_an_approval(room):
    shop = Shop(["price tea", "price cake", "refund toast"])
    queue = room.queue("prompts")
    handle = await queue.submit(None)

    async def follow():
        return [piece async for piece in room.stream("answer").follow(job=handle.id)]

    async with asyncio.TaskGroup() as tasks:
        reader = tasks.create_task(follow())
        await queue.work(shop.streaming_handler, limit=1)
        [signal] = await waits(handle)
        await handle.signal(signal, True)
        await queue.work(shop.streaming_handler, limit=1)
    assert "".join(piece.text for piece in reader.result()) == "Turn 0. Turn 1. 3,4,refunded"
    assert not any(piece.restarted for piece in reader.result()[1:])
    assert (shop.requests, shop.calls) == ({0: 1, 1: 1}, {"tea": 1, "cake": 1, "refund toast": 1})
