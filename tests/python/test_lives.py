"""Credentials, links and records belong to one life of their project, room or service."""

import smtplib
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Tenant, until

FILE = "rooms/lab/files/plan.txt"
LISTS = [
    "schedules",
    "webhooks",
    "incomingWebhooks",
    "mailboxes",
    "routes",
    "services",
    "databases",
    "memories",
    "runs",
]


def wait_for_end(tenant, token):
    until("the token's end", lambda: tenant.status(token, "GET caller") == 401)


def accepts_mail(tenant, address):
    with smtplib.SMTP(tenant.platform.smtp, local_hostname="sender.test") as smtp:
        smtp.helo()
        smtp.mail("stranger@example.test")
        return smtp.rcpt(address)[0] == 250


def furnish(tenant):
    """Creates all that belongs to the room, and returns for each a check that it works."""
    tenant(f"PUT {FILE}", b"plan")
    room_key = {"participant": "bot", "scopes": ["files"]}
    credentials = {"service": tenant.deploy(), "room key": tenant("POST rooms/lab/keys", room_key)["key"]}
    operators = tenant.platform.sh(f"conclave token create --project {tenant.name} --name signer")
    checks = {}
    for name, signer in {**credentials, "key": tenant.key, "operator": operators}.items():
        for verb in ("GET", "PUT"):
            link = tenant(f"POST {FILE}:sign", {"write": verb == "PUT"}, signer)["path"]
            checks[f"link of {name} for {verb}"] = lambda request=f"{verb} {link}": tenant.status("", request) == 200
    credentials["invite"] = tenant("POST rooms/lab/keys", {**room_key, "participant": "guest", "invite": {}})["key"]
    checks |= accepted(tenant, credentials)

    address, domain = f"in.{tenant.name}@rooms.test", f"{tenant.name}.localhost"
    tenant("POST rooms/lab/schedules/a", {"settings": {"queue": "a", "cron": "@yearly"}})
    tenant("POST rooms/lab/webhooks/a", {"settings": {"url": tenant.platform.outside.url, "events": ["*"]}})
    hook = tenant("POST rooms/lab/incomingWebhooks/a", {"settings": {"queue": "a", "sender": "SENDER_BEARER"}})
    tenant("POST rooms/lab/mailboxes", {"address": address, "queue": "a", "public": True})
    tenant("POST rooms/lab/routes", {"domain": domain, "rules": [{"queue": "a", "public": True}]})
    tenant("PUT rooms/lab/databases/a", {})
    tenant("PUT rooms/lab/memories/a", {})
    return checks | {
        "hook": lambda: tenant.status(hook["secret"], f"POST {hook['incomingWebhook']['path']}", {}) < 300,
        "mailbox": lambda: accepts_mail(tenant, address),
        "route": lambda: tenant.status("", "POST /", {}, Host=domain) < 300,
    }


def accepted(tenant, credentials):
    return {name: lambda text=text: tenant.status(text, "GET caller") == 200 for name, text in credentials.items()}


def working(checks):
    return [name for name, works in checks.items() if works()]


def listed(tenant, credential):
    return [name for name in LISTS if tenant(f"GET rooms/lab/{name}", None, credential)[name]]


def test_nothing_of_a_deleted_project_works_in_its_successor(tenant, platform):
    create = f"conclave token create --project {tenant.name} --name leaver"
    credentials = {
        "key": tenant.key,
        "narrow key": platform.sh(f"conclave keys create --project {tenant.name} --scope read"),
        "token": tenant.token("admin"),
        "MeshAgent's token": tenant.meshagent_token(storage={}),
        "operator's token": platform.sh(create),
        "revoked token": platform.sh(create),
    }
    checks = furnish(tenant) | accepted(tenant, credentials)
    assert (working(checks), listed(tenant, tenant.key)) == (list(checks), LISTS)
    tenant(f"POST {tenant.path}/tokens:revoke", {"token": credentials["revoked token"]})

    platform.sh(f"conclave projects delete {tenant.name} --yes")
    successor = Tenant(platform, tenant.name)
    successor(f"PUT {FILE}", b"of the next tenant")
    assert (working(checks), listed(successor, successor.key)) == ([], [])
    assert "leaver" not in str(successor(f"GET {successor.path}/auditEvents"))
    assert successor.status(platform.sh(create), f"GET {FILE}") == 200


def test_nothing_of_a_deleted_room_works_in_its_successor(tenant):
    checks, admin = furnish(tenant), tenant.token("admin")
    reader = tenant.meshagent_token(storage={"paths": [{"path": "", "read_only": True}]})
    download = f"GET /meshagent/files/{tenant.name}/rooms/lab/plan.txt"
    assert (tenant.status(reader, download), listed(tenant, admin)) == (200, LISTS)
    tenant("DELETE rooms/lab")
    assert tenant.status(reader, download) == 401
    assert tenant.status(tenant.meshagent_token(storage={}), download) == 404
    tenant("POST rooms/lab")
    tenant(f"PUT {FILE}", b"of the next room")
    assert tenant.status(admin, f"GET {FILE}") == tenant.status(admin, "GET rooms/lab/databases") == 401
    assert not tenant.join(admin).is_open
    admin = tenant.token("admin")

    until("the end of all", lambda: not working(checks) and not listed(tenant, admin))
    assert tenant.status(admin, "GET rooms/lab/webhooks/a/deliveries") == 404
    tenant("POST rooms/lab/webhooks/a", {"settings": {"url": tenant.platform.outside.url, "events": ["*"]}}, admin)


def test_project_returns_from_the_trash_with_its_databases_and_its_doors_stay_shut_until_resumed(tenant, platform):
    checks, projects = furnish(tenant), "conclave projects"
    tenant("POST rooms/lab/databases/a:execute", {"statements": [{"sql": "CREATE TABLE t AS SELECT 4711"}]})
    platform.sh(f"{projects} update {tenant.name} --trash-period 2d; {projects} lock {tenant.name}")
    platform.sh.refused(f"{projects} delete {tenant.name} --yes", "DELETION_LOCKED")
    assert platform.sh.json(f"{projects} unlock {tenant.name}")["trash_period"] == "48h"
    platform.sh(f"{projects} delete {tenant.name} --yes")
    assert working(checks) == []
    [deleted] = [entry for entry in platform.sh.json(f"{projects} list --deleted") if entry["name"] == tenant.name]
    Tenant(platform, tenant.name)
    platform.sh.refused(f"{projects} restore {tenant.name}", "another project")

    platform.sh(f"{projects} delete {tenant.name} --yes --purge")
    platform.sh(f"{projects} restore {tenant.name} --id {deleted['id']} --with-keys")
    until("the records", lambda: listed(tenant, tenant.key) == LISTS)
    assert "4711" in str(tenant("POST rooms/lab/databases/a:execute", {"statements": [{"sql": "SELECT * FROM t"}]}))
    assert [name for name in working(checks) if not name.startswith("link")] == ["room key", "invite"]
    tenant(f"PATCH rooms/lab/mailboxes/in.{tenant.name}@rooms.test", {"paused": False, "updateMask": "paused"})
    until("the mailbox", checks["mailbox"])
    platform.sh.refused(f"{projects} purge {tenant.name} --yes", "TRASH_ENTRY_NOT_FOUND")


def test_room_returns_from_the_trash_with_its_meshagent_name_and_grants(tenant):
    room = tenant(f"POST {tenant.rest}/rooms", {"name": "first", "permissions": {"ada": {}}})
    tenant(f"PUT {tenant.rest}/rooms/{room['id']}", {"name": "renamed"})
    tenant(f"DELETE {tenant.rest}/rooms/{room['id']}")
    assert tenant(f"GET {tenant.rest}/room-grants")["room_grants"] == []
    assert [entry["room"] for entry in tenant("GET rooms/-/trash")["entries"]] == ["rooms/first"]
    tenant("POST rooms/first:undelete", {})
    assert tenant(f"GET {tenant.rest}/rooms/renamed")["id"] == room["id"]
    assert [grant["user_id"] for grant in tenant(f"GET {tenant.rest}/room-grants")["room_grants"]] == ["ada"]


@pytest.mark.parametrize("parent", ["rooms/lab", "rooms/-"])
def test_token_of_a_service_ends_when_it_is_narrowed_paused_or_deleted(tenant, parent):
    service = f"{parent}/services/courier"
    token = tenant.deploy(parent)
    for name in ("state/a", "databases/a", "memories/a", "files/a"):
        tenant(f"PUT rooms/lab/{name}", {}, token)
    tenant("GET rooms/lab/tables", None, token)
    link, socket = tenant("POST rooms/lab/files/a:sign", {}, token)["path"], tenant.join(token)
    assert socket.receive()

    narrow = tenant.deploy(parent, api={"queues": {}})
    wait_for_end(tenant, token)
    assert tenant.status("", f"GET {link}") == 401
    until("the socket's end", lambda: not socket.receive())
    tenant("GET caller", None, narrow)
    for paused in (True, False):
        tenant(f"PATCH {service}", {"paused": paused})
    wait_for_end(tenant, narrow)

    last = tenant.deploy(parent)
    tenant(f"DELETE {service}")
    wait_for_end(tenant, last)


@pytest.mark.parametrize("limit", [10, 3 << 20])
def test_bounded_link_takes_one_upload_within_its_size(tenant, limit):
    put = "PUT " + tenant(f"POST {FILE}:sign", {"write": True, "once": True, "maxBytes": limit})["path"]
    assert b"TOO_LARGE" in tenant.fetch("", put, bytes(limit + 1))[1]
    assert tenant.status("", put, b"refused", If_Match="*") == 412
    with ThreadPoolExecutor() as pool:
        statuses = list(pool.map(lambda _: tenant.status("", put, bytes(limit)), range(3)))
    assert statuses.count(200) == 1
    tenant(f"DELETE {FILE}")
    assert tenant.status("", put, b"again") == 401


def test_gateway_that_starts_beside_a_lagging_host_does_not_accept_a_revoked_key(cluster):
    cluster.start(hosts=3)
    lagging, *others = cluster.hosts
    gateway = cluster.gateways[0]
    key = cluster.sh("conclave keys create")
    until("the key", lambda: gateway.fetch("/v1/caller", key)[0] == 200)
    lagging.stop()
    until("the revocation", lambda: cluster.sh.succeeds(f"conclave keys revoke {key.split('_')[1]}"))
    for node in (*others, gateway):
        node.kill()
    lagging.start()
    gateway.start()
    until("the outdated table", lambda: cluster.sh.succeeds("conclave projects list"))
    assert gateway.fetch("/v1/caller", key)[0] == 503
    for host in others:
        host.start()
    assert until("an answer", lambda: {gateway.fetch("/v1/caller", key)[0]} - {503}) == {401}
