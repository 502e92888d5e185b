"""Installs Traefik, the chart and two pods that do not belong to it, with the recipes of docs/kubernetes.md."""

import asyncio
from pathlib import Path

from certificates import tls_secret
from kube import HERE, HOSTS, ROOT, Object, apply, kubectl, manifest, run, say, wait_until_ready

#: The host of the Ingress in the manual. Only the trial's own hosts files resolve it.
NAME = "rooms.example.org"
NAMESPACES = ["rooms", "traefik", "monitoring", "outside"]
DISK_MIB = "4096"
#: Traefik waits until the API server knows all of its kinds.
TRAEFIK_KINDS = [
    *("IngressRoute", "IngressRouteTCP", "IngressRouteUDP", "Middleware", "MiddlewareTCP"),
    *("ServersTransport", "ServersTransportTCP", "TLSOption", "TLSStore", "TraefikService"),
]


def recipe(heading: str, language: str) -> str:
    """Returns the first block of a language below a heading of the manual's page."""
    section = (ROOT / "docs/kubernetes.md").read_text().split(f"# {heading}\n")[1].split("\n##")[0]
    return section.split(f"```{language}\n")[1].split("```")[0]


def definition(group: str, version: str, kind: str) -> Object:
    """Returns the definition of a custom resource that accepts any fields."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
        },
    }


async def give_disk(kit: Path, host: str) -> Path:
    """Makes the claim of a host that is about to start, and returns a path to its file system."""
    return Path(await run(kit / "disk.sh", "rooms", f"data-{host}", DISK_MIB))


async def remove(kit: Path) -> None:
    await run("kubectl", "delete", "namespace", *NAMESPACES, "--ignore-not-found")
    await run(kit / "disk.sh", "--delete")


async def start_traefik() -> str:
    """Returns the address of Traefik's Service."""
    definitions = [definition("traefik.io", "v1alpha1", kind) for kind in TRAEFIK_KINDS]
    definitions += [definition("monitoring.coreos.com", "v1", kind) for kind in ("PodMonitor", "PrometheusRule")]
    await apply({"apiVersion": "v1", "kind": "List", "items": definitions})
    await apply((HERE / "traefik.yaml").read_text().replace("FLAG_OF_THE_MANUAL", recipe("Traefik", "text").strip()))
    await apply(tls_secret("rooms-tls", NAME, days_left=60))
    return await traefik_address()


async def traefik_address() -> str:
    return await kubectl("get", "service/traefik", "--output=jsonpath={.spec.clusterIP}", namespace="traefik")


async def start_client(namespace: str, tag: str, traefik: str) -> None:
    """Starts the pod `client`, which has the command line and none of the release's labels."""
    container = {
        "name": "client",
        "image": f"localhost/conclave:{tag}",
        "command": ["sleep", "infinity"],
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    spec = {
        "containers": [container],
        "hostAliases": [{"ip": traefik, "hostnames": [NAME]}],
        "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
        "terminationGracePeriodSeconds": 0,
    }
    await apply(manifest("Pod", "client", namespace, spec=spec))
    await wait_until_ready("client", namespace=namespace)


async def install(kit: Path, tag: str) -> None:
    await remove(kit)
    for namespace in NAMESPACES:
        await run("kubectl", "create", "namespace", namespace)
    await run("kubectl", "label", "namespace", "rooms", "pod-security.kubernetes.io/enforce=restricted")
    traefik = await start_traefik()
    await apply(manifest("Service", "relay", spec={"selector": {"app": "relay"}, "ports": [{"port": 25}]}))
    for host in HOSTS:
        await give_disk(kit, host)

    values = [f"--values={HERE}/values.yaml", "--values=-", f"--set=image.tag={tag}"]
    command = ["helm", "install", "conclave", "helm/conclave", "--namespace=rooms", *values]
    await run(*command, stdin=recipe("Metrics", "yaml"))
    print(commands := recipe("Traefik", "sh"))
    await run("bash", "-euo", "pipefail", "-c", commands)

    await asyncio.gather(*(start_client(namespace, tag, traefik) for namespace in ("rooms", "outside")))
    await wait_until_ready("traefik", namespace="traefik")
    await wait_until_ready(*HOSTS)
    for role in ("gateway", "worker", "tables"):
        await kubectl("rollout", "status", f"deployment/conclave-{role}", "--timeout=3m")
    say("installed, with TLS between nodes, to the gateways and to Traefik, and with all network policies")
