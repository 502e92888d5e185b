#!/bin/bash
# Runs a command as a client of `conclave dev`. The cluster ends with the caller's namespace.
set -euo pipefail
log=$(mktemp)
XDG_CONFIG_HOME=$(mktemp -d) "$CONCLAVE_BIN" dev --hosts 1 --shards 1 --data "$(mktemp -d)" >"$log" 2>&1 &
until grep --quiet 'export .*CONCLAVE_CLUSTER_TOKEN' "$log"; do
    kill -0 $! || { cat "$log" && exit 1; }
    sleep 0.1
done
eval "$(grep --only-matching 'export .*CONCLAVE_CLUSTER_TOKEN.*' "$log")"
CONCLAVE_TOKEN=$("$CONCLAVE_BIN" token create --name ada --scope admin --scope mesh)
export CONCLAVE_TOKEN
"$@"
