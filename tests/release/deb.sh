#!/bin/bash
# Installs the Debian package in a container, runs the demo, and removes the package.
#
# The container is the release's image without its programs, and so a minimal Debian.
[ -n "${TEST_ENGINE:-}" ] || exec bash "$CHECKOUT/tests/containers/engine.sh" bash "$0"
# shellcheck source=common.sh
. "$CHECKOUT/tests/release/common.sh"

docker run --name install --user 0 --network none --volume "$RELEASE/packages:/packages:ro" --entrypoint sh "$(load_image)" -ec '
    rm -r /usr/local/bin/conclave* /usr/share/doc/conclave
    # The slim image leaves documentation out.
    apt-get install --yes --option Dpkg::Options::=--path-include=/usr/share/doc/conclave/* /packages/*.deb
    id conclave
    ls /usr/share/doc/conclave/copyright /usr/share/doc/conclave/THIRD-PARTY-LICENSES'
docker commit --change 'ENTRYPOINT ["env", "--unset=CONCLAVE_HOST_DATA"]' install installed >/dev/null

cat >"$work/conclave" <<END
#!/bin/sh
exec $(type -p docker) --host $DOCKER_HOST run --rm --init --network host --user conclave --workdir /tmp \\
    --env HOME=/tmp installed /usr/bin/conclave "\$@"
END
chmod +x "$work/conclave"
CONCLAVE_BIN=$work/conclave node "$tests/console/installed.mjs" --sql

docker run --rm --network none installed sh -ec 'apt-get purge --yes conclave; test ! -e /usr/bin/conclave'
