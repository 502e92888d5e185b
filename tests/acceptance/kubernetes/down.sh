#!/bin/bash
# shellcheck disable=SC1091 # Sourced files are found at run time.
# Ends the cluster, or one node of it (`down.sh node-2`), as a loss of power would: when up.sh runs again, volumes, images
# and objects are there. `down.sh --delete` ends the cluster and removes them, and the programs, too.
set -euo pipefail
. "$(dirname "$(readlink -f "$0")")/common.sh"

# The first process of a part takes all others with it, and its holder waits for them. Containers leave empty cgroups behind.
end() {
    local container
    ! is_up "$1" || { pkill -KILL --parent "$(holder "$1")" && tail --pid="$(holder "$1")" --follow /dev/null; }
    for container in "$CONCLAVE_KUBERNETES/$1"/var-lib/containerd/io.containerd.runtime.v2.task/k8s.io/*; do
        rmdir /sys/fs/cgroup/{,*/}k8s.io/"$(basename "$container")" 2>/dev/null || true
    done
}

if [[ "${1:-}" = node-* ]]; then
    # First its link: a lost machine closes no connections and refuses none, it is silent.
    ip -n conclave-control link set "$1" down
    end "$1"
    exit
fi
for part in "$CONCLAVE_KUBERNETES"/{node-*,control}; do
    part=$(basename "$part")
    end "$part"
    [ ! -e "/run/netns/conclave-$part" ] || ip netns delete "conclave-$part"
done
rmdir /sys/fs/cgroup/{,*/}k8s.io 2>/dev/null || true
[ "${1:-}" != --delete ] || rm -rf "$CONCLAVE_KUBERNETES"
