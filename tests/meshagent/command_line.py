"""Runs the kit `meshagent-cli`, with one more scenario that operates the dialogue of `meshagent setup`."""

import asyncio
import os

import agent_scenarios  # noqa: F401
import aiohttp
import container_scenarios  # noqa: F401
import database_commands  # noqa: F401
import mail_scenarios  # noqa: F401
import memory_commands  # noqa: F401
from login_turns import CALLBACK_PORT, main
from textual.app import App

import kit
from kit import equal, listens, scenario
from scenarios import agents, containers, events, project, room, services  # noqa: F401

PROJECT = "Shop"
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
    [active] = [row for row in (await stage.cli("project list", env=env)).rows if row["name"].startswith("*")]
    equal(active["name"], f"*{PROJECT}", "the active project")
    # The default of this option was read at import, before the fork.
    option = f"--project-id {active['id']}"
    equal([row["name"] for row in (await stage.cli(f"api-key list {option}", env=env)).rows], ["k"], "its keys")
    queue = f"{option} --room My_Room --queue q"
    await stage.cli(f"room queue send {queue} --json", {"n": 1}, env=env)
    equal((await stage.cli(f"room queue receive {queue}", env=env)).value, {"n": 1}, "the item")


if __name__ == "__main__":
    App.run_async = run_with_pilot
    main()
