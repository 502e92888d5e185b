"""Lints and type-checks the Python, TypeScript, JavaScript and shell files of the repository. See README.md."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections import defaultdict
from contextlib import chdir
from pathlib import Path

# Every relative path starts at the root of the repository.
LINT = Path("tests/lint")
SETTINGS = tomllib.loads(Path(__file__).with_name("files.toml").read_text())
SUFFIXES = {
    "python": {".py", ".pyi"},
    "typescript": {".ts", ".tsx", ".mts", ".cts"},
    "javascript": {".js", ".jsx", ".mjs", ".cjs"},
    "shell": {".sh", ".bash"},
}
INTERPRETERS = {"python": rb"python3?", "javascript": rb"node", "shell": rb"(ba|da|k)?sh"}


def copy_repository(destination: Path) -> list[Path]:
    """Copies the files that git tracks or would add, and returns their relative paths."""
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True)
    files = sorted({Path(name) for name in listed.split("\0") if Path(name).is_file()})
    for file in files:
        (destination / file.parent).mkdir(parents=True, exist_ok=True)
        shutil.copy(file, destination / file)
    return files


def language_of(file: Path) -> str | None:
    for language, suffixes in SUFFIXES.items():
        if file.suffix in suffixes:
            return language
    with file.open("rb") as content:
        first_line = content.readline(200)
    for language, interpreter in INTERPRETERS.items():
        if re.match(rb"#! ?/.*\b" + interpreter + rb"\b", first_line):
            return language
    return None


def is_listed(file: Path, setting: str) -> bool:
    return any(re.search(pattern, file.as_posix()) for pattern in SETTINGS[setting])


def sources_by_project(files: list[Path], configuration: str) -> dict[Path, list[str]]:
    """Groups the files to type-check by the nearest folder with the configuration file, or else by their own folder."""
    projects = defaultdict(list)
    for file in files:
        if is_listed(file, "typed-tests") or not is_listed(file, "tests"):
            project = next((folder for folder in file.parents if (folder / configuration).is_file()), file.parent)
            projects[project].append(str(file.absolute()))
    return projects


def run(*command: str | Path, folder: Path = Path()) -> bool:
    """Runs a checker and returns whether it passed. Prints its findings with paths from the repository's root."""
    try:
        result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    except OSError as error:
        print(f"cannot run {command[0]}: {error}")
        return False
    if result.returncode != 0:
        print((result.stdout + result.stderr).replace(f"{Path.cwd()}/", "").strip())
    return result.returncode == 0


def ruff(files: list[Path]) -> bool:
    return run(sys.executable, "-m", "ruff", "check", "--config", LINT / "ruff.toml", "--", *files)


def shellcheck(files: list[Path]) -> bool:
    command = ["shellcheck", "--norc", "--external-sources", "--source-path=SCRIPTDIR", "--format=gcc"]
    results = [run(*command, *SETTINGS["shellcheck"].get(file.as_posix(), []), "--", file) for file in files]
    return all(results)


def eslint(files: list[Path]) -> bool:
    return run("node_modules/.bin/eslint", "--config", LINT / "eslint.config.mjs", "--max-warnings=0", "--", *files)


def mypy(files: list[Path]) -> bool:
    passed = True
    for folder, script in SETTINGS["python-generators"].items():
        if Path(folder, script) in files and (packages := os.environ.get(SETTINGS["python-packages"][folder])):
            passed &= run(f"{packages}/venv/bin/python3", Path(folder, script))
    for project, sources in sources_by_project(files, "pyproject.toml").items():
        configuration = "pyproject.toml" if (project / "pyproject.toml").is_file() else ""
        options = ["--strict", "--scripts-are-modules", "--show-absolute-path", f"--config-file={configuration}"]
        # The projects share a cache, so that mypy reads the standard library once.
        options.append(f"--cache-dir={Path.cwd()}/.mypy_cache")
        if variable := SETTINGS["python-packages"].get(project.as_posix()):
            if variable not in os.environ:
                print(f"{project}: set {variable} to the folder in which its packages are installed")
                passed = False
                continue
            options.append(f"--python-executable={os.environ[variable]}/venv/bin/python3")
        passed &= run(sys.executable, "-m", "mypy", *options, *sources, folder=project)
    return passed


def tsc(files: list[Path]) -> bool:
    command = "node_modules/.bin/tsc"
    # Notices a missing compiler even when no file needs it.
    passed = run(command, "--version")
    for project, sources in sources_by_project(files, "tsconfig.json").items():
        base = (project if (project / "tsconfig.json").is_file() else LINT) / "tsconfig.json"
        configuration = project / "tsconfig.sources.json"
        configuration.write_text(json.dumps({"extends": str(base.absolute()), "files": sources, "include": []}))
        passed &= run(command, "--strict", "--noEmit", "--project", configuration)
    return passed


def check(files: list[Path]) -> bool:
    code = defaultdict(list)
    for file in files:
        if not is_listed(file, "generated"):
            code[language_of(file)].append(file)
    results = []
    for checker, selected in [
        (ruff, code["python"]),
        (shellcheck, code["shell"]),
        (eslint, code["javascript"] + code["typescript"]),
        (tsc, [file for file in code["typescript"] if not is_listed(file, "typed-by-build")]),
        (mypy, code["python"]),
    ]:
        passed = checker(selected)
        print("ok" if passed else "FAIL", checker.__name__, flush=True)
        results.append(passed)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return all(results)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", type=Path, help="folder in which the packages of tests/lint are installed")
    packages = parser.parse_args().packages.resolve()
    # Node looks for packages in the folders above a file. A copy can have them there, and the checkout stays clean.
    with tempfile.TemporaryDirectory(prefix="conclave-lint-") as copy:
        files = copy_repository(Path(copy))
        with chdir(copy):
            Path("node_modules").symlink_to(packages / "node_modules")
            return 0 if check(files) else 1


if __name__ == "__main__":
    sys.exit(main())
