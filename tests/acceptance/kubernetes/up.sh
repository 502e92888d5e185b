#!/bin/bash
# shellcheck disable=SC1091 # Sourced files are found at run time.
# Brings up Kubernetes on this machine: a control plane and three nodes, each in namespaces of its own.
# Again after a reboot, or for a node that was killed: what is up stays as it is.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
. "$here/common.sh"
nodes=${NODES:-3}

has_all() {
    local program
    for program; do
        command -v "$program" >/dev/null || return 1
    done
}

install_programs() {
    local program packages=()
    for program in containerd /usr/lib/cni/ptp:containernetworking-plugins iptables nft:nftables ipset openssl buildah mmdebstrap; do
        command -v "${program%:*}" >/dev/null || packages+=("${program#*:}")
    done
    if [ "${#packages[@]}" -gt 0 ]; then
        apt-get update
        DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends "${packages[@]}"
    fi
    if ! has_all kubelet etcd coredns helm; then
        micromamba create --yes --quiet --prefix "$CONCLAVE_KUBERNETES/programs" --channel conda-forge \
            kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm etcd coredns
    fi
    # For network policies: bridges and routes know nothing of them.
    if ! command -v kube-router >/dev/null; then
        GOBIN="$CONCLAVE_KUBERNETES/programs/bin" go install github.com/cloudnativelabs/kube-router/v2/cmd/kube-router@v2.1.0
    fi
}

# One certificate is all that is needed here: the authority, the servers and the administrator.
# It is not marked as an authority, because rustls refuses those as the certificates of servers.
make_certificate() {
    local certificate="$CONCLAVE_KUBERNETES/certificate.pem" key="$CONCLAVE_KUBERNETES/key.pem"
    openssl req -x509 -newkey rsa:2048 -noenc -days 3650 -subj "/O=system:masters/CN=administrator" \
        -addext "subjectAltName=IP:127.0.0.1,IP:10.89.0.1,IP:10.96.0.1,DNS:kubernetes.default.svc" \
        -addext "basicConstraints=critical,CA:FALSE" \
        -keyout "$key" -out "$certificate" 2>/dev/null
    kubectl config set-cluster here --server=https://127.0.0.1:6443 --certificate-authority="$certificate" --embed-certs
    kubectl config set-credentials administrator --client-certificate="$certificate" --client-key="$key" --embed-certs
    kubectl config set-context here --cluster=here --user=administrator
    kubectl config use-context here
}

# The control plane has a bridge, and each node a link to it. Nothing leads to this machine's own network.
make_network() {
    local number peer
    [ -e /run/netns/conclave-control ] || {
        ip netns add conclave-control
        ip -n conclave-control link set lo up
        ip -n conclave-control link add nodes type bridge
        ip -n conclave-control address add 10.89.0.1/24 dev nodes
        ip -n conclave-control link set nodes up
    }
    for number in $(seq "$nodes"); do
        # One that was lost has its link still, switched off.
        [ ! -e "/run/netns/conclave-node-$number" ] || { ip -n conclave-control link set "node-$number" up && continue; }
        ip netns add "conclave-node-$number"
        ip -n "conclave-node-$number" link set lo up
        ip -n "conclave-node-$number" link add eth0 type veth peer name "node-$number" netns conclave-control
        ip -n "conclave-node-$number" address add "10.89.0.1$number/24" dev eth0
        ip -n "conclave-node-$number" link set eth0 up
        ip -n "conclave-node-$number" route add default via 10.89.0.1
        ip -n conclave-control link set "node-$number" master nodes up
    done
    # Each node is the way to its pods; the first is the way to the services, too.
    for number in $(seq "$nodes"); do
        for peer in control $(seq --format node-%g "$nodes"); do
            [ "$peer" = "node-$number" ] || ip -n "conclave-$peer" route replace "10.244.$number.0/24" via "10.89.0.1$number"
        done
    done
    ip -n conclave-control route replace 10.96.0.0/16 via 10.89.0.11
}

# What a part starts ends with its holder, for which it has process ids of its own.
start() {
    ! is_up "$1" || return 0
    mkdir -p "$CONCLAVE_KUBERNETES/$1"
    setsid nsenter --net="/run/netns/conclave-$1" unshare --mount --uts --pid --fork --kill-child --mount-proc \
        bash "$here/${1%-*}.sh" "$1" </dev/null >>"$CONCLAVE_KUBERNETES/$1/log" 2>&1 &
    echo $! >"$CONCLAVE_KUBERNETES/$1/pid"
}

within_minutes() {
    for _ in {1..120}; do
        ! "$here/enter.sh" "$@" >/dev/null 2>&1 || return 0
        sleep 1
    done
    "$here/enter.sh" "$@"
}

mkdir -p "$CONCLAVE_KUBERNETES"
install_programs
[ -e "$KUBECONFIG" ] || make_certificate
make_network
for part in control $(seq --format node-%g "$nodes"); do start "$part"; done
for number in $(seq "$nodes"); do
    # A node that was lost may still count as ready: it has to answer, too.
    within_minutes kubectl get --raw "/api/v1/nodes/node-$number/proxy/healthz"
    within_minutes kubectl wait --for=condition=Ready "node/node-$number" --timeout=2s
done
"$here/enter.sh" kubectl get nodes
