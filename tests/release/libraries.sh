#!/bin/bash
# Installs the libraries' packages as users do, and runs the programs of the kit `released` on them.
# shellcheck source=common.sh
. "$CHECKOUT/tests/release/common.sh"
wheel=$RELEASE/libraries/conclave_client-$VERSION-py3-none-any.whl
pins=$CHECKOUT/clients/python/tests/requirements.txt
cd "$work"

python3 -m venv venv
pip=(venv/bin/pip --quiet --disable-pip-version-check)
"${pip[@]}" install --no-compile "$wheel"
venv/bin/python3 -c 'import conclave, conclave.blocking, conclave.testing'
cmp venv/lib/*/site-packages/conclave_client-*/licenses/LICENSE "$CHECKOUT/LICENSE"
"${pip[@]}" wheel --no-deps "$RELEASE/libraries/conclave_client-$VERSION.tar.gz"
cmp ./*.whl "$wheel"
"${pip[@]}" install --no-compile --constraint "$pins" "${wheel}[documents,fsspec,langgraph]" langgraph

mkdir app
cd app
echo '{"type": "module"}' >package.json
echo '{"compilerOptions": {"target": "es2022", "module": "nodenext", "types": ["node"], "strict": true, "skipLibCheck": true}}' >tsconfig.json
npm=(npm install --ignore-scripts --no-audit --no-fund --loglevel=error)
"${npm[@]}" "$RELEASE/libraries/conclave-client-$VERSION.tgz"
node --input-type=module --eval 'import "conclave-client"'
cmp node_modules/conclave-client/LICENSE "$CHECKOUT/LICENSE"
tools=()
for name in typescript zod react react-dom @types/node @types/react; do
    tools+=("$name@$(node --print "require('./node_modules/conclave-client/package.json').devDependencies['$name']")")
done
"${npm[@]}" "${tools[@]}"

with_cluster() {
    isolated env -i PATH="$PATH" HOME="$work" TMPDIR="$work" CONCLAVE_BIN="$programs/conclave" \
        bash "$tests/release/with-cluster.sh" "$@"
    echo "passed: $*"
}

for kit in "$tests"/acceptance/released/interface/*/programs; do
    with_cluster "$work/venv/bin/python3" -B "$kit/python/main.py"
    cp "$kit"/typescript/* .
    node_modules/.bin/tsc
    with_cluster node main.js
done
