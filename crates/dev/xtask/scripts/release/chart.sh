#!/bin/bash
# Packages the chart with the licence, and checks that the result installs this version's image.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export KUBECONFIG=/dev/null

cp --recursive --dereference "$CHECKOUT/helm/conclave" "$work"
cp "$CHECKOUT/LICENSE" "$work/conclave"
"$HELM" package "$work/conclave"
"$HELM" template conclave "conclave-$VERSION.tgz" >"$work/manifests"
grep --quiet "image: .*conclave:$VERSION" "$work/manifests" || { echo "the chart names no image conclave:$VERSION" && exit 1; }
