"""Checks what deployed agents count on: large items, the toolkit `storage`, events, logs and the project's storage."""

import asyncio
import json

from container_scenarios import output_of, refused

from kit import bearer, check, equal, scenario, within
from scenarios.containers import lasting
from scenarios.services import service


@scenario("room", "items, messages and log entries of megabytes arrive, and no sender forges a reference")
async def _(stage):
    alice, bob, large = await stage.join(), await stage.join(stage.token("bob")), {"text": "ü" * 1_000_000}
    await alice.queues.send(name="jobs", message=large)
    check(await bob.queues.receive(name="jobs") == large, "the item has changed")

    async def is_empty():
        return not await alice.storage.list(path="")

    # The file is deleted only after the answer has been written.
    await stage.until(is_empty, "no file is left")

    await alice.queues.send(name="jobs", message=large)
    queues = f"{stage.options.http.removesuffix('/meshagent')}/v1/rooms/{stage.room}/queues"
    how = {"headers": bearer(stage.token("bob")), "raise_for_status": True}
    [seen] = (await (await stage.web.post(f"{queues}/jobs:receive", json={}, **how)).json())["deliveries"]
    copy = {field: seen[field] for field in ("body", "contentType")}
    await stage.web.post(f"{queues}/own/items", json={"items": [copy]}, **how)
    check("text" not in await bob.queues.receive(name="own"), "another's reference was followed")

    messages = asyncio.Queue()
    bob.messaging.on("message", lambda message: messages.put_nowait(message))
    for participant in (alice, bob):
        await participant.messaging.enable()
    await alice.messaging.broadcast_message(type="photo", message={}, attachment=b"\xff" * 5_000_000)
    check((await messages.get()).attachment == b"\xff" * 5_000_000, "the attachment has changed")
    watch = stage.start("room developer watch @ --format json")

    async def is_printed():
        await alice.developer.log(type="note", data={"text": "word " * 60_000 + "last"})
        return "last" in watch.out

    await stage.until(is_printed, "the entry is printed")


@scenario("room", "the toolkit storage serves a model")
async def _(stage):
    agents = (await stage.join()).agents
    within("storage", [toolkit.name for toolkit in await agents.list_toolkits()], "the toolkits")

    def use(tool, **more):
        return agents.invoke_tool(toolkit="storage", tool=tool, input={"path": "a.txt", **more})

    await use("write_file", text="one\ntwö\n", overwrite=False)
    await refused("exists", use("write_file", text="", overwrite=False))
    equal((await use("read_file", offset=4)).text, "twö\n", "the rest")
    equal((await use("grep_file", pattern="^t")).text, "2: twö", "the match")


@scenario("service", "an agent gets its events and the project's files, and watchers its output", needs=["image"])
async def _(stage):
    alice, watch = await stage.join(), stage.start("room developer watch @")
    upload = f"{stage.options.http}/projects/{stage.options.project}/storage/upload?path=team/word"
    for credential, status in ((stage.token(), 403), (stage.options.api_key, 200)):
        equal((await stage.web.post(upload, data="shared\n", headers=bearer(credential))).status, status, "the upload")
    container = {"image": stage.options.image, "command": lasting("while sleep .3; do cat /all/word; done")}
    container["storage"] = {"project": [{"path": "/all", "subpath": "team"}]}
    events = {f"meshagent.events.{kind}": "news" for kind in ("service.created", "room.user.grant.create")}
    await service(stage, container=container, agents=[{"name": "clerk", "annotations": events}])
    equal((await stage.taken(alice, "news"))["event"], "meshagent.events.service.created", "the first event")
    room = json.loads((await stage.rest("GET", f"rooms/{stage.room}"))[1])["id"]
    await stage.rest("POST", "room-grants", {"room_id": room, "user_id": "zoe", "permissions": {}})
    equal((await stage.taken(alice, "news"))["data"]["user_id"], "zoe", "the second event")
    await stage.until(lambda: "shared" in watch.out, "the service's output is printed")


@scenario("container", "kill ends a command with its children, and leaves no zombie", needs=["image"])
async def _(stage):
    containers = (await stage.join()).containers
    made = await containers.run(image=stage.options.image, command="tail -f /dev/null")
    script = "(setsid sleep 300 &); echo begun; sleep 300; echo >/tmp/later"
    session = await containers.exec(container_id=made, command=["sh", "-c", script], tty=False)
    await anext(aiter(session.stdout()))
    await session.kill()
    await session.result

    async def are_gone():
        return b"sleep" not in await output_of(await containers.exec(container_id=made, command=["ps"], tty=False))

    await stage.until(are_gone, "the processes are gone")
    listing = await containers.exec(container_id=made, command=["ls", "/tmp"], tty=False)
    equal(await output_of(listing), b"", "the work after the kill")
    await containers.delete(container_id=made)
