#!/bin/bash
# Makes the archive and the Debian package from the image's programs.
set -euo pipefail
image=$RELEASE/image
sh "$CHECKOUT/deploy/package/build.sh" "$image"/programs/{conclave,conclave-tables} "$image/THIRD-PARTY-LICENSES" \
    "$(uname -m)-unknown-linux-gnu" "$PWD"
