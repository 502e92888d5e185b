#!/bin/bash
# shellcheck disable=SC1091 # Sourced files are found at run time.
# A shell, or a command, where the cluster's addresses lead to it, and where kubectl and helm are: `enter.sh kubectl get pods`.
set -euo pipefail
. "$(dirname "$(readlink -f "$0")")/common.sh"
exec nsenter --net=/run/netns/conclave-control -- "${@:-bash}"
