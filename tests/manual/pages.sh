#!/bin/bash
# Has a function for each page, which prepares what the page's text assumes, runs its examples, and checks the result.
# A placeholder's value in single quotes is expanded when its line runs. The examples read the variables set here.
# shellcheck disable=SC2016,SC2034

here=$(dirname "$0")
# shellcheck source=steps.sh
. "$here/steps.sh"

prepare() {
    for room in lab studio my-room; do eventually conclave rooms create $room; done
    # Fails until the cluster has raised its feature level.
    eventually conclave room messaging history lab
    printf %s "$CONCLAVE_CLUSTER_TOKEN" > ~/token
    for editor in claude codex; do
        printf '#!/bin/sh\necho "%s runs in $PWD"\n' $editor > ~/bin/$editor
        chmod +x ~/bin/$editor
    done
}

page_access() {
    example 1
    example 2
    example 4
    example 5
    example 6 NUMBER '"$(field ".[0].number" room keys list lab)"'
    example 7
    conclave token inspect --token "$GUEST_KEY" | grep guest
    example 3 KEY_ID "$(field '.[0].id' keys list --project shop)"
    eventually conclave rooms list --token "$NEW_KEY"
    prints backend ada bot
}

page_agents() {
    mkdir -p ~/src/shop
    left_out 10 'needs a keychain; the suite mesh_cli tests `join` and `login` with one'
    example 8
    example 1 '| conclave mesh login' '#'
    example 2
    # Without a terminal, `setup` cannot ask before it changes a folder.
    example 6 --approve '--approve --yes'
    example 7
    prints 'claude runs in .*/shop-frontend' 'codex runs in .*/src/shop'
    example 3 ' --follow' ''
    example 4
    example 5 412 "$(conclave mesh send shop backend 'Release it?' | grep -Eo '[0-9]+' | head -1)"
    example 9
    prints max /join/mc_inv_
}

page_documents() {
    example 1
    prints plan
    conclave room sync show studio notes | grep 'A program writes, too.'
}

page_editors() {
    ln -s "$EDITORS/node_modules" .
    node --input-type=module < "$here/editors.mjs"
}

page_identity_providers() {
    sed "s|https://login.example.com|$WEB|" 1.toml > login.toml
    TOKEN=$(conclave token create --name leaver)
    example 1
    example 2
    prints realms/acme sso:ada
    conclave revocations | grep sso:ada
}

page_listing() {
    conclave rooms create team-gold --annotation tier=gold
    conclave room messaging post studio --type chat --text 'good morning'
    example 1
    example 2
    prints team-gold 'good morning'
}

page_mail() {
    example 1
    example 2
    prints '"from":"ada@example.org"' 'ada@example.org +250'
}

page_mcp() {
    CONCLAVE_MESH_KEY=$(conclave token create --name ada --scope mesh)
    export CONCLAVE_MESH_KEY CONCLAVE_MESH_ADDRESS=$CONCLAVE_ADDRESS
    conclave mesh go backend --mesh shop
    example 1
    prints '"result".*backend'
}

page_meshagent() {
    left_out 1 "needs MeshAgent's command line, with which the suite meshagent runs these commands"
}

page_models() {
    left_out 1 "needs a provider's key"
    left_out 2 "only sets variables for a provider's SDK"
    KEY=$(conclave keys create)
    example 3
}

page_operations() {
    left_out 1 'builds the program'
    for number in 2 3 5 6; do left_out $number 'needs several machines; see the suites hosts and tls'; done
    example 4 10.0.0.1:7100 "$CONCLAVE_GATEWAY_HOSTS"
    conclave room sync insert studio notes 'Keep this.'
    conclave room secrets put studio db/password hunter2
    conclave room queue send studio jobs resize
    example 7 https://10.0.0.9:7080 "$CONCLAVE_ADDRESS"
    grep 'Keep this' notes.json
    grep hunter2 db-password
    grep resize jobs-ready.json
}

page_parc() {
    example 1
    wait $!
    prints '"triggered": ?true'
}

page_parc_import() {
    # The cluster is its own other server, so the copy needs another id.
    token=$(curl "$CONCLAVE_ADDRESS/parc/rooms" -d '{"id": "original"}' | jq -r .token)
    example 1 room_… "$token" my-room 'original --as copy' https://parc.example.com "$CONCLAVE_ADDRESS/parc"
    prints room_
}

page_recovery() {
    export CONCLAVE_GATEWAY_HOSTS=127.0.0.1:7100
    serve conclave host --data backup --listen 127.0.0.1:7100 --initial-hosts 127.0.0.1:7100 --shards 1
    CONCLAVE_TOKEN=$(eventually conclave token create --name ada)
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

page_runs() {
    example 1 ID '"$(field ".[0].id" runs list my-room)"'
    prints run.started
}

page_schedules() {
    example 1
    conclave room queue receive lab jobs --wait 30s | grep report
}

page_schemas() {
    cp 1.json board.json
    example 1
    conclave room sync show studio .schemas/board.json | grep root_tag_ref
    sed 's/board/article/g' board.json > article.json
    ln -s "$EDITORS/node_modules" .
    node --input-type=module < "$here/boards.mjs"
    example 2
    example 3
    prints Milk
}

page_secrets() {
    echo hunter2 > password.txt
    example 1 lab vault
    cmp password.txt copy.txt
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

page_tls() {
    serve example 1 --tls '--tls --hosts 1 --shards 1 --listen 127.0.0.1:0'
    eventually prints 'address +https://'
    stop
    example 2
    openssl verify -CAfile ca.crt -verify_ip 10.0.0.1 tls.crt
}

page_typescript() {
    left_out 1 'needs a registry; the suite libraries packs and installs the archive without one'
}

first_delivery() {
    echo hello | conclave room files put lab - note.txt > /dev/null
    eventually field '.[0].id' webhooks deliveries audit
}

page_webhooks() {
    example 1 https://example.com "$WEB" DELIVERY '"${delivery:=$(first_delivery)}"'
    conclave token create --name agent --room lab > agent.token
    example 2 https://example.com "$WEB"
    example 3
    prints whsec_ pushes
}

page_workers() {
    start_node 'worker is following all shards'
}

"$1"
