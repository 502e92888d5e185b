import pytest
from harness import Cluster, Platform, Tenant


@pytest.fixture
def cluster(tmp_path):
    """A cluster that the test has yet to start."""
    cluster = Cluster(tmp_path)
    yield cluster
    cluster.close()


@pytest.fixture(scope="module")
def platform(request, tmp_path_factory):
    """A running cluster that the tests of one file share."""
    cluster = Cluster(tmp_path_factory.mktemp("platform"))
    yield Platform(cluster, has_relay=hasattr(request.module, "NEEDS_RELAY"))
    cluster.close()


@pytest.fixture
def tenant(platform):
    return Tenant(platform)
