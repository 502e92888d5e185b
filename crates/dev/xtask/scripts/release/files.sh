#!/bin/bash
# Collects the files to publish, and writes their checksums.
set -euo pipefail
find "$RELEASE"/{image,packages,chart,libraries} -maxdepth 1 -type f -exec ln {} . \;
files=(*)
sha256sum -- "${files[@]}" | tee SHA256SUMS
