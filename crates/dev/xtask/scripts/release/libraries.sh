#!/bin/bash
# Builds the Python library's wheel and source archive, and the npm package. A copy keeps the checkout unchanged.
set -euo pipefail
output=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cd "$CHECKOUT"
git ls-files -z --cached --others --exclude-standard clients/{python,typescript} proto docs/errors.md LICENSE |
    tar --create --null --files-from - --ignore-failed-read | tar --extract --directory "$work"

cd "$work/clients/python"
cp ../../LICENSE .
"$CONCLAVE_PYTHON_LIBRARY/venv/bin/python3" -B -m hatchling build --directory "$output"

ln -s "$CONCLAVE_TYPESCRIPT_LIBRARY/node_modules" "$work"
cd "$work/clients/typescript"
npm pack --offline --loglevel=error --pack-destination "$output"
