"""Brings deleted rooms and projects back from a backup, with their addresses, limits, jobs and keys."""

import json
import os
import smtplib
import time
from datetime import datetime

import pytest
from harness import Tenant, in_full_form, until


@pytest.fixture
def sh(platform, tenant):
    platform.sh.variables |= {"CONCLAVE_BACKUP_REPOSITORY": "backups", "CONCLAVE_TOKEN": tenant.key}
    yield platform.sh
    platform.sh.variables["CONCLAVE_TOKEN"] = platform.cluster.token


def mail_code(platform, address):
    with smtplib.SMTP(platform.smtp, local_hostname="test") as smtp:
        smtp.ehlo()
        smtp.mail("ada@far.test")
        return smtp.rcpt(address)[0]


def test_room_gets_its_addresses_back_paused_and_its_files_beyond_their_limit(platform, tenant, sh):
    scan = os.urandom(300_000)
    tenant("PUT rooms/lab/files/scan", scan)
    sh(f"conclave webhooks create audit --room lab --url {platform.outside.url}/audit --events file.written")
    hook = tenant("POST rooms/lab/incomingWebhooks/in", {"settings": {"queue": "in", "sender": "SENDER_BEARER"}})
    sh("for name in kept taken; do conclave routes create lab $name.localhost --files / --public; done")
    sh("conclave mailboxes create lab lab@rooms.test --queue mail --public")
    sh("conclave room keys create lab --name bot --scope files; conclave room files limits lab --max-embedded-bytes 9")
    sh("conclave backup create; conclave rooms delete lab; conclave rooms create other")
    sh("conclave routes create other taken.localhost --files /")

    route, key = sh.json(f"conclave backup restore-room --project {tenant.name} --room lab --to lab")["warnings"]
    assert "taken.localhost was left out" in route and "of bot was left out" in key
    assert sh.json("conclave room files limits lab")["max_embedded_bytes"] == 9
    post = f"POST {hook['incomingWebhook']['path']}"
    assert tenant("GET rooms/lab/webhooks/audit")["webhook"]["settings"]["paused"]
    assert tenant.status("", "GET /scan", Host="kept.localhost") == tenant.status(hook["secret"], post, {}) == 503
    assert mail_code(platform, "lab@rooms.test") == 450

    sh("conclave routes resume lab kept.localhost; conclave mailboxes resume lab lab@rooms.test")
    sh("conclave webhooks resume audit --room lab")
    tenant("PATCH rooms/lab/incomingWebhooks/in", {"settings": {}, "updateMask": "paused"})
    assert tenant.fetch("", "GET /scan", Host="kept.localhost") == (200, scan)
    assert tenant.status(hook["secret"], post, {}) < 300 and mail_code(platform, "lab@rooms.test") == 250
    tenant("PUT rooms/lab/files/after", b"")
    until("the webhook", lambda: "after" in str(platform.outside.bodies.get("/audit")))


def test_restored_room_accepts_its_own_tokens_and_not_those_of_the_rooms_around_it(tenant, sh):
    tokens = [tenant.token("admin")]
    for between in ("true", "conclave backup create"):
        sh(f"{between}; conclave rooms delete lab; conclave rooms create lab")
        tokens.append(tenant.token("admin"))
    assert [tenant.status(token, "GET rooms/lab") for token in tokens] == [401, 401, 200]
    sh(f"conclave rooms delete lab; conclave backup restore-room --project {tenant.name} --room lab --to lab")
    tokens.append(tenant.token("admin"))
    for path in ("rooms/lab", "rooms/lab/schedules"):
        assert [tenant.status(token, f"GET {path}") for token in tokens] == [401, 200, 401, 200]


def test_room_gets_its_streams_back_and_its_job_goes_on_in_the_pool(tenant, sh):
    tenant("POST rooms/lab/queues/prompts/items", {"items": [{"keepResult": "3600s"}]})
    tenant("POST rooms/lab/queues/prompts:receive", {})
    tenant("PATCH rooms/lab/jobs/prompts-1", {"attempt": 1, "step": "plan", "result": {"text": "paid"}})
    tenant("POST rooms/lab/streams/answer", {"text": "half", "writer": {"job": "prompts-1", "attempt": 1}})
    sh("conclave backup create; conclave rooms delete lab")
    sh(f"conclave backup restore-room --project {tenant.name} --room lab --to lab")

    assert sh("conclave room streams get lab answer").strip() == "half"
    assert "paid" in str(tenant("GET rooms/lab/jobs/prompts-1:step?step=plan&values=text"))
    until("the job in its pool", lambda: sh.json("conclave pools get prompts")["ready"] == 1)
    sh("conclave room jobs cancel lab prompts-1")
    assert tenant("GET rooms/lab/streams/answer")["stream"]["state"] == "STREAM_STATE_CANCELLED"


def test_import_counts_the_same_bytes_as_the_quota(tenant, sh):
    for number in range(30):
        tenant(f"PUT rooms/lab/files/{number}", b"x" * 100)
    quota = f"conclave quota set --project {tenant.name} --room copy --stored-bytes"
    sh(f"conclave rooms export lab lab.room; {quota} 2999")
    sh.refused("conclave rooms import copy lab.room", "QUOTA_EXCEEDED")
    sh(f"{quota} 3000; conclave rooms import copy lab.room")


def test_project_gets_its_settings_back_and_its_keys_only_with_the_switch(platform, tenant, sh):
    operator = "unset CONCLAVE_TOKEN; conclave"
    restore = f"conclave backup restore-project --project {tenant.name}"
    sh("conclave room sql create lab shop; conclave room sql run lab shop 'CREATE TABLE t AS SELECT 4711'")
    sh(f"conclave webhooks create all --url {platform.outside.url} --events room.created")
    spec = {"metadata": {"name": "courier"}, "external": {"url": platform.outside.url}}
    tenant("POST rooms/-/services", {"source": {"text": json.dumps(spec)}})
    secret = tenant(f"POST {tenant.rest}/secrets", {"name": "login", "type": "keys", "data": {"user": "ada"}})
    sh(f"{operator} quota set --project {tenant.name} --rooms 1; conclave participants revoke eve --project {tenant.name}")
    sh("conclave pools configure agent --per-group 5")
    sh(f"{operator} backup create; conclave projects delete {tenant.name} --yes")

    report = sh.json(restore)
    assert report["restored"] == ["lab"] and ["--with-keys" in warning for warning in report["warnings"]] == [True]
    assert tenant.status(tenant.key, "GET rooms/lab") == 401
    report = sh.json(f"{restore} --with-keys")
    assert (report["restored"], report["present"], report["warnings"]) == ([], ["lab"], [])
    until("the key", lambda: tenant.status(tenant.key, "GET rooms/lab") == 200)
    assert "4711" in sh("conclave room sql run lab shop 'SELECT * FROM t'")
    assert tenant("GET rooms/-/webhooks/all")["webhook"]["settings"]["paused"]
    assert tenant("GET rooms/-/services/courier")["service"]["paused"]
    assert secret["id"] in str(tenant(f"GET {tenant.rest}/secrets"))
    assert "eve" in sh(f"conclave revocations --project {tenant.name}")
    assert sh.json("conclave pools settings agent")["per_group"] == 5
    sh.refused("conclave rooms create second", "QUOTA_EXCEEDED")

    sh(f"{operator} projects delete {tenant.name} --yes")
    sh.variables["CONCLAVE_TOKEN"] = platform.cluster.token
    Tenant(platform, tenant.name)
    sh.refused(restore, "--into-existing")


def test_runs_that_were_due_follow_their_setting_after_both_kinds_of_restore(cluster):
    def runs(room, missed):
        listed = json.loads(cluster.gateways[0].fetch(f"/v1/rooms/{room}/schedules/{missed}/runs", cluster.token)[1])
        return [(seconds(run["scheduleTime"]), run["state"]) for run in reversed(listed.get("runs", []))]

    def seconds(text):
        return datetime.fromisoformat(text).timestamp()

    cluster.start(CONCLAVE_BACKUP_REPOSITORY="backups")
    cluster.sh("conclave rooms create lab")
    create = "conclave schedules create lab {0} --queue {0} --text due --every 2s --grace 1s --missed {0}"
    due = {missed: seconds(cluster.sh.json(create.format(missed))["next_run_time"]) for missed in ["all", "one", "skip"]}
    cluster.sh("conclave backup create")
    cluster.restore()
    until("two missed runs", lambda: time.time() > due["skip"] + 3)
    cluster.add_worker()
    cluster.sh("conclave backup restore-room --room lab --to copy")
    for missed, first in due.items():
        cluster.sh(f"conclave schedules resume copy {missed}")
        for room in ["lab", "copy"]:
            until("two runs", lambda room=room, missed=missed: len(runs(room, missed)) > 1)
            earliest, (second, _), *_ = runs(room, missed)
            assert earliest == (first, "STATE_SKIPPED" if missed == "skip" else "STATE_SENT")
            assert (round(second - first) == 2) == (missed == "all")


def test_large_room_comes_back_from_a_backup_of_three_hosts_by_each_kind_of_restore(cluster):
    files = 30 if in_full_form("restores: a room of 300 MiB") else 4
    cluster.start(hosts=3, shards=8, CONCLAVE_BACKUP_REPOSITORY="backups", CONCLAVE_GATEWAY_BACKUP_REPOSITORY="backups")
    cluster.add_worker()
    sh, gateway = cluster.sh, cluster.gateways[0]
    sh.limit_seconds = 240
    sh("conclave rooms create lab")
    content = {f"scan-{number}": os.urandom(10 << 20) for number in range(files)}
    for path, data in content.items():
        cluster.put("lab", path, data)
    sh("conclave backup create; conclave rooms delete lab")

    def is_whole(room):
        whole = cluster.files(room) == content
        sh(f"conclave rooms delete {room}")
        return whole

    sh("conclave backup restore-room --room lab --to copy")
    assert is_whole("copy")
    sh("conclave backup restore-project --project default")
    assert is_whole("lab")
    operator = sh("unset CONCLAVE_TOKEN; conclave keys create --operator")
    request = {"project": "default", "room": "lab", "newRoom": "console"}
    assert gateway.fetch("/v1/backups/latest:restoreRoom", operator, "POST", request)[0] == 200

    def ended_task():
        task = json.loads(gateway.fetch("/v1/backups", operator)[1])["task"]
        return task.get("endTime") and task

    assert not until("the console's restore", ended_task, sh.limit_seconds).get("error")
    assert is_whole("console")


def test_restore_of_an_earlier_backup_keeps_what_a_later_one_has_revoked(cluster):
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="backups")
    sh, gateway = cluster.sh, cluster.gateways[0]
    sh("conclave rooms create lab")
    keys = {name: sh("unset CONCLAVE_TOKEN; conclave keys create") for name in ["kept", "revoked"]}
    owner = {"CONCLAVE_TOKEN": keys["kept"]}
    tokens = {name: sh(f"conclave token create --name {name}") for name in ["stays", "leaves", "loses-token"]}
    create = "conclave room keys create lab --scope rooms.read --name"
    room_keys = {name: sh(f"{create} {name}", **owner) for name in ["old-bot", "bot"]}
    invite = sh(f"{create} guest --invite", **owner)
    monday = sh.json("conclave backup create")["id"]
    sh(f"conclave keys revoke {keys['revoked'].split('_')[1]}; conclave participants revoke leaves", **owner)
    sh(f"printf %s {tokens['loses-token']} | conclave token revoke --file -; conclave room keys revoke lab 1", **owner)
    guest = sh(f"conclave room keys redeem {invite}")
    sh("conclave backup create")

    cluster.restore(f"--backup {monday}")
    credentials = keys | tokens | room_keys | {"guest": guest}
    working = [name for name, credential in credentials.items() if gateway.fetch("/v1/rooms/lab", credential)[0] == 200]
    assert working == ["kept", "stays", "bot", "guest"]
    assert not sh.succeeds(f"conclave room keys redeem {invite}")
    assert not (sh.folder / "data-0").stat().st_mode & 0o007
