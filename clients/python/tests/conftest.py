"""Fixtures. The tests use the cluster of CONCLAVE_ADDRESS and CONCLAVE_TOKEN, each in a room of its own."""

import asyncio
import inspect
import uuid

import pytest

import conclave.blocking
from conclave.blocking._loop import run

TEST_SECONDS = 60


def pytest_pyfunc_call(pyfuncitem):
    """Runs asynchronous tests on the event loop of the blocking client, so that one client serves all tests."""
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}
    run(asyncio.wait_for(test(**arguments), TEST_SECONDS))
    return True


@pytest.fixture(scope="session")
def blocking_client():
    with conclave.blocking.connect() as client:
        yield client


@pytest.fixture
def blocking_room(blocking_client):
    room = blocking_client.room(f"python-{uuid.uuid4().hex}", create=True)
    yield room
    room.delete()


@pytest.fixture
def client(blocking_client):
    return blocking_client._inner


@pytest.fixture
def room(blocking_room):
    return blocking_room._inner
