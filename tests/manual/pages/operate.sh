#!/bin/bash
# Checks the pages for operators. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

# Checks that a gateway accepts a configuration file. The doctor's other findings depend on the machine.
gateway_accepts() {
    { conclave doctor gateway --config "$1" || true; } | tee -a printed | grep -E 'ok +configuration'
}

page_configuration() {
    gateway_accepts 1.toml
}

# Makes the certificates that the pages expect under /etc/conclave, in the current folder. All nodes share one.
make_certificates() {
    local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc)
    mkdir node
    ln -s node gateway
    "${new[@]}" -subj /CN=ca -keyout node/ca.key -out node/ca.crt
    "${new[@]}" -subj /CN=node -keyout node/tls.key -out node/tls.crt -CA node/ca.crt -CAkey node/ca.key \
        -addext basicConstraints=CA:FALSE -addext "subjectAltName=$(echo IP:127.0.1.{1,2,3,4,9} | tr ' ' ,)"
}

# The page's machine 10.0.0.N is 127.0.1.N here, and has the file hostN.toml.
page_operations() {
    left_out 1 'builds the program and needs the image'
    unset "${!CONCLAVE_@}"
    export CONCLAVE_CLUSTER_SHARDS=1 CONCLAVE_TLS_CA=node/ca.crt
    make_certificates
    openssl rand -hex 32 > token
    sed -i 's|10\.0\.0\.|127.0.1.|g; s|/etc/conclave/||g; s|0.0.0.0:7080|127.0.1.9:7080|' ./*.sh 1.toml
    for n in 1 2 3 4; do
        sed -E "/^(listen|advertise)/s|[0-9.]+:7100|127.0.1.$n:7100|; s|/var/lib/conclave|data$n|" 1.toml > host$n.toml
    done
    # Each line has a terminal of its own. The doctor's verdict depends on the machine.
    serve example 2 conclave.toml host1.toml $'\nconclave host' ' || true; conclave host' $'\n' ' & '
    for n in 2 3; do serve conclave host --config host$n.toml; done
    eventually prints 'ok +configuration'
    example 4 'curl ' 'eventually curl --cacert node/ca.crt --cert node/tls.crt --key node/tls.key ' http: https:
    example 3 'conclave token' 'eventually conclave token'

    CONCLAVE_TOKEN=$(eventually conclave token create --name ada --scope admin --scope secrets)
    export CONCLAVE_TOKEN CONCLAVE_ADDRESS=https://127.0.1.9:7080
    eventually conclave rooms create studio
    eventually conclave room messaging history studio
    conclave room sync insert studio notes 'Keep this.'
    conclave room secrets put studio db/password hunter2
    conclave room queue send studio jobs resize
    example 7
    grep 'Keep this' notes.json
    grep hunter2 db-password
    grep resize jobs-ready.json

    serve example 5 conclave.toml host4.toml
    eventually sh -c 'conclave node list | grep 127.0.1.4'
    example 6 conclave 'eventually conclave'
    prints '127.0.1.1:7100 was removed'
}

page_recovery() {
    export CONCLAVE_GATEWAY_HOSTS=127.0.0.1:7100
    serve conclave host --data backup --listen 127.0.0.1:7100 --initial-hosts 127.0.0.1:7100 --shards 1
    CONCLAVE_TOKEN=$(eventually conclave token create --name ada)
    # A host signs tokens before it has created its shard.
    serve conclave gateway --listen 127.0.0.1:7280
    eventually conclave rooms create kept --address http://127.0.0.1:7280
    stop
    cp -a backup survivor
    printf '[host]\ndata = "survivor"\nlisten = "127.0.0.1:7100"\n' > host.toml
    example 1
    example 2
    cp ~/token cluster-token
    unset CONCLAVE_CLUSTER_TOKEN
    serve example 3
    eventually conclave rooms create drill --address http://127.0.0.1:7280
    stop
}

# Runs an example that starts a node beside the hosts, until the node logs the given words.
start_node() {
    unset CONCLAVE_CLUSTER_TOKEN
    serve example 1 10.0.0.1:7100,10.0.0.2:7100,10.0.0.3:7100 "$CONCLAVE_GATEWAY_HOSTS" /etc/conclave/token ~/token
    eventually prints "$1"
    stop
}

page_table_servers() {
    start_node 'table server is serving'
}

page_workers() {
    start_node 'worker is following all shards'
}
