#!/bin/sh
# Generates Python modules and their type stubs from the public protos, then lints and type-checks the programs.
set -eu
.venv/bin/python -m grpc_tools.protoc -I ../../../proto --python_out=. --pyi_out=. --grpc_python_out=. \
    ../../../proto/conclave/v1/*.proto
.venv/bin/ruff check --no-cache ./*.py
.venv/bin/mypy --cache-dir=/dev/null ./*.py
