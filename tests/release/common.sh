# shellcheck shell=bash disable=SC2034 # The scripts of this folder read the variables.
# The start of every check. README.md lists the variables that it gets.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
tests=$CHECKOUT/tests
# The programs from the unpacked archive.
programs=$RELEASE/try-archive/programs
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "$1" >&2
    exit 1
}

# Runs a command in a network that has only loopback. All processes that it starts end with it.
isolated() {
    unshare --net --mount --pid --fork --kill-child --mount-proc sh -c 'ip link set lo up && "$@"' sh "$@"
}

# Loads the image archive into the container engine, and prints the image's name.
load_image() {
    docker load --quiet --input "$RELEASE/image/conclave-image-$VERSION.tar" | sed -n 's/^Loaded image[^:]*: //p'
}
