"""Copies the sources of a library to a build folder, so that the checkout stays unchanged."""

import shutil
from pathlib import Path

from .processes import ProcessFailure, run

# Inputs of the libraries' code generators.
SHARED_PATHS = ("proto", "docs", "LICENSE")
BUILD_PRODUCTS = shutil.ignore_patterns("node_modules", "dist", "__pycache__", ".venv", "*.tgz")


def has_commit(source: Path, release: str) -> bool:
    """Returns false for a shallow clone, and for a copy without history."""
    try:
        run(source, "git", "cat-file", "-e", f"{release}^{{commit}}")
    except (ProcessFailure, FileNotFoundError):
        return False
    return True


def copy_release(source: Path, release: str, library: str, target: Path) -> None:
    archive = target / "sources.tar"
    run(source, "git", "archive", "--output", archive, release, library, *SHARED_PATHS)
    shutil.unpack_archive(archive, target, filter="data")


def copy_checkout(source: Path, library: str, target: Path) -> None:
    for path in (library, *SHARED_PATHS):
        if (source / path).is_dir():
            shutil.copytree(source / path, target / path, ignore=BUILD_PRODUCTS)
        else:
            shutil.copyfile(source / path, target / path)
