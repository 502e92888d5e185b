"""Backs up into MinIO with Object Lock, and restores after the backup's credential has deleted all that it can.

MinIO and its client contact their maker, so they run only in the suite's namespace, which has nothing but loopback.
"""

import base64
import hashlib
import hmac
import json
import os
import re
import socket
import urllib.error
import urllib.request
import xml.etree.ElementTree as ET
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import quote, urlencode

from stage import (
    COPY,
    ENVIRONMENT,
    HERE,
    ORIGINAL,
    api,
    conclave,
    data,
    fetch,
    log,
    refused,
    stage,
    start,
    start_original,
    until,
)

type Credential = dict[str, str]

ADDRESS = "127.0.0.1:9000"
PROGRAMS = Path(os.environ["CONCLAVE_MINIO"], "bin")
OWNER = {"AWS_ACCESS_KEY_ID": "dummy", "AWS_SECRET_ACCESS_KEY": "dummy-secret"}
RIGHTS = ["GetObject", "PutObject", "ListBucket", "DeleteObject", "DeleteObjectVersion", "ListBucketVersions"]
FILES = {"film": os.urandom(5 << 20), "note": b"small"}


def s3(method: str, path: str, query: dict[str, str], body: str = "", by: Credential = OWNER, **extra: str) -> ET.Element:
    """Signs and sends one request. The empty path is that of STS."""
    time = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
    scope = [time[:8], "us-east-1", "s3" if path else "sts", "aws4_request"]
    payload = hashlib.sha256(body.encode()).hexdigest()
    headers = {name.replace("_", "-"): value for name, value in extra.items()}
    headers |= {"host": ADDRESS, "x-amz-date": time, "x-amz-content-sha256": payload}
    headers["content-md5"] = base64.b64encode(hashlib.new("md5", body.encode()).digest()).decode()
    if token := by.get("AWS_SESSION_TOKEN"):
        headers["x-amz-security-token"] = token
    search, names = urlencode(sorted(query.items()), quote_via=quote), ";".join(sorted(headers))
    lines = [method, f"/{path}", search, *(f"{name}:{headers[name]}" for name in sorted(headers)), "", names, payload]
    signed = ["AWS4-HMAC-SHA256", time, "/".join(scope), hashlib.sha256("\n".join(lines).encode()).hexdigest()]
    key = f"AWS4{by['AWS_SECRET_ACCESS_KEY']}".encode()
    for step in [*scope, "\n".join(signed)]:
        key = hmac.digest(key, step.encode(), "sha256")
    who = f"Credential={by['AWS_ACCESS_KEY_ID']}/{'/'.join(scope)}"
    headers["authorization"] = f"AWS4-HMAC-SHA256 {who}, SignedHeaders={names}, Signature={key.hex()}"
    request = urllib.request.Request(f"http://{ADDRESS}/{path}?{search}", body.encode() or None, headers, method=method)
    with urllib.request.urlopen(request, timeout=60) as response:
        return ET.fromstring(response.read() or "<Empty/>")


def text(element: ET.Element, name: str) -> str:
    return element.findtext(f".//{{*}}{name}", "")


def credential(*rights: str) -> Credential:
    actions = [f"s3:{right}" for right in [*RIGHTS, *rights]]
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::*"}]}
    form = urlencode({"Action": "AssumeRole", "Version": "2011-06-15", "Policy": json.dumps(policy)})
    answer = s3("POST", "", {}, form, content_type="application/x-www-form-urlencoded")
    names = {"ACCESS_KEY_ID": "AccessKeyId", "SECRET_ACCESS_KEY": "SecretAccessKey", "SESSION_TOKEN": "SessionToken"}
    return {f"AWS_{variable}": text(answer, name) for variable, name in names.items()}


def versions(bucket: str) -> list[tuple[str, str]]:
    listing = s3("GET", bucket, {"versions": ""})
    assert text(listing, "IsTruncated") == "false"
    return [(f"{bucket}/{text(found, 'Key')}", text(found, "VersionId")) for found in listing.iterfind("{*}Version")]


def locked_until(path: str) -> datetime:
    return datetime.fromisoformat(text(s3("GET", path, {"retention": ""}), "RetainUntilDate"))


def lock_by_default(bucket: str, mode: str, days: int) -> None:
    rule = f"<Rule><DefaultRetention><Mode>{mode}</Mode><Days>{days}</Days></DefaultRetention></Rule>"
    body = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    s3("PUT", bucket, {"object-lock": ""}, body)


def back_up_twice(bucket: str, by: Credential) -> tuple[dict, dict]:
    """Takes one backup whose locks run out, and one that is locked for a day."""
    s3("PUT", bucket, {}, x_amz_bucket_object_lock_enabled="true")
    ENVIRONMENT.update(by, CONCLAVE_BACKUP_REPOSITORY=f"s3://{bucket}/backups")
    first = data("backup create")
    # A default retention lasts at least a day, so the first backup gets a shorter one object by object.
    for path, version in versions(bucket):
        end = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=5)
        body = f"<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>{end.isoformat()}</RetainUntilDate></Retention>"
        s3("PUT", path, {"retention": "", "versionId": version}, body)
    lock_by_default(bucket, "COMPLIANCE", 1)
    second = data("backup create")
    until(lambda: datetime.now(UTC) > end + timedelta(seconds=1))
    return first, second


def delete_all_that_can_be(bucket: str, by: Credential, *, is_all_locked: bool = False) -> str:
    """Returns the flag that reads the bucket as it was before."""
    before, refusals = datetime.now(UTC), 0
    stored = versions(bucket)
    for path, version in stored:
        try:
            s3("DELETE", path, {"versionId": version}, by=by)
        except urllib.error.HTTPError:
            refusals += 1
    assert refusals > 0 and (refusals == len(stored)) == is_all_locked
    for path in dict(stored):
        s3("PUT", path, {}, "overwritten", by=by)
        s3("DELETE", path, {}, by=by)
    refused("backup list", "try --as-of")
    return f"--as-of {before.isoformat()}"


def reused_parts_get_the_lock_of_the_newest_backup() -> None:
    by = credential("GetObjectRetention", "PutObjectRetention")
    first, second = back_up_twice("extended", by)
    assert second["written_bytes"] < first["written_bytes"] / 10
    conclave("backup prune --keep-last 1")
    end = locked_until(f"extended/backups/backups/{second['id']}")
    kept = [text(found, "Key") for found in s3("GET", "extended", {"list-type": "2"}).iterfind("{*}Contents")]
    assert len(kept) > 5 and all(locked_until(f"extended/{key}") >= end for key in kept)

    # Locks that are longer than the bucket's default, or of another mode, do not stop a backup.
    for mode, days in [("GOVERNANCE", 3), ("COMPLIANCE", 2)]:
        lock_by_default("extended", mode, days)
        newest = data("backup create")
        assert newest["written_bytes"] < first["written_bytes"] / 10
    assert locked_until("extended/backups/conclave-backups.json") > end + timedelta(days=2)

    past = delete_all_that_can_be("extended", by)
    assert data(f"backup list {past}")[-1] == newest
    assert [room["room"] for room in data(f"backup list --backup latest {past}")] == ["lab"]
    assert "is intact" in conclave(f"backup verify {past}")
    refused("backup list --as-of 2020-01-01T00:00:00Z", "a time after a backup")
    refused(f"backup list --repository folder {past}", "this is a folder")
    conclave(f"backup restore-room --room lab --to copy {past}")
    conclave(f"backup restore --data new --listen 127.0.0.1:7200 {past}")
    start("new-host", "exec conclave host --data new --listen 127.0.0.1:7200")
    start("new-gateway", "exec conclave gateway --hosts 127.0.0.1:7200 --listen 127.0.0.1:7280")
    until(lambda: api(COPY, "lab"))
    for room in [f"{ORIGINAL}/v1/rooms/copy", f"{COPY}/v1/rooms/lab"]:
        assert {name: fetch(f"{room}/files/{name}") for name in FILES} == FILES


def parts_are_written_again_if_their_locks_cannot_be_extended(bucket: str, by: Credential) -> None:
    _, second = back_up_twice(bucket, by)
    assert second["written_bytes"] > len(FILES["film"])
    past = delete_all_that_can_be(bucket, by)
    assert "is intact" in conclave(f"backup verify {past}")
    conclave(f"backup restore-file --room lab --path / --to {bucket} {past}")
    assert {name: Path(bucket, name).read_bytes() for name in FILES} == FILES


def recipe_of_the_manual_gives_backups_that_their_credential_cannot_destroy() -> None:
    [recipe] = re.findall(r"(?ms)^```sh\n(mc .*?)^```", (HERE / "../../docs/backup.md").read_text("utf-8"))
    Path("recipe.sh").write_text(recipe.replace("SECRET", "another-dummy"))
    alias = f"MC_HOST_store=http://{':'.join(OWNER.values())}@{ADDRESS}"
    assert start("recipe", f"""exec env -i HOME="$PWD" PATH='{PROGRAMS}' {alias} /bin/sh -e recipe.sh""").wait() == 0
    user = {"AWS_ACCESS_KEY_ID": "conclave", "AWS_SECRET_ACCESS_KEY": "another-dummy", "AWS_SESSION_TOKEN": ""}
    ENVIRONMENT.update(user, CONCLAVE_BACKUP_REPOSITORY="s3://backups")
    first, second = data("backup create --verify 10"), data("backup create --verify 10")
    assert second["written_bytes"] < first["written_bytes"] / 10
    conclave("backup prune --keep-last 1")
    assert [backup["id"] for backup in data("backup list")] == [second["id"]]
    assert locked_until(f"backups/backups/{second['id']}") > datetime.now(UTC) + timedelta(days=29)
    past = delete_all_that_can_be("backups", user, is_all_locked=True)
    conclave(f"backup restore-file --room lab --path / --to rescued {past}")
    assert {name: Path("rescued", name).read_bytes() for name in FILES} == FILES


def bucket_without_versioning_needs_no_right_to_read_locks() -> None:
    s3("PUT", "plain", {})
    ENVIRONMENT.update(credential(), CONCLAVE_BACKUP_REPOSITORY="s3://plain/backups")
    first, second = data("backup create"), data("backup create")
    assert second["written_bytes"] < first["written_bytes"] / 10


def doctor_warns_until_a_rule_removes_former_versions() -> None:
    def warnings() -> str:
        settings = "CONCLAVE_CLUSTER_OBJECT_STORE=s3://extended/files CONCLAVE_GATEWAY_BACKUP_REPOSITORY=s3://rewritten"
        start("doctor", f"{settings} conclave doctor gateway --listen 127.0.0.1:7380").wait()
        assert "can write, read, list and delete" in log("doctor")
        return "".join(line for line in log("doctor").splitlines() if "versioning" in line)

    ENVIRONMENT.update(OWNER, AWS_SESSION_TOKEN="")
    assert "deleted files stay" in (found := warnings()) and "pruned backups stay" in found
    removal = "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>"
    rule = f"<Rule><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>{removal}</Rule>"
    s3("PUT", "extended", {"lifecycle": ""}, f"<LifecycleConfiguration>{rule}</LifecycleConfiguration>")
    assert "deleted files stay" not in (found := warnings()) and "pruned backups stay" in found


def main() -> None:
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "this must run in a namespace with only loopback"
    keys = f"MINIO_ROOT_USER={OWNER['AWS_ACCESS_KEY_ID']} MINIO_ROOT_PASSWORD={OWNER['AWS_SECRET_ACCESS_KEY']}"
    server = f"'{PROGRAMS}/minio' server store --address {ADDRESS}"
    start("minio", f'exec env -i HOME="$PWD" MINIO_UPDATE=off MINIO_BROWSER=off {keys} {server}')
    ENVIRONMENT["AWS_ENDPOINT_URL"] = f"http://{ADDRESS}"
    start_original(1, 2)
    for name, content in FILES.items():
        fetch(f"{ORIGINAL}/v1/rooms/lab/files/{name}", "PUT", content)
    until(credential)
    reused_parts_get_the_lock_of_the_newest_backup()
    parts_are_written_again_if_their_locks_cannot_be_extended("rewritten", credential("GetObjectRetention"))
    parts_are_written_again_if_their_locks_cannot_be_extended("hidden", credential())
    recipe_of_the_manual_gives_backups_that_their_credential_cannot_destroy()
    bucket_without_versioning_needs_no_right_to_read_locks()
    doctor_warns_until_a_rule_removes_former_versions()


with stage():
    main()
