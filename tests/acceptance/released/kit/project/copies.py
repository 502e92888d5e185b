"""Makes and checks the copies of the project: a room archive and two backup repositories, all in the data folder."""

import json
import secrets
import shutil
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ..cluster import Cluster
from ..expect import differences
from .check import problems_of, readings_of
from .client import PROJECT, ROOM, Client, Json, wait_for
from .readings import Reading
from .restored import Restored

if TYPE_CHECKING:
    from ..stores import Opened

ROOM_ARCHIVE = "lab.room"
# `conclave dev` serves the plain repository through ClusterService.
PLAIN = "backups"
ENCRYPTED = "encrypted-backups"
# The folder of a repository with the second copies of manifests.
SPARES = "spares"
KEY_FILE = "backup-key"
# The encrypted repository has a backup from before this entry, and an incremental one with it.
MARKER = f"{ROOM}/state/second-backup"


def flags(cluster: Cluster, repository: str) -> list[str]:
    key = ["--key-file", str(cluster.folder / KEY_FILE)] if repository == ENCRYPTED else []
    return ["--repository", str(cluster.folder / repository), *key]


def backup(cluster: Cluster, repository: str, *arguments: str) -> str:
    return cluster.operator("backup", *arguments, *flags(cluster, repository))


def listed(cluster: Cluster, repository: str, *arguments: str) -> Any:
    return json.loads(backup(cluster, repository, "list", "--output", "json", *arguments))


def contents(cluster: Cluster, repository: str) -> list[Json]:
    return [
        {"backup": row, "rooms": listed(cluster, repository, "--backup", row["id"])}
        for row in listed(cluster, repository)
    ]


def write(cluster: Cluster, project: Json) -> Json:
    client = Client(cluster, project["key"])
    client.command("rooms", "export", "lab", cluster.folder / ROOM_ARCHIVE, "--secrets")
    operator = Client(cluster, project["operator_key"])
    operator.rpc("ClusterService/StartBackup")
    wait_for("the backup", lambda: "end_time" in operator.rpc("ClusterService/ListBackups")["task"])
    served = Reading("backups", "rpc", "ClusterService/ListBackups", {}).ignoring("repository").record(operator)
    (cluster.folder / KEY_FILE).write_text(secrets.token_urlsafe(32))
    backup(cluster, ENCRYPTED, "create")
    client.rpc("StateService/PutEntry", name=MARKER, value=b"yes")
    backup(cluster, ENCRYPTED, "create")
    if not all(any((cluster.folder / name / SPARES).iterdir()) for name in (PLAIN, ENCRYPTED)):
        raise ValueError("a backup has no second copy of its manifest")
    return {"served": served, "repositories": {name: contents(cluster, name) for name in (PLAIN, ENCRYPTED)}}


def check(place: "Opened", project: Json) -> None:
    """Needs a clock that stands a minute after the writing."""
    for name, step in (
        ("the room archive is imported whole", import_room),
        ("backups are listed and verified", list_and_verify),
        ("a room is restored whole from the plain backup, by its second copies if it has any", restore_room),
        ("the cluster is restored whole from the encrypted, incremental backup", restore_cluster),
        ("a further backup is taken, and outlasts the pruning of the old ones", back_up_again),
    ):
        with place.report.part(f"{place.title}: {name}"):
            place.check(name, step(place.cluster, project))


def compare_imported(client: Client, project: Json) -> list[str]:
    readings = [reading for reading in readings_of(project) if reading.changed_by_import is not None]
    return problems_of(client, readings, after_import=True)


def import_room(cluster: Cluster, project: Json) -> list[str]:
    client = Client(cluster, project["operator_key"]).create_project("imported")
    client.command("rooms", "import", "lab", cluster.folder / ROOM_ARCHIVE)
    return compare_imported(client, project)


def list_and_verify(cluster: Cluster, project: Json) -> Iterator[str]:
    yield from Reading(**project["copies"]["served"]).compare(Client(cluster, project["operator_key"]))
    for repository, expected in project["copies"]["repositories"].items():
        yield from differences(expected, contents(cluster, repository), path=repository)
        for entry in expected:
            backup(cluster, repository, "verify", "--backup", entry["backup"]["id"])


def restore_room(cluster: Cluster, project: Json) -> list[str]:
    client = Client(cluster, project["operator_key"]).create_project("restored")
    source = ["--project", PROJECT, "--room", "lab"]
    repository = without_manifests(cluster) if (cluster.folder / PLAIN / SPARES).exists() else PLAIN
    backup(cluster, repository, "restore-room", *source, "--to-project", "restored", "--to", "lab")
    return compare_imported(client, project)


def without_manifests(cluster: Cluster) -> str:
    """Copies the plain repository, and damages the first copy of each manifest."""
    copy = shutil.copytree(cluster.folder / PLAIN, cluster.folder / "damaged-backups")
    for manifest in (copy / "backups").iterdir():
        manifest.write_bytes(b"damaged")
    return copy.name


def restore_cluster(cluster: Cluster, project: Json) -> list[str]:
    with Restored(cluster) as restored:
        restored.start_from(flags(cluster, ENCRYPTED))
        client = Client(restored, project["key"])
        wait_for("the entry of the second backup", lambda: client.rpc("StateService/GetEntry", name=MARKER))
        wait_for("the table server", lambda: client.rpc("DatabaseService/ListDatabases", parent=ROOM))
        # A restore makes revisions jump ahead, and state cannot be read at those before the jump.
        readings = [reading for reading in readings_of(project) if reading.target != "HistoryService/ListPastEntries"]
        problems = problems_of(client, readings)
        client.rpc("ScheduleService/RunSchedule", name=f"{ROOM}/schedules/paused")
        return problems + restored.errors()


def back_up_again(cluster: Cluster, project: Json) -> Iterator[str]:
    backup(cluster, PLAIN, "create")
    yield from differences(2, len(listed(cluster, PLAIN)), path="backups")
    backup(cluster, PLAIN, "prune", "--keep-last", "1")
    yield from differences(1, len(listed(cluster, PLAIN)), path="backups after pruning")
    backup(cluster, PLAIN, "verify")
