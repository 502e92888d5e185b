"""Runs the kit `meshagent-cli`, with one more scenario that operates the dialogue of `meshagent setup`."""

import asyncio
import os

import aiohttp
import database_commands  # noqa: F401
import mail_scenarios  # noqa: F401
import memory_commands  # noqa: F401
from textual.app import App

import kit
from kit import equal, listens, scenario
from scenarios import agents, containers, events, project, room, services  # noqa: F401

CALLBACK_PORT = 8765
PROJECT = "Shop"
callback_turn = asyncio.Lock()
run_app = App.run_async


async def sign_in(url):
    """Fills in the form, as a user at the browser does."""
    async with aiohttp.ClientSession() as web:
        async with web.post(url, data={"key": os.environ["TYPED_KEY"]}, allow_redirects=False) as reply:
            callback = reply.headers["Location"].replace("localhost", "127.0.0.1", 1)
        async with web.get(callback) as reply:
            reply.raise_for_status()


async def operate(pilot):
    """Signs in, creates a project, and creates a key."""
    app = pilot.app

    async def press(mode, *keys):
        while app._mode != mode:
            kit.check(app._mode != "error", f"setup failed before {mode}: {app.result}")
            await asyncio.sleep(0.05)
        await pilot.press(*keys, "enter")

    await press("login_choice")
    while not (app._auth_url and await listens(CALLBACK_PORT)):
        await asyncio.sleep(0.05)
    await sign_in(app._auth_url)
    await press("projects", "end", "up")
    await press("project_name", *PROJECT)
    await press("api_key_choice")
    await press("api_key_name", "k")


def run_with_pilot(app, **options):
    if "TYPED_KEY" in os.environ:
        options |= {"headless": True, "auto_pilot": operate}
    return run_app(app, **options)


@scenario("auth", "setup leaves a login, a new project and a key, which later commands use")
async def _(stage):
    env = {"MESHAGENT_API_KEY": None, "MESHAGENT_PROJECT_ID": None}
    await stage.cli("setup", env=env | {"TYPED_KEY": stage.options.api_key})
    names = [row["name"] for row in (await stage.cli("project list", env=env)).rows]
    equal([name for name in names if name.startswith("*")], [f"*{PROJECT}"], "the active project")
    equal([row["name"] for row in (await stage.cli("api-key list", env=env)).rows], ["k"], "its keys")
    await stage.cli("room queue send --room My_Room --queue q --json", {"n": 1}, env=env)
    equal((await stage.cli("room queue receive --room My_Room --queue q", env=env)).value, {"n": 1}, "the item")


def in_turn(entry):
    """Makes a scenario wait for the others that need the callback's port."""

    async def run(stage):
        async with callback_turn:
            await entry.run(stage)

    return entry._replace(run=run)


if __name__ == "__main__":
    App.run_async = run_with_pilot
    kit.SCENARIOS[:] = [in_turn(entry) if entry.group == "auth" else entry for entry in kit.SCENARIOS]
    kit.main()
