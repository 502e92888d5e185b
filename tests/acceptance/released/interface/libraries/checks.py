"""Runs the frozen programs on the latest release's libraries, and on those of the checkout."""

import contextlib
import json
import os
import tempfile
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from kit.api import LATEST, LISTS
from kit.cluster import Cluster
from kit.report import Report

from . import sources
from .python import PythonLibrary
from .typescript import TypeScriptLibrary

Library = PythonLibrary | TypeScriptLibrary
# A build for each language and version, or the reason for which there is none.
Builds = dict[tuple[type[Library], str], Future[Library] | str]

KINDS = (PythonLibrary, TypeScriptLibrary)
CHECKOUT = "the checkout"


@contextlib.contextmanager
def building(source: Path | None) -> Iterator[Builds]:
    """Builds the libraries one by one in the background, because the other checks mostly wait."""
    with tempfile.TemporaryDirectory(prefix="conclave-") as folder, ThreadPoolExecutor(1) as pool:
        yield {
            (kind, version): obstacle(kind, source, version) or pool.submit(build, kind, source, version, folder)
            for kind in KINDS
            for version in (LATEST, CHECKOUT)
        }


def obstacle(kind: type[Library], source: Path | None, version: str) -> str | None:
    if not source:
        return "no --source was given"
    if not os.environ.get(kind.VARIABLE):
        return f"{kind.VARIABLE} is not set"
    if version != CHECKOUT and not sources.has_commit(source, version):
        return f"the git history lacks {version}"
    return None


def build(kind: type[Library], source: Path, version: str, parent: str) -> Library:
    folder = Path(tempfile.mkdtemp(dir=parent))
    if version == CHECKOUT:
        sources.copy_checkout(source, kind.SOURCES, folder)
    else:
        sources.copy_release(source, version, kind.SOURCES, folder)
    library = kind(folder, Path(os.environ[kind.VARIABLE]).absolute())
    library.build()
    return library


def collect(source: Path) -> dict[str, object]:
    """Returns the lists of public names for a new release."""
    for kind in KINDS:
        if reason := obstacle(kind, source, CHECKOUT):
            raise SystemExit(reason)
    with tempfile.TemporaryDirectory(prefix="conclave-") as folder:
        return {kind.LIST: build(kind, source, CHECKOUT, folder).names() for kind in KINDS}


def check(report: Report, builds: Builds, cluster: Cluster) -> None:
    variables = {
        "CONCLAVE_ADDRESS": cluster.address,
        "CONCLAVE_TOKEN": cluster.token("ada", "--scope", "admin", "--scope", "mesh"),
        "CONCLAVE_GATEWAY_HOSTS": ",".join(cluster.plan["hosts"]),
        "CONCLAVE_CLUSTER_TOKEN": cluster.plan["cluster_token"],
        "CONCLAVE_BIN": str(cluster.binary),
    }

    def programs(library: Future[Library]) -> list[str]:
        library.result().run_programs(LISTS / "programs", variables)
        return []

    def names(library: Future[Library]) -> list[str]:
        released = json.loads((LISTS / f"{library.result().LIST}.json").read_text())
        return list(library.result().breaks(released))

    with ThreadPoolExecutor(2) as pool:
        results = {}
        for kind in KINDS:
            for version, attempt in ((LATEST, programs), (CHECKOUT, programs), (CHECKOUT, names)):
                title = f"interface, {kind.LANGUAGE} library of {version}: {attempt.__name__}"
                library = builds[kind, version]
                if isinstance(library, str):
                    report.skip(title, library)
                else:
                    results[title] = pool.submit(attempt, library)
        for title, result in results.items():
            with report.part(title):
                report.check(title, result.result())
