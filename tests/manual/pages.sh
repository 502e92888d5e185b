#!/bin/bash
# Calls one function. The files in pages/ have one for each page, which prepares what the page's text assumes,
# runs its examples, and checks the result.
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

for part in "$here"/pages/*.sh; do
    # shellcheck source=/dev/null
    . "$part"
done

"$1"
