# shellcheck shell=bash
# Shared by the parts of the step `containers` of `cargo xtask kube`, whose argument is Conclave's own image.
# Expects the release `conclave` in the namespace `rooms`. Every address here belongs to that release or its containers.
# shellcheck disable=SC2016,SC2034 # Scripts in single quotes run in pods, and the parts use the variables.
set -Eeuo pipefail
image=$1
tenants=rooms-conclave-containers
room=story-$RANDOM
project=default
trap 'echo "line $LINENO failed" >&2' ERR

conclave() {
    kubectl --namespace rooms exec --stdin deployment/conclave-gateway -- sh -c \
        'CONCLAVE_TOKEN=$(conclave token create --name kube --project "$0" --scope admin --scope keys --scope secrets)
        export CONCLAVE_TOKEN; exec conclave "$@"' "$project" "$@"
}

eventually() {
    local deadline=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { "$@"; return; }
        sleep 1
    done
}

# `prints PATTERN COMMAND...` succeeds if the output matches, whatever the command's status.
prints() {
    local output
    output=$("${@:2}" 2>&1 || true)
    [[ $output =~ $1 ]] || { echo "${*:2}: expected $1, got: $output" >&2 && return 1; }
}

nothing_is_left() {
    prints '^No resources' kubectl --namespace $tenants get pods,secrets,services
}

inside() {
    conclave room container exec $room box -- bash -c "$1"
}

upgrade() {
    helm upgrade conclave helm/conclave --namespace rooms --reset-then-reuse-values --set "$1" >/dev/null
    for role in gateway worker; do kubectl --namespace rooms rollout status deployment/conclave-$role; done
    eventually prints '^$' kubectl --namespace rooms get pods --output 'jsonpath={..deletionTimestamp}'
}

exec </dev/null
