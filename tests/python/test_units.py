"""Follows the README of the Debian package with its units, under a real systemd and beside a real Docker."""

import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).absolute().parents[2]
README = (ROOT / "deploy/package/README.md").read_text()
PREPARE = r"""
trap '[ $? = 0 ] || tail -n 30 /var/log/conclave-*' EXIT
sudo() { "$@"; }
soon() {
    local deadline=$((SECONDS + 60))
    until "$@" 2>/tmp/error; do
        [ $SECONDS -lt $deadline ] || { echo "waited in vain for $*" | cat - /tmp/error && return 1; }
        sleep 0.1
    done
}
sed -i 's/^\[cluster\]/&\nshards = 1/' /etc/conclave/conclave.toml
"""
USE = r"""
export CONCLAVE_TOKEN=$(conclave token create --cluster-token-file /etc/conclave/token --name me)
soon conclave runs list
conclave rooms create lab
echo from the room | conclave room files put lab - in
conclave room container run lab localhost/busybox:1 --id box --files /data --with-token "$CONCLAVE_TOKEN" -- sh -ec '
    wget -qO /data/room --header "Authorization: Bearer $CONCLAVE_TOKEN" $CONCLAVE_ADDRESS/v1/rooms/lab
    umask 077; cp /data/in /data/out; until [ -e /data/next ]; do sleep 0.1; done; echo later >/data/last; sleep 300'
holds() { conclave room files get lab "$1" - | grep "$2"; }
soon holds out 'from the room'
soon holds room rooms/lab

systemctl restart conclave-gateway conclave-worker
soon conclave room files put lab /etc/passwd next
soon holds last later
conclave room container exec lab box -- cat /data/in | grep 'from the room'
"""


def commands(heading):
    """Returns the first block of commands below a heading of the README."""
    return re.search(rf"## {heading}\n.*?```sh\n(.*?)```", README, re.DOTALL)[1]


def test_units_can_write_the_folder_of_the_readme_and_have_no_access_to_docker():
    folder = re.search(r'folder = "/var/lib/(.*)"', commands("Containers"))[1]
    for role in ["gateway", "worker"]:
        unit = (ROOT / f"deploy/package/conclave-{role}.service").read_text()
        assert f"\nStateDirectory={folder}\n" in unit and "docker" not in unit


def test_units_run_containers_with_room_files_once_the_operator_allows_it():
    start = commands("Run it on Debian").replace("sudo conclave token", "soon conclave token")
    may_use_docker = 'grep -q "^Groups:.*4242" "/proc/$(systemctl show --value -p MainPID conclave-worker)/status"'
    script = [PREPARE, start, f"if {may_use_docker}; then exit 1; fi", commands("Containers"), USE]
    scripts = [ROOT / "tests/containers" / name for name in ["engine.sh", "systemd.sh"]]
    subprocess.run(["bash", scripts[0], "bash", scripts[1], "bash", "-ec", "\n".join(script)], timeout=280, check=True)
