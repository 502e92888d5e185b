"""Compares databases, tables and memories with the programs that users have. The checks share one cluster."""

import uuid

import pytest
from harness import Cluster, until

import conclave.blocking

pytest.register_assert_rewrite("tables")
from tables.documents import TestDocuments
from tables.migrations import TestMigrations
from tables.queries import TestQueries
from tables.round_trips import TestRoundTrips
from tables.statements import TestStatements

__all__ = ["TestDocuments", "TestMigrations", "TestQueries", "TestRoundTrips", "TestStatements"]


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("tables"))
    cluster.start()
    cluster.add_table_server()
    yield cluster
    cluster.close()


@pytest.fixture
def room(served):
    """A new room, which commands know as `$ROOM`."""
    name = served.sh.variables["ROOM"] = uuid.uuid4().hex
    with conclave.blocking.connect(served.address, served.token) as client:
        yield client.room(name, create=True)


def test_room_of_a_dead_table_server_is_taken_before_its_lease_expires(cluster):
    cluster.start()
    first = cluster.add_table_server()
    cluster.sh("conclave rooms create lab; conclave room sql create lab d")
    second = cluster.add_table_server()
    second.kill()
    until("the end of the lease", lambda: "a silent table server has lost its lease" in first.log())
    assert cluster.sh.json("conclave room sql run lab d 'SELECT 1 AS n'") == [{"n": 1}]
