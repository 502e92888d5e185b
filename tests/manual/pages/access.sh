#!/bin/bash
# Checks the pages on access, tenants and monitoring. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

page_access() {
    example 1
    example 2
    example 5
    example 6
    example 7
    example 8
    example 9 NUMBER '"$(field ".[0].number" room keys list lab)"'
    example 10
    conclave token inspect --token "$GUEST_KEY" | grep guest
    example 3 KEY_ID "$(field '.[0].id' keys list --project shop)"
    eventually conclave rooms list --token "$NEW_KEY"
    example 4
    prints ada bot
}

page_identity_providers() {
    sed "s|https://login.example.com|$WEB|" 1.toml > login.toml
    TOKEN=$(conclave token create --name leaver)
    example 1
    conclave providers list | grep realms/acme
    example 2
    conclave revocations | grep sso:ada
}

page_monitoring() {
    needs promtool
    cp "$here"/../../deploy/alerts/rules.yaml rules.yaml
    promtool check config 1.yaml
    printf 'groups:\n- name: own\n  rules:\n  - record: job:conclave_hosts:expected\n    %s\n' "$(< 2.yaml)" > own.yaml
    promtool check rules own.yaml
}

page_tenants() {
    example 1
    prints 5368709120
    conclave quota delete
    conclave quota delete --room '*'
    conclave quota delete --participant '*'
    example 2
    example 3
    prints connection_seconds CreateRoom
}

page_tls() {
    serve conclave dev --tls --hosts 1 --shards 1 --listen 127.0.0.1:0 >> printed 2>&1
    eventually prints 'address +https://'
    stop
    example 1
    openssl verify -CAfile ca.crt -verify_ip 10.0.0.1 tls.crt
    sed -E 's|/etc/conclave/\w+/||' 1.toml 2.toml > gateway.toml
    # The doctor's other findings depend on the machine.
    { conclave doctor gateway --config gateway.toml || true; } | tee -a printed | grep -E 'ok +configuration'
    for number in 2 3 4; do left_out $number 'tests/python/test_cluster_token.py runs it'; done
}
