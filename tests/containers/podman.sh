#!/bin/bash
# Runs a command beside a Podman engine of its own: `podman.sh COMMAND...`. Needs root.
#
# Both run in new network, mount and process namespaces, which have no route to the outside and end with the command.
# The command finds the Docker API at $DOCKER_HOST, a `podman` for the same engine, and the image localhost/busybox:1.
# A registry on 127.0.0.1:5000 may use plain HTTP.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin"
if [ $$ != 1 ]; then
    exec unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0" "$@"
fi

ip link set lo up
# Podman's state stays in the namespace.
for folder in /run /dev/shm /var/lib; do mount -t tmpfs none "$folder"; done
state=/var/lib/engine
mkdir -p $state/image/{bin,tmp} $state/networks
export CONTAINERS_CONF=$state/containers.conf CONTAINERS_STORAGE_CONF=$state/storage.conf
export CONTAINERS_REGISTRIES_CONF=$state/registries.conf DOCKER_HOST=unix:///run/engine.sock
# The default runtime, crun, refuses a machine that mixes both versions of cgroups.
cat >$CONTAINERS_CONF <<END
[containers]
default_ulimits = []
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "cni"
network_config_dir = "$state/networks"
END
cat >$CONTAINERS_STORAGE_CONF <<END
[storage]
driver = "overlay"
graphroot = "$state/storage"
runroot = "/run/storage"
END
cat >$CONTAINERS_REGISTRIES_CONF <<END
[[registry]]
location = "127.0.0.1:5000"
insecure = true
END

cp /bin/busybox $state/image/bin
chroot $state/image /bin/busybox --install -s /bin
tar -C $state/image -c . | podman import --quiet --change 'ENV PATH=/bin' - localhost/busybox:1 >/dev/null
podman system service --time 0 $DOCKER_HOST >$state/log 2>&1 &
until [ -S /run/engine.sock ]; do
    kill -0 $! || { cat $state/log >&2 && exit 1; }
    sleep 0.02
done

# Containers that end with the namespace would leave their cgroups behind.
trap 'podman rm --all --force --time 0 >/dev/null 2>&1 || true' EXIT
trap 'exit 143' TERM INT
"$@" <&0 &
wait $!
