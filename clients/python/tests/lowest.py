"""Installs the lowest versions that pyproject.toml allows into a folder, unless it has them. Usage: lowest.py FOLDER"""

import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

# Earlier versions have no build for this Python, and compiling them takes too long.
FIRST_BUILDS = {"grpcio": "1.84"}

project = tomllib.loads((Path(__file__).parent.parent / "pyproject.toml").read_text())["project"]
groups = [project["dependencies"], *project["optional-dependencies"].values()]
lowest = dict(need.split(">=") for group in groups for need in group) | FIRST_BUILDS
pins = [f"{name}=={version}" for name, version in lowest.items()]
record = Path(sys.argv[1], "pins.txt")
if not record.exists() or record.read_text().split() != pins:
    shutil.rmtree(record.parent, ignore_errors=True)
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", record.parent, *pins], check=True)
    record.write_text("\n".join(pins))
