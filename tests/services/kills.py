"""Kills workers while they start and stop services. Needs the cluster for itself."""

import os

import engine
from cluster import lasting, until

ROUNDS = 6
# The parts of `containers.folder` that belong to Conclave's processes, and to no container.
OWN_FOLDERS = ("helpers/", "mounts/locks/", "mounts/toolbox/")


def kill_at_the_next_change(cluster, cause):
    """Kills the worker as soon as the engine shows that it has begun its work."""

    before = engine.containers()
    cause()
    until("the worker is at work", lambda: engine.containers() != before, 0.01)
    cluster.replace_worker()


def each_runs_once(cluster):
    def settled():
        statuses = [cluster.status("kills", name) for name in ("own", "shared")]
        if any(status["state"] != "STATE_RUNNING" for status in statuses):
            return False
        listed = sorted(container["id"] for container in cluster.containers("kills"))
        return listed == sorted(status["containerId"] for status in statuses) and list(engine.containers().values()) == [True] * 2

    until("each service runs once", settled, 0.3)


def wait_until_files_are_gone(cluster, allowed):
    (root,) = (cluster.folder / "containers").iterdir()

    def left():
        paths = [os.path.relpath(os.path.join(folder, name), root) for folder, _, names in os.walk(root) for name in names]
        return [path for path in paths if not path.startswith(allowed)]

    try:
        until("no file is left", lambda: not left())
    except AssertionError as error:
        raise AssertionError(left()) from error


def killed_workers_leave_each_service_once_and_then_nothing(cluster):
    for run in cluster.active_runs("-"):
        cluster.post(f"-/runs/{run['id']}:end")
    until("the engine is empty", lambda: not engine.containers(), 0.3)
    cluster.post("kills")
    cluster.deploy("kills", "own", container=lasting(storage={"files": [{"path": "/a", "text": "a"}], "room": [{"path": "/data"}]}))
    cluster.deploy("-", "shared", container=lasting())
    kill_at_the_next_change(cluster, lambda: cluster.post("kills/participants", lease="300s"))
    # The goal changes while the killed worker's start is unfinished.
    cluster.post("kills/services/own:restart")
    each_runs_once(cluster)
    for number in range(ROUNDS):
        kill_at_the_next_change(cluster, lambda number=number: cluster.deploy("-", "shared", container=lasting(f"echo {number}")))
        kill_at_the_next_change(cluster, lambda: (cluster.end_run("kills"), cluster.post("kills/runs")))
        kill_at_the_next_change(cluster, lambda: cluster.post("kills/services/own:restart"))
        each_runs_once(cluster)
    kill_at_the_next_change(cluster, lambda: cluster.end_run("kills"))
    until("no container is left", lambda: not engine.containers(), 0.3)
    for name in ("own", "shared"):
        cluster.wait_for("kills", name, "STOPPED")
    cluster.cli("services delete - shared")
    # Files without a container are found by a check that runs once a minute.
    wait_until_files_are_gone(cluster, (*OWN_FOLDERS, "copies/"))
    # The copies for the next start go once their rooms are erased.
    for room in cluster.cli("rooms list"):
        cluster.raw("DELETE", room["name"].removeprefix("rooms/") + "?purge=true")
    wait_until_files_are_gone(cluster, OWN_FOLDERS)
