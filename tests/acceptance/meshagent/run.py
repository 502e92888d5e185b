#!/usr/bin/env python3
"""Drives the unmodified MeshAgent Python SDK against a server; see README.md."""

from kit import main  # noqa: I001

# Each module registers its scenarios; they run in this order.
from scenarios import connect, messaging, queues, sync, storage, toolkits, data  # noqa: F401

if __name__ == "__main__":
    main()
