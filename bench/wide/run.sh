#!/bin/sh
# Installs both libraries as a user would, and passes its arguments to main.py. `cargo xtask bench wide` starts it.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
python=$CONCLAVE_PYTHON_LIBRARY/venv/bin/python3
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
mkdir "$folder/python" "$folder/node"
sh "$here/../../clients/python/tests/install.sh" "$python" "$folder/python"
node "$here/../../clients/typescript/test/install.mjs" "$folder/node"
PYTHONPATH=$folder/python/site "$python" -B "$here/main.py" --node-project "$folder/node/app" "$@"
