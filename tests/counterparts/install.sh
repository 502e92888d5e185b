#!/bin/bash
# Installs another maker's program into an empty folder: `install.sh NAME FOLDER`. `cargo xtask test` calls it.
set -euo pipefail
folder=$2

from_conda_forge() {
    micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$folder" "$@"
}

install_keycloak() {
    mvn --batch-mode --quiet org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
        -Dartifact=org.keycloak:keycloak-quarkus-dist:26.7.3:tar.gz -DoutputDirectory=.
    tar --extract --strip-components=1 --directory "$folder" --file ./*.tar.gz
}

install_minio() {
    from_conda_forge minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41
}

install_podman-5() {
    from_conda_forge podman=5.8.2 aardvark-dns=1.16.0
}

# Unpacks Debian's package and the libraries that the machine lacks. An installation would replace its mail server.
install_postfix() {
    apt-get install --simulate --no-install-recommends postfix | awk '$1 == "Inst" && $2 ~ /^lib/ { print $2 }' |
        xargs apt-get download postfix
    for package in ./*.deb; do dpkg-deb --extract "$package" "$folder"; done
}

install_traefik() {
    from_conda_forge traefik=3.7.1
}

downloads=$(mktemp -d)
trap 'rm -r "$downloads"' EXIT
cd "$downloads"
mkdir -p "$folder"
"install_$1"
