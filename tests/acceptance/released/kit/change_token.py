"""Changes the cluster token, so that an archive holds keys, secrets and links from before and after a change."""

import contextlib
import json
import secrets
import subprocess

from .cluster import Cluster, environment


def change_token(cluster: Cluster) -> None:
    """`conclave dev` takes no next token, so its hosts run as separate processes meanwhile."""
    cluster.stop()
    plan = cluster.plan
    next_token = cluster.folder.with_name("next-token")
    next_token.write_text(secrets.token_hex(16))
    variables = environment(**cluster.variables, CONCLAVE_CLUSTER_TOKEN=plan["cluster_token"])
    with contextlib.ExitStack() as hosts, open(cluster.log, "ab") as log:
        for index, address in enumerate(plan["hosts"]):
            command = [cluster.binary, "host", "--data", cluster.folder / f"host-{index}", "--listen", address]
            command += ["--initial-hosts", ",".join(plan["hosts"]), "--next-token-file", next_token]
            command += ["--shards", str(cluster.shards)]
            cluster.process = hosts.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env=variables))
            hosts.callback(cluster.process.terminate)
        cluster.until_serving()
        cluster.operator("cluster-token", "switch", "--next-token-file", str(next_token))
    (cluster.folder / "dev.json").write_text(json.dumps({**plan, "cluster_token": next_token.read_text()}, indent=2))
    cluster.start()
