"""Builds the Python library's wheel, and runs programs on it."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

from . import signatures
from .processes import run


class PythonLibrary:
    LANGUAGE = "Python"
    SOURCES = "clients/python"
    VARIABLE = "CONCLAVE_PYTHON_LIBRARY"
    LIST = "python_names"

    def __init__(self, folder: Path, packages: Path) -> None:
        self.folder = folder
        self.python = packages / "venv/bin/python3"
        self.site = folder / "site"

    def build(self) -> None:
        sources = self.folder / self.SOURCES
        run(sources, self.python, "-m", "hatchling", "build", "--target", "wheel", "--directory", self.folder)
        [wheel] = self.folder.glob("*.whl")
        shutil.unpack_archive(wheel, self.site, "zip")

    def run_programs(self, programs: Path, variables: dict[str, str]) -> None:
        self._run(programs / "python/main.py", **variables)

    def names(self) -> dict[str, signatures.Members]:
        return json.loads(self._run(Path(__file__).with_name("list_python_names.py")))

    def breaks(self, released: dict[str, signatures.Members]) -> Iterator[str]:
        # The released paths are looked up, so a class may move to another module if the old one imports it.
        found = self._run(Path(__file__).with_name("list_python_names.py"), *released)
        return signatures.breaks(json.loads(found), released)

    def _run(self, *arguments: str | Path, **variables: str) -> str:
        # An empty PYTHONOPTIMIZE keeps the programs' assertions on.
        return run(
            self.folder, self.python, "-B", *arguments, PYTHONPATH=str(self.site), PYTHONOPTIMIZE="", **variables
        )
