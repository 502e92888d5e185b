"""Checks that each kind of client reaches the gateways through Traefik, and that the gateways refuse plain text."""

import base64

import aiohttp

from kube import kubectl, require, run, say
from trial import ADDRESS, Trial


async def check_ingress(trial: Trial) -> None:
    room = await trial.client.room("entrance", create=True)
    await trial.command_line("room", "messaging", "post", "entrance", "--text=over gRPC")
    headers = {"Authorization": f"Bearer {trial.token}"}
    async with trial.http.get(f"{ADDRESS}/v1/rooms/entrance/messages", headers=headers) as answer:
        text = await answer.text()
        require(base64.b64encode(b"over gRPC").decode() in text, f"the HTTP API answers {answer.status}: {text}")
    async with trial.http.ws_connect(f"{ADDRESS}/yjs/entrance/notes", params={"token": trial.token}) as editor:
        # The first step of Yjs's sync, with an empty state vector.
        await editor.send_bytes(bytes([0, 0, 1, 0]))
        message = await editor.receive(timeout=30)
        require(message.type == aiohttp.WSMsgType.BINARY, f"an editor gets {message}")
    database = await room.database("sums", create=True)
    rows = [row async for row in database.query("SELECT 6 * 7 AS answer")]
    require(rows == [{"answer": 42}], f"SQL answers {rows}")
    say("the command line, the library, HTTP, an editor's WebSocket and SQL work through the Ingress")

    plain = "! conclave rooms list --address=http://127.0.0.1:7080 --token=$0 2>&1"
    refusal = await kubectl("exec", "deployment/conclave-gateway", "--", "sh", "-c", plain, trial.token)
    require("TLS" in refusal, f"a client in plain text is told: {refusal}")
    await run("helm", "test", "conclave", "--namespace=rooms")
    say("a gateway refuses plain text, and `helm test` passes")
