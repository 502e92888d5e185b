#!/bin/bash
# Prints how many crates an optimised build may compile at once: one for each core and for each 3 GiB of memory.
# The argument replaces the root of /proc and /sys.
set -euo pipefail
root=${1:-}
bytes=$(($(sed -n 's/^MemTotal: *\([0-9]*\) kB/\1/p' "$root/proc/meminfo") * 1024))
# A container's limit, in cgroup v2 and v1.
for file in "$root"/sys/fs/cgroup/{memory.max,memory/memory.limit_in_bytes}; do
    limit=$(cat "$file" 2>/dev/null || true)
    if [[ $limit =~ ^[0-9]+$ ]] && ((limit < bytes)); then bytes=$limit; fi
done
jobs=$((bytes / (3 << 30))) cores=$(nproc)
echo $((jobs < 1 ? 1 : jobs < cores ? jobs : cores))
