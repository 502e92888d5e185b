"""The matrix of credentials for the doors that are not methods of the API."""

import smtplib

from harness import Socket, Tenant, until

TOOLKITS = (
    "messaging queues sync developer secrets storage dataset database sqlite memory containers services mounts livekit"
)
PERMISSION_DENIED = 1001


def sends_mail(tenant, credential):
    address = f"in.{tenant.name}@rooms.test"
    with smtplib.SMTP(tenant.platform.smtp, local_hostname="sender.test") as smtp:
        try:
            smtp.login("user", credential)
            smtp.sendmail(address, [address], f"From: {address}\r\n\r\ntext\r\n")
        except smtplib.SMTPException:
            return False
    return True


def edits(tenant, credential):
    socket = Socket(tenant.platform.gateway.address, f"/yjs/lab/notes?token={credential}")
    if socket.is_open:
        socket.send(bytes([0, 0, 1, 0]))
    return socket.receive()[:1] == b"\0"


def doors(tenant):
    """Returns for each door a check that it lets a credential in. Meshworks and parc's rooms start with `l`, as `lab` does."""
    domain = f"{tenant.name}.localhost"
    tenant.deploy()
    tenant("PUT rooms/lab/files/a", b"content")
    tenant("POST rooms/lab/routes", {"domain": domain, "rules": [{"port": 80}]})
    tenant("POST rooms/lab/mailboxes", {"address": f"in.{tenant.name}@rooms.test", "queue": "mail"})
    tenant("POST /mesh/v1/meshworks", {"name": "league"})
    tenant("POST /parc/rooms", {"id": "lawn"})

    def http(request, body=None, showing=b"", **headers):
        def opens(credential):
            status, answer = tenant.fetch(credential, request, body, **headers)
            assert 200 <= status < 500, answer
            return status == 200 and showing in answer

        return opens

    return {
        "file": http("GET rooms/lab/files/a"),
        "editor": lambda credential: edits(tenant, credential),
        "attach": http("POST rooms/lab/participants", {"replace": True}),
        "route": http("GET /", Host=domain),
        "mail": lambda credential: sends_mail(tenant, credential),
        "socket": lambda credential: tenant.join(credential).is_open,
        "storage": http(f"GET /meshagent/files/{tenant.name}/rooms/lab/a"),
        "rest": http(f"GET {tenant.rest}/rooms"),
        "models": http("POST /models/openai/v1/chat/completions", {"model": "any"}),
        "mcp": http("POST /mcp", {"jsonrpc": "2.0", "id": 1, "method": "ping"}),
        "meshwork": http("GET /mesh/v1/meshworks?summary=true", showing=b"league"),
        "parc": http("GET /parc/rooms/lawn"),
    }


def test_every_edge_gives_every_kind_of_credential_the_expected_answer(tenant, platform):
    opens = doors(tenant)
    rival = Tenant(platform)
    rival("DELETE rooms/lab")
    expired = tenant(f"POST {tenant.path}/tokens", {"participant": "a", "scopes": ["admin"], "ttl": "0.001s"})["token"]
    until("the expiry", lambda: tenant.status(expired, "GET caller") == 401)
    for words in ("mallory", "eve --room lab"):
        platform.sh(f"conclave participants revoke {words} --project {tenant.name}")
    room_key = {"participant": "bot", "scopes": ["admin"]}
    member = {"attach", "route", "socket"}
    room = member | {"file", "editor", "mail", "storage"}
    roomless = {"models", "mcp"}
    rows = {
        "none": ("", set()),
        "forged": (tenant.token("admin")[:-4] + "AAAA", set()),
        "expired": (expired, set()),
        "revoked": (tenant.token("admin", name="mallory"), set()),
        "revoked in its room": (tenant.token("admin", name="eve"), set()),
        "revoked in one room": (tenant.token("admin", name="eve", room=""), roomless | {"meshwork", "parc"}),
        "invite": (tenant("POST rooms/lab/keys", {**room_key, "invite": {}})["key"], set()),
        "link": (tenant("POST rooms/lab/files/a:sign", {})["signature"], {"file"}),
        "other project": (rival.token("read", "models", room=""), {"models"}),
        "other room": (tenant.token("admin", room="hall"), roomless),
        "other pattern": (tenant.token("admin", room="h*"), roomless),
        "account": (tenant.token("mesh", room=""), {"mcp"}),
        "spectator": (tenant.token("mesh.watch", room=""), {"meshwork"}),
        "without scopes": (tenant.token(), member),
        "room key": (tenant("POST rooms/lab/keys", room_key)["key"], room | {"mcp"}),
        "token": (tenant.token("admin"), room | roomless),
        "pattern": (tenant.token("admin", room="l*"), set(opens) - {"rest"}),
        "narrow key": (
            tenant(f"POST {tenant.path}/apiKeys", {"scopes": ["admin"], "room": "lab"})["key"],
            room | roomless,
        ),
        "key": (tenant.key, set(opens)),
    }
    wrong = [
        f"{name} at {door}"
        for name, (credential, expected) in rows.items()
        for door in opens
        if opens[door](credential) != (door in expected)
    ]
    assert not wrong, "\n".join(wrong)


def test_every_toolkit_refuses_a_token_without_its_section_before_it_looks_at_the_tool(tenant):
    token = tenant.meshagent_token()
    for toolkit in TOOLKITS.split():
        assert tenant.join(token).call(toolkit, "any")["code"] == PERMISSION_DENIED, toolkit
