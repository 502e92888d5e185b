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
    example 5
    example 6
    example 7
    example 8 NUMBER '"$(field ".[0].number" room keys list lab)"'
    example 9
    conclave token inspect --token "$GUEST_KEY" | grep guest
    example 3 KEY_ID "$(field '.[0].id' keys list --project shop)"
    example 4
    eventually conclave rooms list --token "$NEW_KEY"
    prints backend ada bot
}

page_archives() {
    example 1
    prints lab-copy lab-fork
}

page_quotas() {
    example 1
    prints 5368709120
    conclave quota delete
    conclave quota delete --room '*'
    conclave quota delete --participant '*'
}

page_usage() {
    example 1
    example 2
    prints connection_seconds CreateRoom
}

# Starts an unlocked GNOME Keyring on a session bus of its own.
start_keychain() {
    export DBUS_SESSION_BUS_ADDRESS=unix:path=$PWD/bus
    echo "<busconfig><type>session</type><listen>$DBUS_SESSION_BUS_ADDRESS</listen><policy context='default'>
        <allow send_destination='*'/><allow receive_sender='*'/><allow own='*'/></policy></busconfig>" > bus.xml
    serve dbus-daemon --nofork --config-file bus.xml
    eventually dbus-send --print-reply --dest=org.freedesktop.DBus / org.freedesktop.DBus.GetId
    serve sh -c 'printf password | gnome-keyring-daemon --foreground --unlock --components=secrets'
    eventually dbus-send --print-reply --dest=org.freedesktop.secrets /org/freedesktop/secrets/aliases/default \
        org.freedesktop.DBus.Properties.Get string:org.freedesktop.Secret.Collection string:Locked
}

page_agents() {
    needs gnome-keyring-daemon dbus-daemon dbus-send
    mkdir -p ~/src/shop
    start_keychain
    example 1
    example 2
    # Without a terminal, `setup` cannot ask before it changes a folder.
    example 6 --approve '--approve --yes'
    example 7
    prints 'claude runs in .*/shop-frontend' 'codex runs in .*/src/shop'
    serve example 3
    example 4
    example 5 412 "$(conclave mesh send shop backend 'Release it?' | grep -Eo '[0-9]+' | head -1)"
    example 9
    prints max
    eventually sh -c 'conclave mesh board shop | grep "Add GET /orders"'
    conclave mesh logout
    invite=$(grep -Eom 1 'http[^ ]*/join/mc_inv_[^ ]*' printed)
    example 10 conclave-mesh 'conclave mesh' https://rooms.example.org/join/mc_inv_… "$invite"
    prints 'claude runs in .*reviewer'
    stop
    example 8
    conclave mesh projects | grep shop
}

page_alerts() {
    needs promtool
    cp "$here"/../../deploy/alerts/rules.yaml rules.yaml
    promtool check config 1.yaml
    printf 'groups:\n- name: own\n  rules:\n  - record: job:conclave_hosts:expected\n    %s\n' "$(< 2.yaml)" > own.yaml
    promtool check rules own.yaml
}

# Checks that a gateway accepts a configuration file. The doctor's other findings depend on the machine.
gateway_accepts() {
    { conclave doctor gateway --config "$1" || true; } | tee -a printed | grep -E 'ok +configuration'
}

page_configuration() {
    gateway_accepts 1.toml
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

page_history() {
    example 1
    prints 'paid -> invoiced' 'order/status +paid$'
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

# The script's first line names the folder in which it was installed, which has been renamed since.
meshagent() {
    PYTHONPYCACHEPREFIX=$MESHAGENT/bytecode "$MESHAGENT"/cli/bin/{python3,meshagent} "$@"
}

page_meshagent() {
    if [[ -z $FULL ]]; then
        left_out 1 'runs only in the full form, because each command takes seconds to start'
        return
    fi
    needs "$MESHAGENT/cli/bin/meshagent"
    example 1 PROJECT_ID '"$(grep -Eo "[0-9a-f-]{36}" printed | tail -1)"' '--room lab' '--room my-room'
    conclave room queue receive my-room jobs | grep resize
}

page_models() {
    unset "${!CONCLAVE_@}"
    export CONCLAVE_GATEWAY_OPENAI_URL=$MODEL/v1 CONCLAVE_GATEWAY_ANTHROPIC_URL=$MODEL
    serve example 1 'conclave dev' 'conclave dev --hosts 1 --shards 1 --listen 127.0.0.1:7081'
    eventually prints 'export '
    eval "$(grep -o 'export .*' printed)"
    KEY=$(eventually conclave keys create)
    example 2 7080 7081
    eventually conclave model-usage --api-key "$KEY"
    curl --fail "$OPENAI_BASE_URL/responses" -H "authorization: Bearer $OPENAI_API_KEY" --json '{"model": "first"}' |
        grep '"has_key": true'
    curl --fail "$ANTHROPIC_BASE_URL/v1/messages" -H "x-api-key: $ANTHROPIC_API_KEY" --json '{"model": "second"}'
    counted=$(eventually sh -c "conclave model-usage --api-key $KEY | grep openai/first")
    example 3 2030-01 "${counted:0:7}"
    prints 'openai/first +1 '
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

page_runs() {
    example 1 ID '"$(field ".[0].id" runs list my-room)"'
    prints run.started
}

page_routes() {
    example 1
    prints 'Fresh bread' 'two loaves'
}

page_services() {
    example 1
    example 2
    prints 'clerk +true' greeter-plain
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

page_telemetry() {
    needs promtool
    promtool check config 1.yaml
}

page_tls() {
    serve example 1 --tls '--tls --hosts 1 --shards 1 --listen 127.0.0.1:0'
    eventually prints 'address +https://'
    stop
    example 2
    openssl verify -CAfile ca.crt -verify_ip 10.0.0.1 tls.crt
    sed -E 's|/etc/conclave/\w+/||' 1.toml 2.toml > gateway.toml
    gateway_accepts gateway.toml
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
