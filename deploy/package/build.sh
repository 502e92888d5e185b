#!/bin/sh
# Creates a release archive and a Debian package: sh build.sh CONCLAVE CONCLAVE_TABLES LICENCES TARGET FOLDER
# LICENCES is the file with the licences of third-party code. TARGET is the platform name in the archive's file name.
set -eu
program=$1
engine=$2
licences=$3
target=$4
folder=$5
here=$(cd "$(dirname "$0")" && pwd)
version=$("$program" version | sed -n 's/^conclave //p')
# Debian sorts 1.0.0-rc.1 after 1.0.0, but 1.0.0~rc.1 before it.
debian_version=$(echo "$version" | sed 's/-/~/')
architecture=$(dpkg --print-architecture)

# Build in a temporary directory, so that the output folder never holds incomplete files.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
umask 022
cp "$program" "$work/conclave"
cp "$engine" "$work/conclave-tables"

archive=conclave-$version-$target
mkdir "$work/$archive"
install -m 755 "$work/conclave" "$work/conclave-tables" "$work/$archive"
install -m 644 "$here/README.md" "$here/../../LICENSE" "$work/$archive"
install -m 644 "$licences" "$work/$archive/THIRD-PARTY-LICENSES"
tar --create --gzip --file "$work/$archive.tar.gz" --directory "$work" --owner=0 --group=0 --sort=name "$archive"

root=$work/root
install -D -m 755 "$work/conclave" "$root/usr/bin/conclave"
install -m 755 "$work/conclave-tables" "$root/usr/bin"
install -d "$root/usr/lib/systemd/system" "$root/usr/share/doc/conclave" "$root/etc/conclave" "$root/DEBIAN"
install -m 644 "$here"/conclave-*.service "$root/usr/lib/systemd/system"
install -m 644 "$here/conclave.toml" "$root/etc/conclave"
install -m 644 "$here/README.md" "$root/usr/share/doc/conclave"
install -m 644 "$here/../../LICENSE" "$root/usr/share/doc/conclave/copyright"
install -m 644 "$licences" "$root/usr/share/doc/conclave/THIRD-PARTY-LICENSES"
install -m 644 "$here/../conclave.toml" "$root/usr/share/doc/conclave/every-option.toml"
# Each library is required in the oldest version that has all functions which the programs call.
mkdir "$work/debian"
touch "$work/debian/control"
libraries=$(cd "$work" && dpkg-shlibdeps --ignore-missing-info --warnings=0 -O "$root"/usr/bin/*)
installed_kib=$(du --summarize --block-size=1K "$root" | cut -f 1)
install -m 755 "$here/postinst" "$here/prerm" "$root/DEBIAN"
echo /etc/conclave/conclave.toml > "$root/DEBIAN/conffiles"
cat > "$root/DEBIAN/control" <<END
Package: conclave
Version: $debian_version
Architecture: $architecture
Maintainer: Conclave maintainers
Installed-Size: $installed_kib
Depends: adduser, ${libraries#shlibs:Depends=}
Recommends: ca-certificates
Section: net
Priority: optional
Description: self-hosted cluster of rooms
 A room is a place where people, agents and programs work together on live
 documents (Yjs), queues, messages and presence. This package has the program
 for every role, and services for a host, a gateway, a worker and a table server.
END
package=conclave_${debian_version}_$architecture.deb
dpkg-deb --root-owner-group --build "$root" "$work/$package" >/dev/null

mv "$work/$archive.tar.gz" "$work/$package" "$folder"
echo "$folder/$archive.tar.gz"
echo "$folder/$package"
