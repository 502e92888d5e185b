"""Compares the project of an opened archive with its readings, and works with it."""

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from .client import Client, Json
from .kinds import KINDS
from .readings import Reading

if TYPE_CHECKING:
    from ..stores import Opened


def readings_of(project: Json) -> list[Reading]:
    return [Reading(**stored) for stored in project["readings"]]


def problems_of(client: Client, readings: Iterable[Reading], after_import: bool = False) -> list[str]:
    return [problem for reading in readings for problem in reading.compare(client, after_import)]


def all_readings(place: "Opened", project: Json) -> None:
    """Needs a clock that stands a minute after the writing."""
    client = Client(place.cluster, project["key"])
    for kind in project["notes"]:
        readings = [reading for reading in readings_of(project) if reading.kind == kind]
        place.check(f"{kind}: {len(readings)} readings", problems_of(client, readings))


def lasting_readings(place: "Opened", project: Json) -> None:
    readings = [reading for reading in readings_of(project) if not reading.is_transient]
    problems = problems_of(Client(place.cluster, project["key"]), readings)
    place.check(f"{len(readings)} readings that time does not change", problems)


def use(place: "Opened", project: Json) -> None:
    """Needs a clock that stands an hour after the writing. Kinds run side by side, because many wait for jobs."""
    client = Client(place.cluster, project["key"])
    with ThreadPoolExecutor(4) as pool:
        results = {
            kind: pool.submit(list, KINDS[kind].use(client, notes, place.outside))
            for kind, notes in project["notes"].items()
        }
        for kind, result in results.items():
            name = f"{kind}: can be worked with"
            with place.report.part(f"{place.title}: {name}"):
                place.check(name, result.result())
