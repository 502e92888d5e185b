#!/bin/bash
# Checks the pages on automation, agents and compatibility. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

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
    example 8 --approve '--approve --yes'
    example 9
    prints 'claude runs in .*/shop-frontend' 'codex runs in .*/src/shop'
    serve example 3
    example 4
    example 5 412 "$(conclave mesh send shop backend 'Release it?' | grep -Eo '[0-9]+' | head -1)"
    example 11
    prints max
    eventually sh -c 'conclave mesh board shop | grep "Add GET /orders"'
    example 6
    conclave mesh tasks shop | grep 'Test GET /orders  *t1'
    example 7
    prints '0 of 500'
    conclave mesh logout
    invite=$(grep -Eom 1 'http[^ ]*/join/mc_inv_[^ ]*' printed)
    example 12 conclave-mesh 'conclave mesh' https://rooms.example.org/join/mc_inv_… "$invite"
    prints 'claude runs in .*reviewer'
    stop
    example 10
    conclave mesh projects | grep shop
}

page_mail() {
    example 1
    example 2
    prints '"from":"ada@example.org"' 'ada@example.org +250'
    left_out 3 'tests/counterparts/postfix.mjs runs it'
}

page_mcp() {
    CONCLAVE_MESH_KEY=$(conclave token create --name ada --scope mesh)
    export CONCLAVE_MESH_KEY CONCLAVE_MESH_ADDRESS=$CONCLAVE_ADDRESS
    conclave mesh go backend --mesh shop
    example 1
    prints '"result".*backend'
    python3 "$here/mcp_tools.py"
}

# The script's first line names the folder in which it was installed, which has been renamed since.
meshagent() {
    PYTHONPYCACHEPREFIX=$MESHAGENT/bytecode "$MESHAGENT"/cli/bin/{python3,meshagent} "$@"
}

page_meshagent() {
    left_out 2 'clients/python/tests/test_docs.py runs it, and offers its tool'
    for block in 3 4; do left_out $block 'needs the internet; tests/services/vendor_newest.py checks its package'; done
    left_out 5 'tests/services/vendor_newest.py runs it beside an engine'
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

page_parc() {
    example 1
    wait $!
    prints '"triggered": ?true'
    # The cluster is its own other server, so the copy needs another id.
    token=$(curl "$CONCLAVE_ADDRESS/parc/rooms" -d '{"id": "original"}' | jq -r .token)
    example 2 room_… "$token" my-room 'original --as copy' https://parc.example.com "$CONCLAVE_ADDRESS/parc"
    conclave rooms list | grep copy
}

page_services() {
    example 1 ID '"$(field ".[0].id" runs list my-room)"'
    prints run.started
    example 2
    example 3
    prints 'clerk +true' greeter-plain
    left_out 4 'needs a container engine; tests/containers/test_commands.py runs it'
    example 5
    prints 'Fresh bread' 'two loaves'
}

first_delivery() {
    echo hello | conclave room files put lab - note.txt > /dev/null
    eventually field '.[0].id' webhooks deliveries audit
}

page_schedules() {
    example 1
    conclave room queue receive lab jobs --wait 30s | grep report
    example 2 https://example.com "$WEB" DELIVERY '"${delivery:=$(first_delivery)}"'
    conclave token create --name agent --room lab > agent.token
    example 3 https://example.com "$WEB"
    example 4
    prints whsec_ pushes
}
