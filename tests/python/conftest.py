import pytest
from harness import Cluster


@pytest.fixture
def cluster(tmp_path):
    """A cluster that the test has yet to start."""
    cluster = Cluster(tmp_path)
    yield cluster
    cluster.close()
