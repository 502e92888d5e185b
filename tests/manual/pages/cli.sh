#!/bin/bash
# Checks the page about the command line. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

page_cli() {
    needs script
    export XDG_CONFIG_HOME=$PWD/config
    # The shared cluster printed into a pipe.
    [[ ! -e ~/.config/conclave/contexts.toml ]]
    example 1
    prints 'rooms/lab|^lab '

    local address=$CONCLAVE_ADDRESS token=$CONCLAVE_TOKEN
    echo "$token" > token.txt
    unset "${!CONCLAVE_@}"
    example 2 https://conclave.example.com "$address"
    prints "^prod +true +$address +token"
    refused 'TOKEN_INVALID' env CONCLAVE_TOKEN=another conclave rooms list
    refused 'prod is not used' env CONCLAVE_ADDRESS="${address/127.0.0.1/localhost}" conclave rooms list
    refused 'no context "typo"' env CONCLAVE_CONTEXT=typo conclave rooms list
    conclave context update prod --project shop
    [[ $(field '.project + .token' context get) == 'shop(hidden)' ]]
    [[ $(field .token context get --show-credentials) == "$token" ]]

    example 3
    prints "^$address/console/#token="
    [[ $CONCLAVE_TOKEN == "$token" ]]
    unset "${!CONCLAVE_@}"
    conclave context delete prod

    example 4
    complete -p conclave
    dev_on_a_terminal
}

# refused PATTERN COMMAND...: checks that a command fails, and what it says.
refused() {
    if "${@:2}" 2> refusal; then return 1; fi
    grep -- "$1" refusal
}

dev_on_a_terminal() {
    local flags='--hosts 1 --shards 1 --ephemeral --tls --project shop --listen 127.0.0.1:0'
    serve script --quiet --flush --command "exec conclave dev $flags" terminal
    eventually grep --quiet --no-messages Ctrl-C terminal
    (($(wc --bytes < terminal) < 1000))
    eventually conclave rooms create my-room
    conclave status
    conclave keys list
    CONCLAVE_TOKEN=$(conclave token create --name ann) conclave rooms get my-room
    stop
    eventually refused 'has ended' conclave rooms list
}
