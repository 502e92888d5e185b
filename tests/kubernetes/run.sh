#!/bin/bash
# Builds the Python library and runs main.py with it: `run.sh PYTHON KIT TAG [PART...]`. See README.md.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
sh "$here/../../clients/python/tests/install.sh" "$1" "$folder" >/dev/null
# The trial starts processes while gRPC calls are in flight, and no child uses gRPC.
PYTHONPATH=$folder/site GRPC_ENABLE_FORK_SUPPORT=0 "$1" -B -u "$here/main.py" "${@:2}"
