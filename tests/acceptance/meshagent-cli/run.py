#!/usr/bin/env python3
"""Drives the unmodified MeshAgent command line against a server; see README.md."""

import sys

if __name__ == "__main__":
    # This folder may be read-only, and stays clean where it is not.
    sys.dont_write_bytecode = True

    from kit import main

    # Each module registers its scenarios.
    from scenarios import agents, containers, events, project, room, services  # noqa: F401

    sys.dont_write_bytecode = False
    main()
