"""Calls the toolkit `native`, which a gRPC client hosts, and hosts the toolkit `kettle` for that client."""

from meshagent.api import FileContent, TextContent
from meshagent.tools import FunctionTool, Toolkit, start_hosted_toolkit

import kit
from kit import equal, scenario
from scenarios.toolkits import tools

kit.SCENARIOS.clear()


@scenario("toolkits", "a tool's events arrive before its result")
async def _(stage):
    host, bob = await stage.join("host"), await stage.join("bob", role="agent")
    events = []
    bob.on("room.tool_call_response_chunk", lambda event: events.append(event["chunk"]))

    class Brew(FunctionTool):
        async def execute(self, context):
            context.emit({"progress": 0.5})
            await stage.until(lambda: events, "the event arrives")
            return context.on_behalf_of.id

    nothing = {"type": "object", "additionalProperties": False, "required": [], "properties": {}}
    await start_hosted_toolkit(room=host, toolkit=Toolkit(name="pot", tools=[Brew(name="brew", input_schema=nothing)]))
    reply = await bob.invoke(toolkit="pot", tool="brew", input={}, on_behalf_of_id="carol")
    equal((events, reply.text), ([{"progress": 0.5}], "carol"), "events and result")


@scenario("toolkits", "the SDK and a gRPC client call each other")
async def _(stage):
    room = await stage.join("alice")

    def call(tool, content=None):
        return room.invoke(toolkit="native", tool=tool, input=content)

    async def words():
        for word in ("tea", "coffee"):
            yield TextContent(text=word)

    (native,) = [toolkit for toolkit in await room.list_toolkits() if toolkit.name == "native"]
    equal(native.get_tool("echo").input_schema, {"type": "object"}, "schema")
    equal((await call("echo", {"a": ["ü", None]})).json, {"a": ["ü", None]}, "JSON")
    file = await call("echo", FileContent(name="a.png", mime_type="image/png", data=b"\xff"))
    equal((file.name, file.mime_type, file.data), ("a.png", "image/png", b"\xff"), "file")
    equal((await call("echo", words())).text, "coffee", "one answer to a stream")
    equal(
        [item.text async for item in await call("repeat", words()) if hasattr(item, "text")],
        ["tea", "coffee"],
        "stream",
    )
    equal(str(await stage.refused(call("fail"), "a failing tool", 4711)), "out of tea", "error")

    await start_hosted_toolkit(room=room, toolkit=tools("kettle"))
    stage.waiting = "the gRPC client has made its calls"
    await call("call_back")


kit.main()
