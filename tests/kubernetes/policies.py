"""Checks which connections the network policies allow, by opening each from a pod of the trial."""

import asyncio

from kube import get, kubectl, pods, require, say

#: The ports that each pod may reach, and those that it may not.
ALLOWED = {
    "outside": ["traefik:8443", "prometheus:9090"],
    "neighbour": ["traefik:8443", "prometheus:9090"],
    "traefik": ["gateway:7080"],
    "prometheus": ["host:7101", "gateway:7081", "worker:7082", "tables:7082"],
    "host": ["host:7100", "gateway:7080"],
    "gateway": ["host:7100"],
    "worker": ["host:7100", "gateway:7080"],
    "tables": ["host:7100", "gateway:7080"],
}
WORKERS = ["worker:7082", "tables:7082"]
GUARDED = ["host:7100", "host:7101", "gateway:7080", "gateway:7081", *WORKERS]
OTHERS = ["traefik:8443", "prometheus:9090"]
REFUSED = {
    "outside": GUARDED,
    "neighbour": GUARDED,
    "traefik": ["host:7100", "host:7101", "gateway:7081", *WORKERS],
    "prometheus": ["host:7100", "gateway:7080"],
    "host": OTHERS,
    "gateway": ["host:7101", *OTHERS],
    "worker": ["host:7101", "gateway:7081", *OTHERS],
    "tables": ["host:7101", "gateway:7081", *OTHERS],
}
#: Prints `open` or `closed` for each ADDRESS/PORT.
PROBE = 'for to; do timeout 3 bash -c ": </dev/tcp/$to" 2>/dev/null && echo open || echo closed; done'


async def check_policies() -> None:
    # A closed port proves nothing unless something listens there.
    reached = {target for targets in ALLOWED.values() for target in targets}
    require(all(set(targets) <= reached for targets in REFUSED.values()), "a refused port has no allowed client")

    found = {role: await pods(role) for role in ("host", "gateway", "worker", "tables")}
    for name, namespace in [("traefik", "traefik"), ("prometheus", "monitoring")]:
        found[name] = [await get(f"pod/{name}", namespace=namespace)]
    for name, namespace in [("outside", "outside"), ("neighbour", "rooms")]:
        found[name] = [await get("pod/client", namespace=namespace)]

    async def surprises(source: str) -> list[str]:
        expected = dict.fromkeys(ALLOWED[source], "open") | dict.fromkeys(REFUSED[source], "closed")
        # The first pod of a role connects to the last one, so that no pod connects to itself.
        targets = [f"{found[role][-1]['status']['podIP']}/{port}" for role, port in (to.split(":") for to in expected)]
        pod = found[source][0]["metadata"]
        probe = ["exec", pod["name"], "--", "bash", "-c", PROBE, "probe", *targets]
        seen = dict(zip(expected, (await kubectl(*probe, namespace=pod["namespace"])).split(), strict=True))
        return [f"{source} finds {to} {state}" for to, state in seen.items() if state != expected[to]]

    wrong = [line for lines in await asyncio.gather(*map(surprises, ALLOWED)) for line in lines]
    require(not wrong, "; ".join(wrong))
    allowed_count, refused_count = (sum(map(len, table.values())) for table in (ALLOWED, REFUSED))
    say(f"the policies let {allowed_count} connections pass, and refuse {refused_count}")
