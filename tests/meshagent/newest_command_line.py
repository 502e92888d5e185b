"""Runs scenarios for the newest command line, with the runner and the options of the kit `meshagent-cli`."""

import json
import re
import sys

from login_turns import CALLBACK_PORT, main

import commands
from kit import bearer, check, equal, listens, scenario, within


def load():
    """Imports the commands that the scenarios use, so that each fork need not."""
    from meshagent.cli import auth, cli, room_connect, storage  # noqa: F401

    return lambda words: sys.exit(cli.app(words, prog_name="meshagent"))


async def join(stage, *options, env=None):
    """Joins with the variables that `room connect` gives a program. Returns the participant's name."""
    from meshagent.api import RoomClient, WebSocketClientProtocol

    printed = (await stage.cli("room connect @", *options, "--", "env", env=env)).out
    given = dict(re.findall(r"^MESHAGENT_(\w+)=(.*)", printed, re.MULTILINE))
    equal((given["API_URL"], given["ROOM"]), (stage.options.http, stage.room), "the program's variables")
    protocol = WebSocketClientProtocol(url=f"{given['ROOM_URL']}/rooms/{stage.room}", token=given["TOKEN"])
    async with RoomClient(protocol_factory=protocol.create_factory()) as room:
        await room.queues.send(name="jobs", message={"n": 1})
        equal(await room.queues.receive(name="jobs"), {"n": 1}, "the item")
        return room.local_participant.get_attribute("name")


@scenario("connect", "a program joins as the key, or under a name of its own")
async def _(stage):
    within("key-", await join(stage), "the name")
    equal(await join(stage, "--identity", "bob"), "bob", "the name")


@scenario("auth", "a login serves in place of a key")
async def _(stage):
    env = {"MESHAGENT_API_KEY": None}
    login = stage.start("auth login --api-url", stage.options.http, env=env)
    url = (await stage.until(lambda: re.search(r"(http\S+)…", login.out), "the address is printed"))[1]
    await stage.until(lambda: listens(CALLBACK_PORT), "the command waits for the browser")
    async with stage.web.get(url, headers=bearer(stage.options.api_key), allow_redirects=False) as reply:
        callback = reply.headers["Location"].replace("localhost", "127.0.0.1", 1)
    async with stage.web.get(callback) as reply:
        reply.raise_for_status()
    check((await login.wait()).status == 0, f"the login failed: {login.last_words}")
    within("key-", (await stage.cli("auth whoami", env=env)).out, "the user")
    equal(await join(stage, "--identity", "bob", env=env), "bob", "the name")
    within("does NOT exist", (await stage.cli("room storage exists @ room://a", env=env)).out, "a missing file")


@scenario("storage", "a folder is copied in and out of a room that is renamed, listed and removed")
async def _(stage):
    text = "".join(f"line {number}\n" for number in range(60_000))
    stage.file("site/deep/grüße 1.txt", text)
    await stage.cli("room storage cp @ -r site room://docs")
    room = json.loads((await stage.rest("GET", f"rooms/{stage.room}"))[1])
    stage.room = stage.name("Renamed")
    equal((await stage.rest("PUT", f"rooms/{room['id']}", {"name": stage.room}))[0], 200, "the renaming")
    await stage.cli("room storage cp @ -r room://docs room://copy")
    within("grüße 1.txt", (await stage.cli("room storage ls @ -r room://copy")).out, "the listing")
    await stage.cli("room storage cp @ -r room://copy back")
    check((stage.folder / "back/deep/grüße 1.txt").read_text() == text, "the copy differs")
    await stage.cli("room storage rm @ -r room://docs")
    within("does NOT exist", (await stage.cli("room storage exists @ room://docs")).out, "the removed folder")


@scenario("service", "an account has keys, and secrets for the services that run as it", needs=["image"])
async def _(stage):
    name = stage.name("clerk")
    account = (await stage.cli("service-account create -o json", name)).value
    made = await stage.cli("service-account api-key create ci --service-account", name)
    env = {"MESHAGENT_API_KEY": re.search(r"ma-\S+", made.out)[0]}
    await stage.cli("secret create word --value hidden --subject", name, env=env)
    check("word" not in (await stage.cli("secret list")).out, "the user has the account's secret")
    container = {"image": stage.options.image, "command": "sh -c 'echo $A >/data/seen; sleep 300'", "template": "agent"}
    container |= {"run_as": {"email": account["email"]}, "environment": [{"name": "A", "secret": {"id": "word"}}]}
    spec = {"version": "v1", "kind": "Service", "metadata": {"name": "clerk"}, "container": container}
    await stage.cli("service create @ -f", stage.file("service.yaml", spec))
    await join(stage)
    url = f"{stage.options.http.removesuffix('/meshagent')}/v1/rooms/{stage.room}/files/seen"

    async def has_seen():
        return await (await stage.web.get(url, headers=bearer(stage.options.api_key))).text() == "hidden\n"

    async def is_refused():
        return (await stage.web.get(url, headers=bearer(env["MESHAGENT_API_KEY"]))).status == 401

    await stage.until(has_seen, "the service has written its secret")
    await stage.rest("PUT", f"rooms/{stage.room}/services/clerk", spec | {"enabled": False})
    within("'enabled': False", (await stage.cli("service get clerk @")).out, "the paused service")
    await stage.cli("service-account delete", name)
    await stage.until(is_refused, "the account's key has ended")


if __name__ == "__main__":
    commands.load = load
    main()
