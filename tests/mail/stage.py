"""Gives each test a room with a public mailbox, and clients for the cluster that the suite `mail` has started."""

import json
import os
import smtplib
import ssl
import subprocess
import time
import unittest
import urllib.request
import uuid

ADDRESS = os.environ["CONCLAVE_ADDRESS"]
SMTP = ("127.0.0.1", int(os.environ["CONCLAVE_GATEWAY_SMTP_LISTEN"].split(":")[1]))
OPERATOR = ["--hosts", os.environ["HOSTS"], "--cluster-token", os.environ["CLUSTER_TOKEN"]]
TLS = ssl.create_default_context(cafile=os.environ["SSL_CERT_FILE"])
STRANGER = "stranger@far.test"


class Refused(Exception):
    pass


def conclave(*words):
    command = [os.environ["CONCLAVE_BIN"], *words]
    done = subprocess.run(command, env={"CONCLAVE_ADDRESS": ADDRESS}, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Refused(done.stderr)
    return done.stdout.strip()


def token(name, *flags):
    return conclave("token", "create", *OPERATOR, "--name", name, *flags)


ADMIN = token("admin")


def mailboxes(*words, credential=ADMIN):
    return json.loads(conclave("mailboxes", *words, "--token", credential, "--output", "json"))


def fetch(method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{ADDRESS}/v1/{path}", data, {"Authorization": f"Bearer {ADMIN}"}, method=method)
    with urllib.request.urlopen(request, timeout=60) as response:
        return response.read()


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.05)


def letter(sender=STRANGER, headers=""):
    return f"From: {sender}\r\n{headers}Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\n\r\none\r\n.\r\n..two\r\n".encode()


def post(client, *recipients, sender=STRANGER, content=None):
    """Returns 250, or the code of the first refusal."""
    client.rset()
    for code, _ in [client.mail(sender), *map(client.rcpt, recipients)]:
        if code != 250:
            return code
    return client.data(content or letter(sender))[0]


class Stage(unittest.TestCase):
    def setUp(self):
        self.room = f"room-{uuid.uuid4().hex[:8]}"
        self.api("POST", "", {})
        self.inbox = self.mailbox("inbox", "--public")

    def api(self, method, path, body=None):
        return json.loads(fetch(method, f"rooms/{self.room}{path}", body))

    def mailbox(self, queue, *flags):
        return mailboxes("create", self.room, f"{queue}.{self.room}@Rooms.test", "--queue", queue, *flags)["address"]

    def member(self, name="ada", scope="queues.send"):
        return token(name, "--room", self.room, "--scope", scope)

    def connect(self, password=None):
        client = smtplib.SMTP(*SMTP, local_hostname="client.test", timeout=60)
        self.addCleanup(client.close)
        client.ehlo()
        if password:
            client.starttls(context=TLS)
            client.login("ignored", password)
        return client

    def take(self, queue="inbox"):
        """Returns the items that are in the queue now."""
        answer = self.api("POST", f"/queues/{queue}:receive?values=json", {"maxItems": 100})
        return [delivery["json"] for delivery in answer["deliveries"]]

    def content(self, item):
        return fetch("GET", f"rooms/{self.room}/files/{item['file']}")
