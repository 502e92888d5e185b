"""Tools that participants host, and what else runs in a room."""

import asyncio

from kit import check, equal, scenario


def tools(name, public=True):
    """A toolkit of four tools, as its author would write it."""
    from meshagent.api import BinaryContent, TextContent, ToolContentSpec
    from meshagent.tools import ContentTool, FunctionTool, Toolkit

    class Add(FunctionTool):
        async def execute(self, context, a: int, b: int):
            return {"sum": a + b, "caller": context.caller.id}

    class Break(FunctionTool):
        async def execute(self, context):
            raise ValueError("the kettle is empty")

    class Count(ContentTool):
        async def execute(self, context, input):
            async def count():
                for i in range(input.json["to"]):
                    yield BinaryContent(data=b"%d" % i, headers={"i": i})

            return count()

    class Upper(ContentTool):
        async def execute(self, context, input):
            async def upper():
                async for item in input:
                    yield TextContent(text=item.text.upper())

            return upper()

    number = {
        "type": "object",
        "additionalProperties": False,
        "required": ["a", "b"],
        "properties": {"a": {"type": "integer"}, "b": {"type": "integer"}},
    }
    nothing = {"type": "object", "additionalProperties": False, "required": [], "properties": {}}
    return Toolkit(
        name=name,
        title="Kettle",
        description="adds and counts",
        public=public,
        tools=[
            Add(name="add", title="Add", description="adds two numbers", input_schema=number),
            Break(name="break", input_schema=nothing),
            Count(
                name="count",
                input_spec=ToolContentSpec(types=["json"]),
                output_spec=ToolContentSpec(types=["binary"], stream=True),
            ),
            Upper(
                name="upper",
                input_spec=ToolContentSpec(types=["text"], stream=True),
                output_spec=ToolContentSpec(types=["text"], stream=True),
            ),
        ],
    )


async def hosted(stage, who="host", public=True):
    """A participant that hosts the tools, and their name."""
    from meshagent.tools import start_hosted_toolkit

    host, name = await stage.join(who), stage.name("kettle")
    return host, name, await start_hosted_toolkit(room=host, toolkit=tools(name, public))


@scenario("toolkits", "one participant's tool answers another")
async def _(stage):
    host, name, kit = await hosted(stage)
    bob = await stage.join("bob")
    (found,) = [t for t in await bob.list_toolkits() if t.name == name]
    equal(
        (found.title, found.description, found.participant_id),
        ("Kettle", "adds and counts", host.local_participant.id),
        "description",
    )
    equal(found.get_tool("add").input_schema["required"], ["a", "b"], "the tool's schema")
    reply = await bob.invoke(toolkit=name, tool="add", input={"a": 2, "b": 40})
    equal(reply.json, {"sum": 42, "caller": bob.local_participant.id}, "reply")
    await kit.stop()
    await stage.refused(bob.invoke(toolkit=name, tool="add", input={"a": 1, "b": 1}), "a toolkit that is gone")


@scenario("toolkits", "a tool's error reaches its caller")
async def _(stage):
    _, name, _ = await hosted(stage)
    bob = await stage.join("bob")
    e = await stage.refused(bob.invoke(toolkit=name, tool="break", input={}), "a failing tool")
    check("the kettle is empty" in str(e), f"the reason is told: {e}")


@scenario("toolkits", "results stream, and so does input")
async def _(stage):
    from meshagent.api import TextContent

    _, name, _ = await hosted(stage)
    bob = await stage.join("bob")
    stage.waiting = "a streamed result ends"
    got = [c async for c in await bob.invoke(toolkit=name, tool="count", input={"to": 200}) if hasattr(c, "headers")]
    equal([(c.headers["i"], c.data) for c in got], [(i, b"%d" % i) for i in range(200)], "streamed result")

    async def words():
        for word in ("tea", "or", "coffee"):
            yield TextContent(text=word)
            await asyncio.sleep(0.01)

    stage.waiting = "a streamed exchange ends"
    got = [c.text async for c in await bob.invoke(toolkit=name, tool="upper", input=words()) if hasattr(c, "text")]
    equal(got, ["TEA", "OR", "COFFEE"], "streamed exchange")


@scenario("toolkits", "a private toolkit answers those who name its host")
async def _(stage):
    host, name, _ = await hosted(stage, public=False)
    bob = await stage.join("bob")
    check(name not in [t.name for t in await bob.list_toolkits()], "a private toolkit is not listed for all")
    me = host.local_participant.id
    check(name in [t.name for t in await bob.list_toolkits(participant_id=me)], "it is listed for its host")
    reply = await bob.invoke(toolkit=name, tool="add", input={"a": 1, "b": 2}, participant_id=me)
    equal(reply.json["sum"], 3, "reply")


@scenario("services", "services, containers and mounts can be listed")
async def _(stage):
    room = await stage.join()
    check(isinstance((await room.services.list()).services, list), "services")
    check(isinstance(await room.containers.list(), list), "containers")
    check(isinstance(await room.mounts.list(), list), "mounts")


@scenario("developer", "logs reach those who watch")
async def _(stage):
    alice, bob = await stage.join("alice"), await stage.join("bob")
    got = []

    async def watch():
        async for event in alice.developer.logs():
            got.append((event.type, event.data))

    watching = asyncio.create_task(watch())
    kind = stage.name("brew")

    async def log():
        while not [g for g in got if g[0] == kind]:
            await bob.developer.log(type=kind, data={"minutes": 4})
            await asyncio.sleep(0.05)

    stage.waiting = "a log event arrives"
    await log()
    equal(next(g for g in got if g[0] == kind)[1], {"minutes": 4}, "data")
    watching.cancel()
