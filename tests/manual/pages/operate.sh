#!/bin/bash
# Checks the pages for operators. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

# Checks that a gateway accepts a configuration file. The doctor's other findings depend on the machine.
gateway_accepts() {
    { conclave doctor gateway --config "$1" || true; } | tee -a printed | grep -E 'ok +configuration'
}

# Makes the certificates that the pages expect under /etc/conclave, in the current folder. All nodes share one.
make_certificates() {
    local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc)
    mkdir node
    ln -s node gateway
    "${new[@]}" -subj /CN=ca -keyout node/ca.key -out node/ca.crt
    "${new[@]}" -subj /CN=node -keyout node/tls.key -out node/tls.crt -CA node/ca.crt -CAkey node/ca.key \
        -addext basicConstraints=CA:FALSE -addext "subjectAltName=$(echo IP:127.0.1.{1,2,3,9} | tr ' ' ,)"
}

# The page's machine 10.0.0.N is 127.0.1.N here, and host N has the file hostN.toml.
page_operations() {
    left_out 1 'builds the programs'
    left_out 7 'tests/counterparts/podman.mjs runs it'
    unset "${!CONCLAVE_@}"
    export CONCLAVE_CLUSTER_SHARDS=1
    make_certificates
    openssl rand -hex 32 > token
    sed -i 's|10\.0\.0\.|127.0.1.|g; s|/etc/conclave/||g; s|0.0.0.0:7080|127.0.1.9:7080|' ./*.sh 1.toml
    cp 1.toml conclave.toml
    for n in 1 2 3; do
        sed -E "/^(listen|advertise)/s|[0-9.]+:7100|127.0.1.$n:7100|; s|/var/lib/conclave|data$n|" 1.toml > host$n.toml
    done
    # The doctor's verdict depends on the machine.
    serve example 2 conclave.toml host1.toml $'\nconclave host' ' || true; conclave host'
    for n in 2 3; do serve conclave host --config host$n.toml; done
    # Each line has a terminal of its own.
    serve example 3 $'\n' ' & '
    eventually prints 'ok +configuration' 'worker is following all shards' 'table server is serving'
    example 6 'curl ' 'eventually curl --cacert node/ca.crt --cert node/tls.crt --key node/tls.key ' http: https:
    example 4
    prints '127.0.1.3:7100 .*serving'

    : > printed
    example 5
    prints '^tea +350$' '"schedule":"clock".* tick$' '^Backup .* is intact'
    conclave backup list --repository trial-backup --backup latest | grep trial

    sed '1a hosts = ["127.0.1.1:7100"]' 2.toml > outgoing.toml
    gateway_accepts outgoing.toml
}

# The page's machine 10.0.0.N is 127.0.2.N here.
page_hosts() {
    export CONCLAVE_CLUSTER_SHARDS=1 CONCLAVE_GATEWAY_HOSTS=127.0.2.2:7100
    sed -i 's|10\.0\.0\.|127.0.2.|g; s|/etc/conclave/||' ./*.sh
    printf '[cluster]\ninitial_hosts = ["127.0.2.1:7100", "127.0.2.2:7100", "127.0.2.3:7100"]\n' > conclave.toml
    for n in 1 2 3; do serve conclave host --config conclave.toml --listen 127.0.2.$n:7100 --data data$n; done
    eventually conclave node list
    CONCLAVE_HOST_LISTEN=127.0.2.4:7100 serve example 1
    eventually sh -c 'conclave node list | grep 127.0.2.4'
    example 2 conclave 'eventually conclave'
    prints '127.0.2.1:7100 was removed'
}

page_backup() {
    for n in {1..9}; do left_out "$n" 'tests/backup runs it'; done
    export CONCLAVE_GATEWAY_HOSTS=127.0.0.1:7100 CONCLAVE_ADDRESS=http://127.0.0.1:7280
    printf '[host]\ndata = "survivor"\nlisten = "127.0.0.1:7100"\n' > host.toml
    serve conclave host --config host.toml --initial-hosts 127.0.0.1:7100 --shards 1
    CONCLAVE_TOKEN=$(eventually conclave token create --name ada)
    serve conclave gateway --listen 127.0.0.1:7280
    eventually conclave rooms create kept
    stop
    example 10
    example 11
    serve conclave host --config host.toml
    serve conclave gateway --listen 127.0.0.1:7280
    eventually conclave rooms get kept
}
