#!/bin/bash
# shellcheck disable=SC1091 # Sourced files are found at run time.
# Makes a claim of the class `disks`, whose volume has a file system of its own that a test can fill or freeze.
# `disk.sh NAMESPACE CLAIM MIB` prints a path to that file system. Its content ends with the nodes.
# `disk.sh --delete` removes all such volumes, once their claims are gone.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
. "$here/common.sh"
disks="$CONCLAVE_KUBERNETES/disks"

on_each_node() {
    local node
    for node in "$CONCLAVE_KUBERNETES"/node-*; do
        node=$(basename "$node")
        ! is_up "$node" || nsenter --target "$(holder "$node")" --mount "$@"
    done
}

if [ "$1" = --delete ]; then
    "$here/enter.sh" kubectl delete persistentvolumes --selector conclave/disk
    # Removing a folder ends the mounts that other namespaces have on it, which frees the loop device.
    rm -rf "$disks"
    exit
fi

mkdir -p "$disks"
folder=$(mktemp --directory "$disks/XXXXXXXX")
name=disk-$(basename "${folder,,}")
truncate --size "$3M" "$folder.img"
mkfs.ext4 -q -m 0 -E lazy_journal_init=1 "$folder.img"
# All mounts share one loop device, which keeps the file until the last of them ends.
on_each_node mount --no-mtab --options loop,noinit_itable "$folder.img" "$folder"
rm "$folder.img"

"$here/enter.sh" kubectl apply --filename - >&2 <<OBJECTS
apiVersion: v1
kind: PersistentVolume
metadata: {name: $name, labels: {conclave/disk: ""}}
spec:
  storageClassName: disks
  capacity: {storage: $3Mi}
  accessModes: [ReadWriteOnce]
  local: {path: $folder}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $2, namespace: $1}
spec: {storageClassName: disks, volumeName: $name, accessModes: [ReadWriteOnce], resources: {requests: {storage: $3Mi}}}
OBJECTS
echo "/proc/$(holder node-1)/root$folder"
