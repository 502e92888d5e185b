#!/bin/sh
# Installs the last commit with the manual's command, and checks both programs: sh install.sh [FLAGS OF CARGO]
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
if ! git -C "$root" diff --quiet HEAD -- Cargo.toml Cargo.lock crates proto; then
    echo "the sources have changes that are not committed, which cargo would not install" >&2
    exit 1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$work"
CARGO_INSTALL_ROOT=$work cargo install --locked --git "file://$root" conclave-cli conclave-tables "$@"
sh "$root/tests/release/programs.sh" "$work/bin"
