"""Adds scenarios with large mail and with a renamed room to the kit `meshagent-cli`."""

import json
import random

from kit import check, equal, scenario, within
from scenarios.events import mailbox, post
from scenarios.room import letter

ATTACHMENT = random.Random(1).randbytes(1 << 20)


async def paths_under(room, folder):
    paths = []
    for entry in await room.storage.list(path=folder):
        path = f"{folder}/{entry.name}"
        paths += await paths_under(room, path) if entry.is_folder else [path]
    return paths


@scenario("mail", "a mail with 1 MiB is handed over inline, and leaves no file", needs=["smtp"])
async def _(stage):
    equal(await post(stage, await mailbox(stage, "inbox", "--public"), attachment=ATTACHMENT), 250, "the answer")
    alice = await stage.join()
    [path] = await paths_under(alice, ".mail")
    mail = letter(await stage.taken(alice, "inbox"))
    check([part.get_content() for part in mail.iter_attachments()] == [ATTACHMENT], "the attachment differs")

    async def deleted():
        return not await alice.storage.exists(path=path)

    await stage.until(deleted, "the file is deleted")


@scenario("mail", "a token for a room's new name sends from its mailbox, which lists the delivery", needs=["smtp"])
async def _(stage):
    import aiosmtplib

    async def get(path):
        return json.loads((await stage.rest("GET", path))[1])

    address, room = await mailbox(stage, "inbox"), await get(f"rooms/{stage.room}")
    stage.room = stage.name("Renamed")
    equal((await stage.rest("PUT", f"rooms/{room['id']}", {"name": stage.room}))[0], 200, "the renaming")
    listed = (await get(f"mailboxes?filter={address}&page_size=1"))["mailboxes"]
    equal([entry["room"] for entry in listed], [stage.room], "the mailbox's room")
    host, port = stage.options.smtp
    async with aiosmtplib.SMTP(hostname=host, port=port, local_hostname="localhost") as client:
        await client.login("alice", stage.token())
        await client.sendmail(address, [address], f"From: {address}\r\nSubject: note\r\n\r\n")
    equal(letter(await stage.taken(await stage.join(), "inbox"))["Subject"], "note", "the subject")
    [delivery] = (await get(f"mailboxes/{address}/deliveries?status=delivered"))["deliveries"]
    path = f"mailboxes/{address}/deliveries/{delivery['id']}"
    equal((await get(path))["delivery"], delivery, "the delivery")
    equal([event["event_type"] for event in (await get(f"{path}/events"))["events"]], ["delivered"], "its events")


@scenario("agents", "mailbot: an attachment of 1 MiB is saved, and its mail is answered", needs=["model-port", "smtp"])
async def _(stage):
    script = stage.model.script()
    bot, sender = await mailbox(stage, "bot", "--public"), await mailbox(stage, "replies", "--public")
    stage.start(f"mailbot join @ --agent-name bot --queue bot --email-address {bot}")
    equal(await post(stage, bot, script.question, sender, ATTACHMENT), 250, "the answer")
    alice = await stage.join()
    within(script.answer, letter(await stage.taken(alice, "replies")).get_body(["plain"]).get_content(), "the reply")
    [path] = [path for path in await paths_under(alice, ".emails") if path.endswith("/a.bin")]
    check((await alice.storage.download(path=path)).data == ATTACHMENT, "the saved attachment differs")
