"""Gives up lost hosts, so that a group without a majority continues from its survivor."""

import itertools
import json

import pytest
from harness import until
from harness.node import free_address

ROOMS = [f"r{number}" for number in range(12)]


def write(cluster, room, text):
    """Returns the write's revision, or None if it has failed."""
    status, answer = cluster.gateways[0].fetch(f"/v1/rooms/{room}/state/note", cluster.token, "PUT", {"text": text})
    return int(json.loads(answer)["revision"]) if status == 200 else None


def is_whole(cluster):
    shards = cluster.sh.json("conclave status --shards")
    is_replicated = all(shard["voters"] == shard["caught_up"] == 3 for shard in shards)
    return is_replicated and not cluster.sh.json("conclave status --moves")


def lose(cluster, hosts):
    """Fills the rooms, kills `hosts`, and returns the command that removes them."""
    for room in ROOMS:
        until("a room", lambda room=room: cluster.sh.succeeds(f"conclave rooms create {room}"))
        until("a write", lambda room=room: write(cluster, room, "kept"))
    until("all replicas", lambda: is_whole(cluster))
    for host in hosts:
        host.kill()
    return f"conclave node remove {' '.join(sorted(host.address for host in hosts))}"


def check_rooms(cluster):
    """Returns for each room whether its revisions have jumped."""
    for room in ROOMS:
        read = f"conclave room state get {room} note"
        assert "kept" in until("a read", lambda read=read: cluster.sh.attempt(read).stdout)
    return [until("a write", lambda room=room: write(cluster, room, "kept")) > 10**15 for room in ROOMS]


def check_return_is_refused(hosts):
    earlier = [len(host.log()) for host in hosts]
    for host in hosts:
        host.start()
    for host, length in zip(hosts, earlier, strict=True):
        assert host.process.wait(60) != 0
        log = host.log()[length:]
        assert "was removed from the cluster" in log
        assert "erased a replica" not in log


@pytest.fixture
def six(cluster):
    cluster.start(hosts=6, shards=8, CONCLAVE_CLUSTER_GROUPS_PER_HOST="1")
    until(
        "five metadata voters", lambda: sum(bool(host["metadata"]) for host in cluster.sh.json("conclave status")) == 5
    )
    return cluster


def test_group_of_shards_continues_from_its_survivor_while_the_others_serve(six):
    until("all replicas", lambda: is_whole(six))
    groups = [set(group["hosts"]) for group in six.sh.json("conclave status --groups")]
    pairs = itertools.combinations(six.hosts, 2)
    lost = next(pair for pair in pairs if sum({host.address for host in pair} <= group for group in groups) == 1)
    remove = lose(six, lost)
    assert f"`{remove}`" in six.sh.attempt("conclave status").stderr
    six.sh.refused(remove, "add --accept-data-loss")
    running = next(host for host in six.hosts if host not in lost)
    six.sh.refused(f"{remove} {running.address} --accept-data-loss", f"stop {running.address} for good")
    six.sh.refused(f"conclave node remove {lost[0].address} --accept-data-loss", f"remove {lost[1].address} too")

    six.sh(f"{remove} --accept-data-loss")
    six.sh(f"{remove} --accept-data-loss")
    assert not all(check_rooms(six)), "the other groups have not jumped"
    check_return_is_refused(lost)
    until("all replicas", lambda: is_whole(six))
    check_rooms(six)


def test_metadata_group_continues_on_the_last_host_and_empty_replacements_join(cluster):
    cluster.start(hosts=3, shards=4)
    cluster.sh("conclave projects create kept")
    survivor, *lost = cluster.hosts
    remove = lose(cluster, lost)
    cluster.sh.refused(remove, "repeat recent revocations")

    cluster.sh(f"{remove} --accept-data-loss")
    assert all(check_rooms(cluster))
    check_return_is_refused(lost)
    cluster.sh("conclave projects create later")
    assert {"kept", "later"} <= set(cluster.sh("conclave projects list").replace("projects/", "").split())

    cluster.sh("rm -r data-1")
    lost[0].start()
    address = free_address()
    cluster.spawn("host", f"conclave host --listen {address} --data data-new --join {survivor.address}", address)
    until("all replicas", lambda: is_whole(cluster))
    assert all(check_rooms(cluster))
