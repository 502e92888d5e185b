"""Runs the roles with the variables of the chart's manifests, in a pod's network with IPv6, IPv4 or both."""

import shlex
import sys
from pathlib import Path

import pytest
import yaml
from harness import in_full_form, until

GOLDEN = Path(__file__).absolute().parents[2] / "helm/golden"
HOST = "rooms-host-0.rooms-hosts"
# The IPv6 address is global, as a pod's often is, but of a range that is no longer in use.
IPV4, IPV6 = "192.0.2.5", "3ffe:1::5"
# Runs a command as on a kernel without IPv6: a seccomp filter answers `socket(AF_INET6)` with EAFNOSUPPORT.
WITHOUT_IPV6 = """
import ctypes, errno, os, socket, struct, sys
LOAD, IF_EQUAL, RETURN, SOCKET, FAIL, ALLOW, SET_SECCOMP, FILTER = 0x20, 0x15, 6, 41, 0x50000, 0x7FFF0000, 22, 2
steps = [(LOAD, 0, 0, 0), (IF_EQUAL, 0, 3, SOCKET), (LOAD, 0, 0, 16), (IF_EQUAL, 0, 1, socket.AF_INET6)]
steps += [(RETURN, 0, 0, FAIL | errno.EAFNOSUPPORT), (RETURN, 0, 0, ALLOW)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
assert ctypes.CDLL(None).prctl(SET_SECCOMP, FILTER, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
os.execvp(sys.argv[1], sys.argv[1:])
"""


def variables(case, role):
    """Returns those variables of a role that the manifests spell out."""
    manifests = yaml.load_all((GOLDEN / f"{case}.yaml").read_text(), yaml.CSafeLoader)
    pods = [thing["spec"]["template"]["spec"] for thing in manifests if thing["kind"] in ("Deployment", "StatefulSet")]
    container = next(pod["containers"][0] for pod in pods if pod["containers"][0]["name"] == role)
    return {entry["name"]: entry["value"] for entry in container["env"] if "value" in entry}


@pytest.fixture(scope="module")
def roles():
    """The variables of the smallest installation, with the listeners that mail and TLS add."""
    roles = {role: variables("small", role) for role in ["host", "gateway", "worker"]}
    for case, role in [("everything", "gateway"), ("tls-secrets", "gateway"), ("tls-secrets", "host")]:
        roles[role] |= {name: value for name, value in variables(case, role).items() if name.endswith("_LISTEN")}
    listener = "CONCLAVE_WORKER_PROBE_LISTEN"
    assert variables("small", "tables")[listener] == roles["worker"][listener]
    roles["host"] |= {"CONCLAVE_HOST_DATA": "data", "CONCLAVE_CLUSTER_SHARDS": "1"}
    roles["host"]["CONCLAVE_HOST_ADVERTISE"] = f"{HOST}:7100"
    roles["gateway"] |= {"CONCLAVE_GATEWAY_HOSTS": f"{HOST}:7100", "CONCLAVE_GATEWAY_MAIL_DOMAINS": "example.org"}
    roles["worker"] |= {"CONCLAVE_WORKER_HOSTS": f"{HOST}:7100"}
    return roles


def enter_new_network(cluster, addresses):
    """Returns the start of a command line that runs in a network in which the host's name has only these addresses."""
    (cluster.sh.folder / "hosts").write_text("".join(f"{address} {HOST}\n" for address in addresses))
    steps = ["mount --bind hosts /etc/hosts", "ip link set lo up", *(f"ip address add {ip} dev lo" for ip in addresses)]
    if IPV6 not in addresses:
        steps.append("echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6")
    script = "; ".join(["PATH=$PATH:/usr/sbin", *steps, "echo prepared", "exec sleep 300"])
    holder = cluster.spawn("network", f"unshare --net --mount sh -ec {shlex.quote(script)}")
    until("the network", lambda: "prepared" in holder.log())
    return f"nsenter --target {holder.process.pid} --net --mount --wd"


@pytest.mark.parametrize(
    ("addresses", "kernel_has_ipv6"),
    [([IPV6], True), ([IPV6, IPV4], True), ([IPV4], True), ([IPV4], False)],
    ids=["IPv6 only", "both", "IPv6 turned off", "kernel without IPv6"],
)
def test_listeners_answer_at_every_address_of_the_pod_but_not_to_webhooks(cluster, roles, addresses, kernel_has_ipv6):
    if IPV4 in addresses and kernel_has_ipv6 and not in_full_form(f"ip_families: {addresses}"):
        return
    sh, inside = cluster.sh, enter_new_network(cluster, addresses)
    if not kernel_has_ipv6:
        inside += f" {sys.executable} -Sc {shlex.quote(WITHOUT_IPV6)}"
        sh.refused(f"{inside} {sys.executable} -Sc 'import socket; socket.socket(socket.AF_INET6)'", "not supported")
    sh("echo the token of this cluster >token; echo ticket >ticket")
    token_file = {"CONCLAVE_CLUSTER_TOKEN_FILE": "token"}
    for role, given in roles.items():
        words = shlex.join(f"{name}={value}" for name, value in (given | token_file).items())
        cluster.spawn(role, f"{inside} env {words} conclave {role}")

    # Commands in a host's container use 127.0.0.1.
    token = until("a token", lambda: sh.attempt(f"{inside} conclave token create --name me", **token_file).stdout)
    for number, address in enumerate(addresses):
        pod = f"[{address}]" if ":" in address else address
        probes = [f"http://{pod}:{path}" for path in ["7100/ready", "7101/ready", "7082/metrics"]]
        commands = [f"curl --globoff --fail {url}" for url in probes]
        commands += [f"curl --globoff http://{pod}:7081", f"curl --globoff --request NOOP smtp://{pod}:2525"]
        commands += [f"conclave rooms create room-{number} --address http://{pod}:7080 --token {token.strip()}"]
        for command in commands:
            until(command, lambda command=command: sh.succeeds(f"{inside} {command}"))
        call = f"webhooks call room-{number} http://{pod}:7101/ready --join-token-file ticket"
        call = f"{inside} conclave {call} --address http://{pod}:7080 --token {token.strip()} 2>&1"
        until("the refusal", lambda call=call: "outgoing_allow" in sh.attempt(call).stdout)
