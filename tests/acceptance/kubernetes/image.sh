#!/bin/bash
# shellcheck disable=SC1091 # Sourced files are found at run time.
# Makes the image of deploy/Dockerfile around a binary that was built here, and gives it to every node:
# `image.sh CHECKOUT BINARY TAG...` makes localhost/conclave:TAG. `conclave-tables` lies beside BINARY.
# `image.sh --program FILE TAG` makes localhost/NAME:TAG of this system and the program FILE, whose name is NAME.
set -euo pipefail
. "$(dirname "$(readlink -f "$0")")/common.sh"
work="$CONCLAVE_KUBERNETES/image"
buildah=(buildah --root "$work/store" --runroot "$work/run")

# A file system as an image of one layer: `layer NAME FILES [ENTRYPOINT]`.
layer() {
    ! "${buildah[@]}" inspect --type image "localhost/$1" >/dev/null 2>&1 || return 0
    local container
    container=$("${buildah[@]}" from scratch)
    "${buildah[@]}" add --quiet "$container" "$2" /
    "${buildah[@]}" config --entrypoint "${3:-}" "$container"
    "${buildah[@]}" commit --quiet --rm "$container" "localhost/$1"
}

give() {
    local node
    rm -f "$work/image.tar"
    "${buildah[@]}" push --quiet "localhost/$1" "docker-archive:$work/image.tar:localhost/$1"
    for node in "$CONCLAVE_KUBERNETES"/node-*; do
        nsenter --target "$(holder "$(basename "$node")")" --mount ctr --namespace k8s.io images import "$work/image.tar"
    done
}

mkdir -p "$work/build"

# What holds the network of a pod while its containers come and go.
echo 'int main(void) { for (;;) pause(); }' | cc -static -include unistd.h -x c -o "$work/pause" -
layer pause:1 "$work/pause" '["/pause"]'
give pause:1

# Images stand on packages of this system, not on another image.
[ -e "$work/system.tar" ] || mmdebstrap --quiet --variant=minbase "$(. /etc/os-release; echo "$VERSION_CODENAME")" "$work/system.tar"
layer system:1 "$work/system.tar"

if [ "$1" = --program ]; then
    name=$(basename "$2")
    container=$("${buildah[@]}" from --pull=false localhost/system:1)
    "${buildah[@]}" add --quiet "$container" "$(readlink -f "$2")" "/usr/local/bin/$name"
    "${buildah[@]}" commit --quiet --rm "$container" "localhost/$name:$3"
    give "$name:$3"
    exit
fi

# The first stage of the recipe is the build, which is done.
checkout=$1 binary=$2 tags=("${@:3}")
objcopy --strip-debug "$binary" "$work/build/conclave"
objcopy --strip-debug "$binary-tables" "$work/build/conclave-tables"
sed '/^FROM rust/,/^FROM debian/{/^FROM debian/!d}' "$checkout/deploy/Dockerfile" >"$work/Dockerfile"
# A program of the quick build also needs libraries that are not the system's.
mapfile -t libraries < <(ldd "$binary" "$binary-tables" | awk '$2 == "=>" && $3 !~ "^(/usr)?/lib" { print $3 }' | sort -u)
if [ "${#libraries[@]}" -gt 0 ]; then
    rm -rf "$work/build/libraries"
    install -D --target-directory "$work/build/libraries" "${libraries[@]}"
    sed -i '/^USER /i COPY --from=build /libraries /usr/local/lib\nRUN ldconfig' "$work/Dockerfile"
fi
for tag in "${tags[@]}"; do
    "${buildah[@]}" build --quiet --pull=false --isolation chroot --from localhost/system:1 \
        --build-context "build=$work/build" --build-arg "VERSION=$tag" --file "$work/Dockerfile" --tag "localhost/conclave:$tag" "$work/build"
    give "conclave:$tag"
done
