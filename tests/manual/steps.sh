#!/bin/bash
# The steps of pages.sh. The current folder has a page's code blocks, numbered by language: 1.sh, 2.sh, 1.json.

set -eEo pipefail
shopt -u patsub_replacement 2> /dev/null || true
exec 3>&2
trap 'echo "failed: $BASH_COMMAND" >&3' ERR
trap stop EXIT
servers=()
touch printed

# example NUMBER [OLD NEW]...: runs a block in this shell, after replacing its placeholders.
example() {
    local code
    code=$(< "$1.sh")
    rm "$1.sh"
    shift
    while (($#)); do
        [[ $code == *"$1"* ]]
        code=${code//"$1"/$2}
        shift 2
    done
    eval "$code" >> printed 2>&1
}

# left_out NUMBER REASON: accounts for a block that cannot run here.
left_out() {
    rm "$1.sh"
}

# needs PROGRAM...: skips the page if a program is missing. run.py knows the status.
needs() {
    type "$@" > /dev/null || exit 77
}

# prints PATTERN...: checks the output of the page's examples so far.
prints() {
    local pattern
    for pattern; do
        grep --quiet --extended-regexp -- "$pattern" printed || { echo "not printed: $pattern" && return 1; }
    done
}

# eventually COMMAND...: retries until run.py ends the page.
eventually() {
    until "$@"; do sleep 0.1; done
}

# field FILTER ARGUMENT...: prints a part of the JSON output of a `conclave` command, or fails if there is none.
field() {
    conclave "${@:2}" --output json | jq --exit-status --raw-output "$1 // empty"
}

# serve COMMAND...: starts a command or an example that runs until `stop` or the page's end, in a process group of its own.
serve() {
    set -m
    "$@" &
    servers+=($!)
    set +m
}

stop() {
    local server
    for server in "${servers[@]}"; do
        # A server may have ended with an earlier one, as the keyring does with its bus.
        kill -KILL -- "-$server" || true
        wait "$server" || true
    done
    servers=()
}
