"""Starts real Conclave processes for the tests in the folder above, and talks to them as users do.

Like the cluster of `conclave.testing`, a `Cluster` has an `address` and a `token`. It adds what only Conclave's own
tests need: a process for each role, kills and restarts, the operator's commands, and the nodes' logs.
"""

from .cluster import Cluster
from .node import Node, free_address
from .scale import in_full_form
from .shell import Shell
from .sockets import Socket
from .store import Store
from .tenant import Platform, Tenant
from .waiting import until

__all__ = ["Cluster", "Node", "Platform", "Shell", "Socket", "Store", "Tenant", "free_address", "in_full_form", "until"]
