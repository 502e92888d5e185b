"""Tests programs: with a throwaway cluster, or their handlers without any."""

from conclave.testing._cluster import Cluster, cluster
from conclave.testing._room import BlockingFakeRoom, FakeRoom

__all__ = ["BlockingFakeRoom", "Cluster", "FakeRoom", "cluster"]
