"""A grant means the same at every door, and a record hands out no more than its maker has."""

import json

import pytest
from harness import until

ITEM = {"items": [{"text": "x"}]}


def test_scope_submit_with_a_pattern_only_sends_to_the_queues_that_match(tenant):
    token = tenant.token("queues.submit=user-*", "queues.list=user-*")
    for queue in ("staff", "vault"):
        tenant(f"POST rooms/lab/queues/{queue}/items", ITEM)
    for queue in ("user-1", "user-2"):
        tenant(f"POST rooms/lab/queues/{queue}/items", ITEM, token)
    assert tenant.status(token, "POST rooms/lab/queues/staff/items", ITEM) == 403
    for request in (
        "DELETE rooms/lab/queues/user-1",
        "GET rooms/lab/queues/user-1/items",
        "GET rooms/lab/queues/staff",
    ):
        assert tenant.status(token, request) == 403
    page = tenant("GET rooms/lab/queues?pageSize=2", None, token)
    assert ([queue["name"][-6:] for queue in page["queues"]], page["nextPageToken"]) == (["user-1", "user-2"], "")


def test_star_in_a_token_of_the_earlier_form_stays_literal_at_every_door(tenant):
    token = tenant.meshagent_token(queues={"send": ["user-*"]})
    for queue, status, answer in (("user-*", 200, "empty"), ("user-1", 403, "error")):
        assert tenant.status(token, f"POST rooms/lab/queues/{queue}/items", ITEM) == status
        assert tenant.join(token).call("queues", "send", name=queue, message={}, create=True)["type"] == answer


def test_token_for_a_pattern_of_rooms_covers_only_those(tenant, platform):
    token = platform.sh(f"conclave token create --project {tenant.name} --name ada --room 'chat-*'")
    tenant("POST rooms/chat-1", None, token)
    tenant("GET rooms/chat-1/schedules", None, token)
    assert [tenant.status(token, f"GET rooms{path}") for path in ("/lab", "/-/schedules")] == [403] * 2
    assert [room["name"] for room in tenant("GET rooms", None, token)["rooms"]] == ["rooms/chat-1"]


def test_scope_read_reads_all_data_and_leaves_other_scopes_writable(tenant):
    token = tenant.token("read", "state=mine/*")
    for name in ("", "/queues", "/messages", "/participants", "/state", "/files", "/databases", "/tables", "/memories"):
        tenant(f"GET rooms/lab{name}", None, token)
    tenant("PUT rooms/lab/state/mine/a", {}, token)
    for request in ("PUT state/a", "PUT files/a", "PUT databases/a", "GET secrets", "GET webhooks"):
        assert tenant.status(token, request.replace(" ", " rooms/lab/")) == 403


def test_narrow_key_has_only_its_scopes_also_after_a_rotation_and_shows_its_last_use(tenant, platform):
    keys = f"conclave keys --project {tenant.name}"
    made = platform.sh.json(f"{keys} create --scope usage")
    assert platform.sh.json(f"{keys} list")[-1]["last_use_time"] is None
    for key in (made["key"], platform.sh(f"{keys} rotate {made['id']}")):
        tenant(f"GET {tenant.path}/usage", None, key)
        for request in ("GET {}/apiKeys", "POST {}/tokens", "GET {}/auditEvents", "GET rooms/lab"):
            assert tenant.status(key, request.format(tenant.path)) == 403
        assert platform.sh.json(f"{keys} list")[1]["last_use_time"]
    assert tenant.status(tenant.token("admin", room=""), f"GET {tenant.path}/usage") == 403


RULES = {"paths": [{"path": "users", "recursive": True, "actions": ["list", "read"], "excluded_paths": ["users/12"]}]}


@pytest.mark.parametrize("storage", [{"paths": [{"path": "users/1"}]}, {"files": RULES}])
def test_memory_ingests_the_files_that_storage_allows(tenant, storage):
    tenant("PUT rooms/lab/files/users/1/notes.txt", b"The bicycle is green.")
    tenant("PUT rooms/lab/files/users/12/notes.txt", b"The bicycle is stolen.")
    tenant("PUT rooms/lab/files/users/1/tool", b"\x7fELF\0\xff")
    tenant("PUT rooms/lab/memories/notes", {})
    token = tenant.meshagent_token(storage=storage, memory={})
    assert tenant.join(token).call("memory", "ingest_file", name="notes", path="users/12/notes.txt")["type"] == "error"
    tenant.join(token).call("memory", "ingest_from_storage", name="notes", paths=["users"])
    found = str(tenant.join(token).call("memory", "recall", name="notes", query="bicycle"))
    assert ("green" in found, "stolen" in found) == (True, False)
    assert tenant.status(token, "DELETE rooms/lab/files/users/12/notes.txt") == 403
    tenant("POST rooms/lab/memories/notes:ingest", {"files": ["users/12"]})
    for name in ["notes.txt", "tool"]:
        tenant(f"DELETE rooms/lab/files/users/1/{name}")
    tenant.join(token).call("memory", "ingest_from_storage", name="notes", paths=["users"])
    assert tenant("POST rooms/lab/memories/notes:listSources", {})["sources"] == ["files/users/12/notes.txt"]


def test_read_only_folder_with_a_leading_slash_stays_read_only(tenant):
    token = tenant.meshagent_token(storage={"paths": [{"path": "/rules", "read_only": True}, {"path": ""}]})
    assert [tenant.status(token, f"PUT rooms/lab/files/{path}") for path in ("rules/a", "rules2/a")] == [403, 200]


def test_misspelt_field_at_any_depth_is_refused_by_its_name(tenant):
    for api in (
        {"memory": {"memories": [{"name": "a", "slip": {}}]}},
        {"memory": {"memories": [{"name": "a", "permissions": {"slip": False}}]}},
        {"storage": {"files": {"paths": [{"path": "", "slip": []}]}}},
        {"sqlite": {"databases": [{"tables": [{"slip": False}]}]}},
        {"dataset": {"tables": [{"slip": False}]}},
        {"containers": {"registry": {"slip": []}}},
        {"secrets": {"request_oauth_token": [{"slip": ""}]}},
        *({name: {"slip": []}} for name in ("containers", "livekit", "tunnels", "services", "developer", "llm")),
    ):
        request = {"name": "a", "room_name": "lab", "api": api}
        status, answer = tenant.fetch(tenant.key, f"POST {tenant.rest}/participant-tokens", request)
        assert (status, b".slip" in answer) == (400, True), api


def test_token_for_one_room_does_not_read_the_spec_of_a_service_of_the_project(tenant):
    for parent, value in (("-", "hidden"), ("lab", "shown")):
        container = {"image": "localhost/a", "environment": [{"name": "A", "value": f"{value}-value"}]}
        spec = json.dumps({"metadata": {"name": value}, "container": container})
        tenant(f"POST rooms/{parent}/services", {"source": {"text": spec}, "paused": True})
    listed = str(tenant.join(tenant.meshagent_token(services={})).call("services", "list"))
    assert ("shown-value" in listed, "hidden" in listed, "hidden-value" in listed) == (True, True, False)


def test_mailbox_needs_the_scope_for_its_queue(tenant):
    token, address = tenant.token("manage=mailboxes", "queues.send=own"), f"in.{tenant.name}@rooms.test"
    assert tenant.status(token, "POST rooms/lab/mailboxes", {"address": address, "queue": "payouts"}) == 403
    patch = (
        "PATCH " + tenant("POST rooms/lab/mailboxes", {"address": address, "queue": "own"}, token)["mailbox"]["name"]
    )
    assert tenant.status(token, patch, {"queue": "payouts"}) == 403
    tenant(patch, {"queue": "payouts"})
    assert [tenant.status(token, patch, {"public": public}) for public in (True, False)] == [403, 200]


def test_webhook_tells_its_maker_only_of_readable_files_and_the_owner_finds_it(tenant, platform):
    token = tenant.token("manage=webhooks", "files=own/*", name="leaver")
    for name, credential in (("narrow", token), ("wide", tenant.key)):
        settings = {"url": f"{platform.outside.url}/{name}", "events": ["file.*"]}
        tenant(f"POST rooms/lab/webhooks/{name}", {"settings": settings}, credential)

    def paths(name, credential=""):
        deliveries = tenant(f"GET rooms/lab/webhooks/{name}/deliveries", None, credential)["deliveries"]
        return [delivery["event"]["data"]["path"] for delivery in deliveries]

    for path in ("secret", "own/a"):
        tenant(f"PUT rooms/lab/files/{path}", b"")
        until("the delivery", lambda path=path: path in paths("wide"))
    assert until("the delivery", lambda: paths("narrow")) == paths("wide", token) == ["own/a"]
    records = platform.sh.json(f"conclave participants records leaver --api-key {tenant.key}")
    assert [record["name"] for record in records] == ["rooms/lab/webhooks/narrow"]


def test_patch_without_a_mask_changes_what_it_names_if_its_etag_is_current(tenant):
    name = "rooms/lab/schedules/a"
    etag = tenant(f"POST {name}", {"settings": {"queue": "a", "cron": "@yearly", "paused": True}})["schedule"]["etag"]
    change = {"settings": {"paused": False, "queue": "b"}, "etag": etag}
    settings = tenant(f"PATCH {name}", change)["schedule"]["settings"]
    assert (settings["paused"], settings["queue"], settings["cron"]) == (False, "b", "@yearly")
    assert b"ETAG_MISMATCH" in tenant.fetch(tenant.key, f"PATCH {name}", change)[1]


def test_audit_names_copies_issued_tokens_and_the_user_of_a_revoked_token(tenant, platform):
    token = tenant.token("admin", "secrets", name="leaver", room="")
    tenant("POST rooms/lab:export", {"secrets": True}, token)
    tenant("POST rooms/copy/imports", {"source": "rooms/lab"}, token)
    tenant.meshagent_token(storage={})
    platform.sh(f"conclave participants revoke leaver --project {tenant.name}")
    assert tenant.status(token, "GET rooms/lab") == 401
    events = tenant(f"GET {tenant.path}/auditEvents")["events"]
    assert [
        (event["method"], event["reason"] or event["detail"]) for event in events if event["participant"] == "leaver"
    ] == [
        ("GetRoom", "TOKEN_REVOKED"),
        ("CreateRoomImport", "fork of rooms/lab"),
        ("ExportRoom", "with secrets"),
    ]
    assert "for agent in lab: files" in [event["detail"] for event in events]
