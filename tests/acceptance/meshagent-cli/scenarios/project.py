"""Projects, keys, tokens, signing in, rooms and sessions."""

import json
import re

from kit import bearer, check, equal, listens, scenario, within


def holding(stage, token):
    """The environment of a program that has a participant token and no key."""
    return {"MESHAGENT_TOKEN": token, "MESHAGENT_ROOM": stage.room, "MESHAGENT_API_KEY": None}


@scenario("project", "the key's project is listed and can be activated")
async def _(stage):
    await stage.cli("project activate", stage.options.project)
    active = [p["id"] for p in (await stage.cli("project list")).rows if p["name"].startswith("*")]
    equal(active, [stage.options.project], "the active project")


@scenario("project", "a new project has none of the first one's rooms")
async def _(stage):
    project = (await stage.cli("project create", stage.name("other"))).word
    within({"id": project, "name": stage.name("other")}, (await stage.cli("project list")).rows, "projects")
    equal((await stage.cli("rooms list --project-id", project)).value, [], "its rooms")


@scenario("keys", "a new key opens rooms until it is deleted")
async def _(stage):
    key = re.search(r"^ma-\S+", (await stage.cli("api-key create", stage.name("key"))).out, re.MULTILINE)[0]
    listed = await stage.cli("api-key list -o json")
    [entry] = [k for k in listed.value["api-keys"] if k["name"] == stage.name("key")]
    stage.remove_later(f"api-keys/{entry['id']}")
    check(key.split("-", 3)[3] not in listed.out, "the list shows the key's secret")
    by_key, by_token = {"MESHAGENT_API_KEY": key}, holding(stage, stage.token(key=key))
    await stage.cli("room queue send @ --queue q --json", {"n": 1}, env=by_key)
    equal((await stage.cli("room queue size @ --queue q", env=by_token)).word, "1", "size")
    await stage.cli("api-key delete", entry["id"])
    await stage.refused("Status=40", "rooms list", env=by_key)
    await stage.refused("403, message", "room queue size @ --queue q", env=by_token)


@scenario("keys", "a generated token allows what its file grants, and no more")
async def _(stage):
    spec = {"version": "v1", "kind": "ParticipantToken", "identity": "carol", "room": stage.room}
    stage.file("token.yaml", spec | {"api": {"queues": {"send": ["open"], "receive": []}}})
    env = holding(stage, (await stage.cli("token generate -i token.yaml")).word)
    for queue in ("shut", "open"):
        await stage.attempt(f"room queue send @ --queue {queue} --json", {"n": 1}, env=env)
    alice = await stage.join()
    equal({q.name: q.size for q in await alice.queues.list() if q.size}, {"open": 1}, "what arrived")
    await stage.refused("Status=40", "api-key list", env=env)


@scenario("auth", "a login serves in place of a key, is refreshed, and ends")
async def _(stage):
    env = {"MESHAGENT_API_KEY": None}
    login = stage.start("auth login", env=env)
    url = (await stage.until(lambda: re.search(r"(http\S+)…", login.out), "the address is printed"))[1]
    await stage.until(lambda: listens(8765), "the command waits for the browser")
    async with stage.web.get(url, headers=bearer(stage.options.api_key), allow_redirects=False) as reply:
        back = reply.headers.get("Location", "")
        check(back.startswith("http://localhost:8765/callback?"), f"no redirect to the command: {reply.status} {back}")
    async with stage.web.get(back.replace("localhost", "127.0.0.1", 1)) as reply:
        equal(reply.status, 200, "the command's answer to the redirect")
    check((await login.wait()).status == 0, f"the login failed: {login.last_words}")
    await stage.cli("rooms get --name", stage.room, env=env)
    kept = ".meshagent/session.json"
    stage.file(kept, json.loads((stage.folder / kept).read_text()) | {"expires_at": 1})
    await stage.cli("rooms get --name", stage.room, env=env)
    await stage.cli("auth logout", env=env)
    await stage.refused("Status=40", "rooms get --name", stage.room, env=env)


@scenario("rooms", "a room is made once, with its metadata, and is listed")
async def _(stage):
    name = stage.name("made")
    made = (await stage.cli(f"rooms create --name {name} --metadata", {"n": 1}, "--annotations", {"a": "b"})).value
    stage.remove_later(f"rooms/{made['id']}")
    equal(made, {"id": made["id"], "name": name, "metadata": {"n": 1}, "annotations": {"a": "b"}}, "the room")
    await stage.refused("Status=409", "rooms create --name", name)
    equal((await stage.cli("rooms create --if-not-exists --name", name)).value, made, "the room that exists")
    within(made, (await stage.cli("rooms list --limit 500")).value, "rooms")
    equal(len((await stage.cli("rooms list --limit 1")).value), 1, "rooms on a page of one")


@scenario("rooms", "files follow a renamed room and go with a deleted one")
async def _(stage):
    await stage.cli("room storage cp @", stage.file("a.txt", "still-here"), "room://a.txt")
    old, stage.room = stage.room, stage.name("renamed")
    await stage.cli(f"rooms update --name {old} --new-name {stage.room}")
    await stage.refused("not found", "rooms get --name", old)
    within("still-here", (await stage.cli("room storage show @ room://a.txt")).out, "the file")
    await stage.cli("rooms delete --name", stage.room)
    await stage.make_room()
    check(not await (await stage.join()).storage.exists(path="a.txt"), "a new room has the deleted room's file")


@scenario("rooms", "a room in use has a session with events")
async def _(stage):
    alice = await stage.join()
    sessions = [(s["id"], s["room_name"], s["is_active"]) for s in (await stage.cli("session list")).rows]
    within((alice.session_id, stage.room, "True"), sessions, "sessions")
    events = (await stage.cli("session show", alice.session_id)).rows
    check(events and all(e["type"] for e in events), f"events without a type: {events}")
