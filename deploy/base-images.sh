#!/bin/bash
# Makes a base image of the Dockerfile where it cannot be pulled: `base-images.sh IMAGE`. Needs Debian and root.
#
# `debian:RELEASE-slim` is a minimal system from Debian's packages. `rust:VERSION-RELEASE` adds the compilers, this
# machine's Rust toolchain, and the authorities that were added to this machine, which a proxy for crates may need.
set -euo pipefail
image=$1
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

bootstrap() {
    mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io "$@" "$root"
}

settings=(--change 'CMD ["bash"]')
path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
case $image in
    debian:*-slim)
        release=${image#debian:}
        bootstrap --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' "${release%-slim}"
        ;;
    rust:*-*)
        tag=${image#rust:}
        if [[ $(rustc --version) != "rustc ${tag%%-*}"[.\ ]* ]]; then
            echo "$image needs Rust ${tag%%-*} on this machine, which has $(rustc --version)" >&2
            exit 1
        fi
        bootstrap --include=ca-certificates,g++,git,make "${tag#*-}"
        mkdir -p "$root/usr/local/rust" "$root/usr/local/cargo"
        cp -a "$(rustc --print sysroot)"/{bin,lib} "$root/usr/local/rust"
        if [ -d /usr/local/share/ca-certificates ]; then
            cp -rL /usr/local/share/ca-certificates "$root/usr/local/share"
            chroot "$root" update-ca-certificates >/dev/null
        fi
        path=/usr/local/rust/bin:$path
        settings+=(--change 'ENV CARGO_HOME=/usr/local/cargo')
        ;;
    *)
        echo "cannot make $image: the name must be debian:RELEASE-slim or rust:VERSION-RELEASE" >&2
        exit 1
        ;;
esac
rm -f "$root"/etc/{hostname,resolv.conf}
tar --create --numeric-owner --directory "$root" . | docker import "${settings[@]}" --change "ENV PATH=$path" - "$image"
