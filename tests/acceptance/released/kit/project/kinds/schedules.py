"""Schedules of each timing, their past runs, and the jobs of their next runs."""

from collections.abc import Iterator

from ...expect import differences, moment
from ..client import ROOM, Client, Json, wait_for
from ..outside import Outside
from ..readings import Recorder

ITEM = {"content_type": "text/plain", "headers": {"task": "report"}}
SETTINGS = {**ITEM, "body": b"tick", "grace": "90s", "annotations": {"owner": "ada"}}
# Number of items in each schedule's queue an hour later.
ITEM_COUNTS = {"interval": 2, "time": 1, "watermark": 2, "paused": 1}


def create(client: Client, schedule: str, **settings: object) -> None:
    settings = {**SETTINGS, "queue": schedule, **settings}
    client.rpc("ScheduleService/CreateSchedule", name=f"{ROOM}/schedules/{schedule}", settings=settings)


def write(client: Recorder) -> Json:
    create(client, "interval", interval="2400s", once=True, missed_runs="MISSED_RUNS_ALL")
    create(client, "paused", cron="5 9 * * MON", time_zone="Europe/Berlin", paused=True, missed_runs="MISSED_RUNS_SKIP")
    create(client, "skipping", cron="0 9 29 2 *", paused=True, skip_if_waiting=True)
    for schedule in ("interval", "paused"):
        client.rpc("ScheduleService/RunSchedule", name=f"{ROOM}/schedules/{schedule}")
    create(client, "time", time=moment(client.cluster.now() + 1800).isoformat())
    # This one runs now and in 40 minutes. Its pending job holds the watermark of the first run.
    first = moment(client.cluster.now() + 5)
    cron = f"{first.second} {first.minute},{(first.minute + 40) % 60} * * * *"
    create(client, "watermark", cron=cron, grace="5s")
    wait_for("the first run", lambda: client.items("watermark"))

    client.read("ScheduleService/ListSchedules", parent=ROOM).transient().imported(
        "uid", "room_uid", "create_time", "paused", "next_run_time", "last_run", "last_item", "etag", "creator"
    )
    client.read("ScheduleService/ListSchedules", parent="rooms/-", id="paused")
    for schedule in ("paused", "watermark"):
        client.read("ScheduleService/ListScheduleRuns", parent=f"{ROOM}/schedules/{schedule}").growing("number")
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    for schedule, count in ITEM_COUNTS.items():
        yield from compare_items(client, schedule, count)
    run = client.rpc("ScheduleService/RunSchedule", name=f"{ROOM}/schedules/paused")["run"]
    yield from differences({"number": "2", "state": "STATE_SENT"}, run, path="manual run")


def compare_items(client: Client, schedule: str, count: int) -> list[str]:
    wait_for(f"the pending job of the schedule `{schedule}`", lambda: len(client.items(schedule)) >= count)
    return differences([{**ITEM, "body": "tick"}] * count, client.items(schedule), path=schedule)
