"""Gives every role the options that came with 0.3.0 or later: by a file, by variables and by flags.

`conclave doctor` reads those of hosts and gateways. It knows no workers and table servers, so these are started.
"""

import json
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from kit.cluster import ENDS_WITHIN, SERVES_WITHIN, Cluster, environment, eventually, free_port

from . import configuration, secured

# Prefixes of the options that each role reads.
ROLES = {
    "host": ("cluster.", "host."),
    "gateway": ("cluster.token", "cluster.next_token_file", "cluster.object_store", "gateway.", "containers."),
    "worker": ("cluster.token", "worker."),
    "tables": ("cluster.token", "worker.hosts", "worker.probe_listen", "worker.lease", "worker.log", "tables."),
}
NOT_FOR_HOSTS = ("cluster.object_store",)


def breaks(cluster: Cluster, released: dict[str, Any]) -> Iterator[str]:
    earlier = configuration.since(released, "0.1.0", "0.2.0")
    samples = {name: option["like"] for name, option in released.items() if name not in earlier}
    with tempfile.TemporaryDirectory(prefix="conclave-") as name:
        folder = Path(name)
        for role, prefixes in ROLES.items():
            for way in configuration.WAYS:
                values = {
                    option: value
                    for option, value in (samples | local_values(cluster, folder)).items()
                    if option.startswith(prefixes) and not (role == "host" and option in NOT_FOR_HOSTS)
                }
                arguments, variables = configuration.given(way, values, released, folder / "conclave.toml")
                if role in ("host", "gateway"):
                    problem = ask_doctor([cluster.binary, "doctor", role, *arguments], variables)
                else:
                    problem = start([cluster.binary, role, *arguments], variables, values["worker.probe_listen"])
                if problem:
                    yield f"{role}, told by {way}: {problem}"


def local_values(cluster: Cluster, folder: Path) -> dict[str, object]:
    """Returns the options that a role needs, and replacements for the sample's addresses and files."""
    secret = folder / "secret"
    secret.write_text("a-secret-of-some-length")
    unused = f"127.0.0.1:{free_port()}"
    files = ("cluster.next_token_file", "gateway.backup_key_file", "gateway.smtp_tls_cert", "gateway.smtp_tls_key")
    return {
        **dict.fromkeys((*files, "containers.gateway_ca"), str(secret)),
        **dict.fromkeys(("gateway.hosts", "worker.hosts", "host.join"), cluster.plan["hosts"]),
        **dict.fromkeys(("host.listen", "gateway.listen", "worker.probe_listen", "containers.smtp"), unused),
        **dict.fromkeys(("gateway.openai_url", "gateway.anthropic_url", "containers.gateway_url"), f"http://{unused}"),
        **{
            name: str(folder / name) for name in ("host.data", "tables.cache", "containers.socket", "containers.folder")
        },
        "cluster.token": cluster.plan["cluster_token"],
        "gateway.backup_repository": str(folder / "backups"),
        "gateway.livekit_url": f"ws://{unused}",
        "gateway.mail_relay": f"smtps://user:password@{unused}",
        "gateway.smtp_listen": f"127.0.0.1:{free_port()}",
        "tables.program": str(cluster.binary.with_name("conclave-tables")),
    }


def ask_doctor(command: list[str | Path], variables: dict[str, str]) -> str | None:
    command = [*command, "--output", "json"]
    done = subprocess.run(
        command, env=environment(**variables), capture_output=True, text=True, timeout=90, check=False
    )
    for finding in json.loads(done.stdout or "[]"):
        if finding["check"] == "configuration":
            return None if finding["verdict"] == "ok" else finding["found"]
    return f"the doctor ended with {done.returncode}: {done.stderr.strip()}"


def start(command: list[str | Path], variables: dict[str, str], probes: str) -> str | None:
    metrics = f"http://{probes}/metrics"
    with (
        tempfile.TemporaryFile("w+") as log,
        subprocess.Popen(command, env=environment(**variables), stdout=log, stderr=log) as process,
    ):
        try:
            eventually(lambda: process.poll() is not None or secured.answers(metrics), SERVES_WITHIN)
            if secured.answers(metrics):
                # An orderly end releases the leases, for which the cluster's next start would wait.
                process.terminate()
                process.wait(ENDS_WITHIN)
                return None
        finally:
            process.kill()
        log.seek(0)
        return f"serves no metrics: {log.read()[-300:].strip()}"
