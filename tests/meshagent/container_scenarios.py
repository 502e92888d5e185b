"""Checks the grants of the toolkit `containers` and of tunnels, and a terminal, which the kit leaves out."""

import aiohttp

from kit import bearer, check, equal, scenario, within
from scenarios.containers import lasting, printed


async def refused(words, call):
    from meshagent.api import RoomException

    try:
        await call
    except RoomException as error:
        within(words, str(error), "the refusal")
    else:
        check(False, f"no refusal with {words}")


async def output_of(session):
    text = b"".join([chunk async for chunk in session.stdout()])
    await session.result
    return text


@scenario("container", "a container's token joins the room, and grants limit other participants", needs=["image"])
async def _(stage):
    from meshagent.api import ApiScope, ParticipantToken

    alice = await stage.join()
    made = await alice.containers.run(image=stage.options.image, command=lasting("echo got=$MESHAGENT_TOKEN"))
    inside = await stage.join((await printed(stage, made, r"got=(.*)\n"))[1])
    equal(inside.local_participant.get_attribute("name"), "alice", "the token's name")
    terminal = await alice.containers.exec(container_id=made, command=["sh", "-c", "read a; tty"], tty=True)
    await terminal.write(b"\n")
    within(b"/dev/pts/", await output_of(terminal), "the terminal")

    grant = {"containers": {"run": ["allowed*"], "pull": []}, "tunnels": {"ports": ["81"]}}
    limited = ParticipantToken(name="bob")
    limited.add_room_grant(stage.room)
    limited.add_api_grant(ApiScope.model_validate(grant))
    token = limited.to_jwt(api_key=stage.options.api_key)
    bob = (await stage.join(token)).containers
    await refused("containers.run", bob.run(image=stage.options.image))
    await refused("containers.pull", bob.pull_image(tag="localhost/other:1"))
    await refused("files", bob.run(image="allowed", mount_path="/data"))
    await refused("private", (await bob.exec(container_id=made, command=["env"])).result)
    await refused("quote", alice.containers.run(image=stage.options.image, command="echo 'a"))
    for port, status in ((80, 403), (81, 409), ("x", 400)):
        try:
            await stage.web.ws_connect(f"{stage.options.http}/tunnel/{made}/{port}/", headers=bearer(token))
            check(False, f"a tunnel to port {port} opened")
        except aiohttp.WSServerHandshakeError as error:
            equal(error.status, status, f"the status for port {port}")
    await alice.containers.delete(container_id=made)
