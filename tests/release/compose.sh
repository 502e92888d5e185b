#!/bin/bash
# Runs the commands of "A cluster on one machine" in deploy/README.md, and checks that the data outlasts `down`.
[ -n "${TEST_ENGINE:-}" ] || exec bash "$CHECKOUT/tests/containers/engine.sh" bash "$0"
# shellcheck source=common.sh
. "$CHECKOUT/tests/release/common.sh"

# shellcheck disable=SC2016 # The backticks are Markdown.
commands=$(sed -n '/^## A cluster on one machine/,/^## /p' "$CHECKOUT/deploy/README.md" | sed -n '/^```sh/,/^```$/{/^```/!p}')
[ -n "$commands" ] || fail "deploy/README.md has no commands for the compose file"
documented() {
    eval "$(grep -- "$1" <<<"$commands")"
}

cd "$work"
mkdir -p deploy docker/cli-plugins
cp "$CHECKOUT/deploy/compose.yaml" deploy
ln -s "$DOCKER_COMPOSE" docker/cli-plugins/docker-compose
export DOCKER_CONFIG=$work/docker
# With `--image`, the archive has another name.
docker tag "$(load_image)" "conclave:$VERSION"
trap 'docker compose --file deploy/compose.yaml logs --tail 10 >&2' ERR

eval "$commands" >printed
cat printed
grep --quiet --line-regexp 'tea *' printed || fail "the query did not print its row"
[ -z "$(docker ps --all --quiet)" ] || fail "the commands leave containers behind"

documented ' up '
documented SELECT | grep --line-regexp 'tea *'
curl --fail --silent --show-error --location --noproxy '*' http://127.0.0.1:7080/console/ | grep --count '<script'
curl --fail --silent --show-error --noproxy '*' --header "Authorization: Bearer $CONCLAVE_TOKEN" http://127.0.0.1:7080/v1/rooms/my-room
docker compose --file deploy/compose.yaml down --volumes
