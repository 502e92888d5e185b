#!/bin/bash
# Runs a command beside a container engine of its own: `[TEST_ENGINE=podman] engine.sh COMMAND...`. Needs root.
#
# Both run in new network, mount and process namespaces, which have no route to the outside and end with the command.
# The command finds the Docker API at $DOCKER_HOST, its client as $TEST_ENGINE, and the image localhost/busybox:1.
# A registry on 127.0.0.1:5000 may use plain HTTP. The group 4242 may use Docker. Python finds `engine.py`.
# Podman is the machine's own, or the one that tests/counterparts/install.sh has put into $CONCLAVE_PODMAN.
set -euo pipefail
export PATH="$PATH:/usr/sbin:/sbin" TEST_ENGINE=${TEST_ENGINE:-docker} DOCKER_HOST=unix:///run/engine.sock
if [ $$ != 1 ]; then
    exec unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0" "$@"
fi
state=/var/lib/engine
PYTHONPATH=$(dirname "$(realpath "$0")")
export PYTHONPATH

start_docker() {
    unset DOCKER_CONTEXT
    export DOCKER_BUILDKIT=0
    # Hides the machine's own settings.
    [ ! -d /etc/docker ] || mount -t tmpfs none /etc/docker
    dockerd --data-root $state/storage --group 4242 --host $DOCKER_HOST >$state/log 2>&1 &
}

start_podman() {
    export CONTAINERS_CONF=$state/containers.conf CONTAINERS_STORAGE_CONF=$state/storage.conf
    local network='network_backend = "cni"' helpers=
    if [ -n "${CONCLAVE_PODMAN:-}" ]; then
        PATH=$CONCLAVE_PODMAN/bin:$PATH
        network=$'network_backend = "netavark"\nfirewall_driver = "iptables"'
        helpers="helper_binaries_dir = ['$CONCLAVE_PODMAN/lib/podman', '$CONCLAVE_PODMAN/bin', '/usr/libexec/podman']"
    fi
    # The default runtime, crun, refuses a machine that mixes both versions of cgroups.
    # By default, Podman 5 raises the limits of a build, which fails where root lacks CAP_SYS_RESOURCE.
    cat >$CONTAINERS_CONF <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
$helpers
[network]
$network
network_config_dir = "$state/networks"
END
    cat >$CONTAINERS_STORAGE_CONF <<END
[storage]
driver = "overlay"
graphroot = "$state/storage"
runroot = "/run/storage"
END
    cat >$state/registries.conf <<END
[[registry]]
location = "127.0.0.1:5000"
insecure = true
END
    # Podman 5.8 pushes with this file, whatever CONTAINERS_REGISTRIES_CONF names.
    mount --bind $state/registries.conf /etc/containers/registries.conf
    env --chdir=$state podman system service --time 0 $DOCKER_HOST >$state/log 2>&1 &
}

ip link set lo up
# The engine's state stays in the namespace.
for folder in /run /dev/shm /var/lib; do mount -t tmpfs none "$folder"; done
mkdir -p $state/image/{bin,tmp} $state/networks
"start_$TEST_ENGINE"
until [ -S /run/engine.sock ]; do
    kill -0 $! || { cat $state/log >&2 && exit 1; }
    sleep 0.02
done
cp /bin/busybox $state/image/bin
chroot $state/image /bin/busybox --install -s /bin
tar -C $state/image -c . | "$TEST_ENGINE" import --change 'ENV PATH=/bin' - localhost/busybox:1 >/dev/null

# Containers that end with the namespace would leave their cgroups behind.
trap '{ "$TEST_ENGINE" ps -q | xargs "$TEST_ENGINE" kill || true; "$TEST_ENGINE" container prune -f || true; } >/dev/null 2>&1' EXIT
trap 'exit 143' TERM INT
"$@" <&0 &
wait $!
