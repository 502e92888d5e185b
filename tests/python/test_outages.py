"""Lists and backs up a cluster in which some groups have no majority, and reads streams after a restore."""

import asyncio
import itertools
import json

from harness import until

import conclave

ROOMS = {f"r{number}" for number in range(24)}


def failing(cluster, command, reason):
    done = cluster.sh.attempt(f"conclave {command} --output json")
    assert done.returncode == 1 and reason in done.stderr, done
    return json.loads(done.stdout)


def start(cluster):
    cluster.start(hosts=4, shards=8, CONCLAVE_BACKUP_REPOSITORY="backups", CONCLAVE_CLUSTER_GROUPS_PER_HOST="per-shard")
    cluster.sh.limit_seconds = 120
    cluster.sh(";".join(f"conclave rooms create {room}; conclave room queue send {room} q --text x" for room in ROOMS))


def kill_two_hosts(cluster, *, of_metadata):
    """Leaves some groups with a majority, and some without. Returns the two hosts."""
    groups = [set(group["hosts"]) for group in cluster.sh.json("conclave status --groups") if group["shards"]]
    voters = {host["host"] for host in cluster.sh.json("conclave status") if host["metadata"]}
    for pair in itertools.combinations(cluster.hosts, 2):
        addresses = {host.address for host in pair}
        if (addresses <= voters) == of_metadata and len({addresses <= group for group in groups}) == 2:
            for host in pair:
                host.kill()
            return pair
    raise AssertionError(f"no such pair: {groups}")


async def read_with_library(cluster):
    async with conclave.connect(cluster.address, cluster.token) as client:
        skipped = []
        rooms = {room.name.removeprefix("rooms/") async for room in client.rooms(on_unreachable=skipped.append)}
        return rooms, skipped, list((await client.queue("q").describe(partial=True)).unreachable)


def test_listings_and_backups_serve_the_rest_and_never_pass_for_whole(cluster):
    start(cluster)
    whole = cluster.sh.json("conclave backup create")["id"]
    lost = kill_two_hosts(cluster, of_metadata=False)

    served = {room["name"].removeprefix("rooms/") for room in failing(cluster, "rooms list", "lacks the rooms of")}
    assert set() < served < ROOMS
    pool = failing(cluster, "pools get q", "lacks the rooms of")
    down = pool["unreachable"]
    assert pool["ready"] == len(served)
    assert asyncio.run(read_with_library(cluster)) == (served, down, down)
    assert cluster.sh.json(f"conclave pools get q --rooms {min(served)}")["ready"] == 1
    status, answer = cluster.gateways[0].fetch("/v1/rooms", cluster.token)
    assert status == 503 and down[0] in answer.decode()

    made = failing(cluster, "backup create --wait 1s", "is partial")
    partial = made["id"]
    assert (made["unreachable"], made["rooms"]) == (down, len(served))
    assert [backup["unreachable"] for backup in cluster.sh.json("conclave backup list")] == [[], down]
    assert failing(cluster, f"backup verify --backup {partial}", "is partial")["problems"] == []
    assert cluster.sh.json("conclave backup verify")["id"] == whole
    assert cluster.sh.json("conclave backup prune --keep-last 1")["kept"] == [whole, partial]
    restore = f"conclave backup restore --backup {partial} --data new --listen {lost[0].address}"
    for command in [restore, f"conclave backup restore-room --backup {partial} --room {min(served)} --to copy"]:
        cluster.sh.refused(command, "--accept-losses")

    for host in lost:
        host.start()
    until("a whole listing", lambda: cluster.sh.succeeds("conclave rooms list"))
    key = cluster.sh("unset CONCLAVE_TOKEN; conclave keys create --operator")

    def last_good_time():
        return json.loads(cluster.gateways[0].fetch("/v1/cluster", key)[1]).get("cluster", {}).get("lastBackupTime")

    assert until("the last good backup", last_good_time) == cluster.sh.json("conclave backup list")[0]["time"]

    cluster.stop()
    assert cluster.sh.json(f"{restore} --accept-losses")["unreachable"] == down
    cluster.spawn("host", f"conclave host --data new --listen {lost[0].address}")
    cluster.gateways[0].start()
    listed = until("the restored rooms", lambda: cluster.sh.attempt("conclave rooms list --output json").stdout)
    assert {room["name"].removeprefix("rooms/") for room in json.loads(listed)} == served


def test_backup_without_the_metadata_group_says_so(cluster):
    start(cluster)
    kill_two_hosts(cluster, of_metadata=True)
    served = failing(cluster, "rooms list", "lacks the rooms of")
    made = failing(cluster, "backup create --wait 1s", "may lack the latest projects")
    assert (made["unreachable"][-1], made["rooms"]) == ("metadata", len(served))


def test_reader_of_lost_appends_starts_anew_and_a_live_reader_goes_on(cluster):
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="backups")
    cluster.sh("conclave rooms create lab; conclave room streams append lab log 'Pay '; conclave backup create")
    for path in ["log", "later"]:
        cluster.sh(f"conclave room streams append lab {path} 'Ada 10'")
    cluster.restore()

    async def read():
        async with conclave.connect(cluster.address, cluster.token) as client:
            room = await client.room("lab")
            live = room.stream("log").follow()
            assert (await anext(live)).text == "Pay "
            for path in ["log", "later"]:
                await room.stream(path).append("Bob 2500 euros")
            resumed = [room.stream("log").follow(offset=10), room.stream("later").follow(offset=6)]
            return [(piece.text, piece.restarted) for piece in [await anext(reader) for reader in [live, *resumed]]]

    assert asyncio.run(read()) == [("Bob 2500 euros", False), ("Pay Bob 2500 euros", True), ("Bob 2500 euros", True)]
