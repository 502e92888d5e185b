#!/bin/sh
# Usage: install.sh PYTHON FOLDER
# Builds the wheel, and installs it into FOLDER/site together with a copy of these tests. PYTHON must have the packages
# of requirements.txt. The build runs in a copy, so the checkout stays unchanged.
set -eu
python=$1
folder=$(cd "$2" && pwd)
root=$(cd "$(dirname "$0")/../../.." && pwd)

mkdir -p "$folder/build/clients"
cp -R "$root/proto" "$root/docs" "$folder/build"
cp -R "$root/clients/python" "$folder/build/clients"
cd "$folder/build/clients/python"
"$python" -m hatchling build --target wheel --directory "$folder/dist"
"$python" -m pip install --quiet --disable-pip-version-check --no-index --no-deps --target "$folder/site" "$folder"/dist/*.whl
cp -R "$root/clients/examples/desk" "$folder"
cp README.md "$folder/build/docs/python-readme.md"
cp "$root/README.md" "$folder/build/docs/readme.md"
mv tests "$folder/build/docs" "$folder"
cd "$folder"
rm -r build
