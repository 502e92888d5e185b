#!/bin/sh
# Installs the last commit with `cargo install --git`, and checks the binary: sh install.sh [FLAGS OF CARGO]
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$work"
cargo install --locked --git "file://$root" --rev "$(git -C "$root" rev-parse HEAD)" --root "$work" conclave-cli "$@"
CONCLAVE_BIN=$work/bin/conclave node "$root/tests/console/installed.mjs"
