#!/bin/bash
# Builds the image, or takes the one named $IMAGE. Saves it, and copies its programs and their licences out.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin" DOCKER_BUILDKIT=1
work=$(mktemp -d)
engine='' container=''

clean_up() {
    [ -z "$container" ] || docker rm --volumes "$container" >/dev/null
    [ -z "$engine" ] || { kill "$engine" && wait "$engine"; } || true
    rm -rf --one-file-system "$work"
}
trap clean_up EXIT
trap 'exit 143' HUP INT TERM

fail() {
    echo "$1" >&2
    exit 1
}

# The engine has no bridge, and so leaves the machine's network unchanged. Its build cache stays for the next release.
start_engine() {
    [ "$(id -u)" = 0 ] || fail "no Docker engine answers: start one, set DOCKER_HOST, or run this as root"
    echo "no Docker engine answers; starting one with its data in $ENGINE_DATA"
    unset DOCKER_CONTEXT
    export DOCKER_HOST=unix://$work/socket
    timeout 8h unshare --mount dockerd --host "$DOCKER_HOST" --data-root "$ENGINE_DATA" --exec-root "$work/run" \
        --pidfile "$work/pid" --bridge=none --iptables=false --ip-forward=false --ip-masq=false >"$work/log" 2>&1 &
    engine=$!
    until docker version >/dev/null 2>&1; do
        kill -0 "$engine" 2>/dev/null || fail "dockerd did not start: $(tail -n 5 "$work/log")"
        sleep 0.2
    done
}

# Docker's client 20.10 has BuildKit built in, and later ones need a plugin. A machine may have both.
client_with_buildkit() {
    local client
    while read -r client; do
        if "$client" build --help >/dev/null 2>&1; then echo "$client" && return; fi
    done < <(type -ap docker)
    fail "Docker's client cannot use BuildKit: install its plugin buildx (Debian: docker-buildx)"
}

build() {
    local client debian base network=()
    client=$(client_with_buildkit)
    debian=$(sed -n 's/^ARG DEBIAN=//p' deploy/Dockerfile)
    while read -r _ base _; do
        base=${base/\$\{DEBIAN\}/$debian}
        docker image inspect "$base" >/dev/null 2>&1 || timeout 20m docker pull "$base" ||
            { echo "making $base from Debian's packages" && deploy/base-images.sh "$base"; } </dev/null
    done < <(grep '^FROM ' deploy/Dockerfile)
    docker network inspect bridge >/dev/null 2>&1 || network=(--network host)
    "$client" build "${network[@]}" --progress plain --file deploy/Dockerfile --build-arg "VERSION=$VERSION" --tag "$1" .
}

docker version >/dev/null 2>&1 || start_engine
image=${IMAGE:-conclave:$VERSION}
[ -n "${IMAGE:-}" ] || (cd "$CHECKOUT" && build "$image")

container=$(docker create --network none "$image")
mkdir programs
for program in conclave conclave-tables; do
    docker cp --follow-link "$container:/usr/local/bin/$program" programs
done
docker cp "$container:/usr/share/doc/conclave/THIRD-PARTY-LICENSES" .
found=$(programs/conclave version | sed -n 's/^conclave //p')
[ "$found" = "$VERSION" ] || fail "$image has version $found, but this checkout has $VERSION"
docker save "$image" >"conclave-image-$VERSION.tar"
