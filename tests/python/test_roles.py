"""Uses all four roles as separate processes, through the command line and the library."""

import asyncio

import pytest
from harness import Cluster, until

import conclave

SQL = "conclave room sql run lab shop"


def test_rows_and_a_due_schedule_survive_a_kill_of_every_node(cluster):
    cluster.start(CONCLAVE_WORKER_LEASE="2s")
    tables = cluster.add_table_server()
    cluster.sh("conclave rooms create lab")
    cluster.sh("conclave room sql create lab shop")
    cluster.sh(f'{SQL} "CREATE TABLE item AS SELECT 4711 AS cents"')
    cluster.sh("conclave schedules create lab tick --queue jobs --every 1s --json [7]")
    nodes = [*cluster.hosts, *cluster.gateways, tables]
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
    cluster.add_worker()

    assert "4711" in until("the row", lambda: cluster.sh.attempt(f"{SQL} 'SELECT * FROM item'").stdout)
    received = []

    async def note(job, _tx):
        received.append(job.data)

    async def work():
        async with asyncio.timeout(60), conclave.connect(cluster.address, cluster.token) as client:
            await (await client.room("lab")).queue("jobs").work(note, limit=1)

    asyncio.run(work())
    assert received == [[7]]


def test_panic_in_a_log_fails_the_test(tmp_path):
    cluster = Cluster(tmp_path)
    cluster.spawn("host", "echo thread main panicked").process.wait()
    with pytest.raises(AssertionError, match="host-0"):
        cluster.close()
