"""Runs all scenarios in the project `shop` of one cluster, and then deletes that project."""

import os
import sys

import bad_archives
import copies
import deletion

from stage import ENVIRONMENT, conclave, stage, start, start_original


def main():
    ENVIRONMENT.update(
        {name: value for name, value in os.environ.items() if name.startswith(("AWS_", "CONCLAVE_CLUSTER_OBJECT"))},
        CONCLAVE_GATEWAY_MAIL_DOMAINS="rooms.test",
        CONCLAVE_GATEWAY_ROUTE_DOMAINS="*.rooms.test",
        CONCLAVE_WORKER_OBJECT_GRACE="0s",
    )
    start_original(1, 2)
    start("tables", "exec conclave tables --tables-cache cache")
    neighbour = ENVIRONMENT["CONCLAVE_TOKEN"]
    conclave("projects create shop")
    ENVIRONMENT["CONCLAVE_TOKEN"] = conclave("keys create --project shop")
    copies.run()
    bad_archives.run()
    deletion.run(neighbour)
    # The worker keeps running until the caller has seen the objects go.
    print("done", flush=True)
    sys.stdin.read()


with stage():
    main()
