#!/bin/sh
# Installs the last commit with the manual's command, and checks both programs: sh install.sh
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
if ! git -C "$root" diff --quiet HEAD -- Cargo.toml Cargo.lock crates proto; then
    echo "the sources have changes that are not committed, which a clone would not have" >&2
    exit 1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$work"
# Without a release to take the programs from, the command compiles them.
export CARGO_INSTALL_ROOT="$work" CONCLAVE_RELEASE="$work/no-release"
(git clone --depth 1 "file://$root" conclave && cd conclave && cargo xtask install)
rm -rf conclave
sh "$root/tests/release/programs.sh" "$work/bin"
