"""Runs the acceptance kit's scenarios with Python SDK 0.31, whose classes differ in a few places."""

import asyncio

import meshagent.api
import meshagent.tools
from meshagent.api import RoomClient, WebSocketClientProtocol, messaging, room_server_client
from meshagent.api.helpers import websocket_room_url

import kit
import run

# Starts of the titles of scenarios that need participant streams, protocol factories, moves or mounts.
NEEDS_NEWER_SDK = ("a stream is", "a rejected stream", "a token ", "rooms are made", "others hear of", "services")


async def join(stage, who="alice", *, messaging=False):
    protocol = WebSocketClientProtocol(url=websocket_room_url(room_name=stage.options.room), token=stage.token(who))
    room = await stage.exits.enter_async_context(RoomClient(protocol=protocol))
    set_attribute = room.local_participant.set_attribute
    room.local_participant.set_attribute = lambda name, value: asyncio.ensure_future(set_attribute(name, value))
    if messaging:
        await room.messaging.enable()
    return room


async def start_hosted_toolkit(*, room, toolkit):
    await toolkit.start(room=room)
    return toolkit


@kit.scenario("storage", "a move arrives as a deletion and an upload")
async def _(stage):
    room, old, new, seen = await stage.join(), stage.name("old"), stage.name("new"), []
    for event in ("updated", "deleted"):
        room.storage.on(f"file.{event}", lambda path, event=event, **_: seen.append((event, path)))
    await room.storage.upload(path=old, data=b"x")
    await room.invoke(toolkit="storage", tool="move", input={"source_path": old, "destination_path": new})
    await stage.until(lambda: ("updated", new) in seen, "the last event arrives")
    kit.equal(seen[-3:], [("updated", old), ("deleted", old), ("updated", new)], "the events")


kit.Stage.join = join
kit.SCENARIOS[:] = [scenario for scenario in kit.SCENARIOS if not scenario[1].startswith(NEEDS_NEWER_SDK)]
# This SDK has the toolkit `database` in place of these two.
kit.SCENARIOS[:] = [scenario for scenario in kit.SCENARIOS if scenario[0] not in ("datasets", "sqlite")]
meshagent.api.BinaryContent = messaging.BinaryContent
meshagent.api.TextContent = messaging.TextContent
meshagent.api.ToolContentSpec = room_server_client.ToolContentSpec
meshagent.tools.Toolkit = meshagent.tools.RemoteToolkit
meshagent.tools.start_hosted_toolkit = start_hosted_toolkit
run.main()
