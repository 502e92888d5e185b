"""Mailboxes, received mail, and the list of sent mail."""

import json
from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json
from ..outside import Outside
from ..readings import Recorder


def send(client: Client, mailbox: str, subject: str) -> None:
    client.rpc("MailboxService/SendMail", name=mailbox, recipients=["help@example.test"], subject=subject, text="Hi")


def write(client: Recorder) -> Json:
    fields = {"parent": ROOM, "annotations": {"desk": "front"}}
    client.rpc("MailboxService/CreateMailbox", address="help@example.test", queue="inbox", public=True, **fields)
    created = client.rpc("MailboxService/CreateMailbox", address="ada@example.test", queue="private", **fields)
    scans = client.rpc("MailboxService/CreateMailbox", address="scans@example.test", queue="scans", **fields)
    client.rpc("MailboxService/UpdateMailbox", name=scans["mailbox"]["name"], paused=True, save_attachments=True)
    sender = created["mailbox"]["name"]
    send(client, sender, "earlier")
    file = json.loads(client.items("inbox")[0]["body"])["file"]

    client.read("MailboxService/ListMailboxes", parent=ROOM)
    client.read("MailboxService/ListSentMail", parent=sender).transient()
    client.read("inbox", "items").imported()
    client.read("FileService/ReadFile", name=f"{ROOM}/files/{file}").ignoring("file").imported()
    return {"sender": sender}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    send(client, notes["sender"], "later")
    subjects = [json.loads(item["body"])["subject"] for item in client.items("inbox")]
    yield from differences(["earlier", "later"], subjects, path="subjects")
