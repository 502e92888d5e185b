"""Causes the faults of gateways, workers and their surroundings. They can all happen at once."""

import asyncio
import base64
import math
import os
import secrets
import signal
from functools import partial
from pathlib import Path

from certificates import tls_secret
from conclave import v1
from kube import HOSTS, Failure, apply, eventually, get, kubectl, manifest, process_of, repeating, require, run
from load import ROOM, ignoring_errors
from trial import Trial

#: The user of the chart's pods.
USER = "65532"


async def start_faulty_gateway(name: str) -> None:
    """Starts a copy of the release's gateway whose clock is 5 s ahead, and whose certificate has two days left."""
    [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    await apply(
        manifest("ConfigMap", name, binaryData={"faketime.so": base64.b64encode(library.read_bytes()).decode()})
    )
    await apply(tls_secret(name, "conclave-gateway", days_left=2))

    template = (await get("deployment/conclave-gateway"))["spec"]["template"]
    spec, [container] = template["spec"], template["spec"]["containers"]
    [certificate] = [volume for volume in spec["volumes"] if volume["name"] == "tls-clients"]
    certificate["secret"]["secretName"] = name
    spec["volumes"].append({"name": "clock", "configMap": {"name": name}})
    container["volumeMounts"].append({"name": "clock", "mountPath": "/clock"})
    variables = {"LD_PRELOAD": "/clock/faketime.so", "FAKETIME": "+5", "DONT_FAKE_MONOTONIC": "1"}
    container["env"] += [{"name": key, "value": value} for key, value in variables.items()]
    # No controller sets this condition, so the pod gets no clients.
    spec["readinessGates"] = [{"conditionType": "conclave/never"}]
    pod = manifest("Pod", name, spec=spec)
    pod["metadata"]["labels"] = template["metadata"]["labels"]
    await apply(pod)


async def break_a_gateway(trial: Trial) -> None:
    prometheus, name = trial.prometheus, f"faulty-gateway-{secrets.token_hex(2)}"
    await start_faulty_gateway(name)
    await prometheus.fires("ClockOffset", "a gateway's clock is 5 s ahead", instance=name)
    await prometheus.fires("CertificateExpiring", "a gateway's certificate has 2 of 90 days left", instance=name)

    pid = await process_of(name)
    async with prometheus.firing("FileDescriptorsLow", "a gateway has a low limit of open files", instance=name):
        limit = math.ceil(len(os.listdir(f"/proc/{pid}/fd")) / 0.9)
        as_owner = ["setpriv", "--reuid", USER, "--regid", USER, "--clear-groups"]
        await run(*as_owner, "prlimit", f"--pid={pid}", f"--nofile={limit}")
    async with prometheus.firing("GatewayMissing", "a gateway hangs", instance=name):
        os.kill(pid, signal.SIGSTOP)
    async with prometheus.firing("ProcessRestarting", "a gateway is killed four times", instance=name):
        for restarts in range(1, 5):
            os.kill(await eventually(partial(process_of, name)), signal.SIGKILL)
            await prometheus.wait_for(f'changes(process_start_time_seconds{{instance="{name}"}}[1h]) >= {restarts}')
    await kubectl("delete", "pod,secret,configmap", name)
    for alert in ("ClockOffset", "CertificateExpiring", "FileDescriptorsLow", "GatewayMissing"):
        await prometheus.inactive(alert, instance=name)


async def fail_backups(trial: Trial) -> None:
    prometheus = trial.prometheus
    back_up = partial(kubectl, "exec", HOSTS[0], "--", "conclave", "backup", "create")
    await prometheus.fires("BackupOld", "no backup was ever tried", backup="none")
    async with prometheus.firing("BackupOld", "the only backup has failed", backup=""):
        try:
            await back_up("--repository=/dev/null/backups")
        except Failure as failure:
            require("/dev/null/backups" in str(failure).partition(": ")[2], f"the backup fails otherwise: {failure}")
    await eventually(partial(back_up, "--repository=/dev/shm/backups"))
    await prometheus.inactive("BackupOld")


async def stop_workers(trial: Trial) -> None:
    async with trial.prometheus.firing("OutboxStalled", "no worker runs"):
        await kubectl("scale", "deployment/conclave-worker", "--replicas=0")
        await trial.prometheus.wait_for_none('up{instance=~"conclave-worker-.*"}')
        await trial.client.room(f"unreported-{secrets.token_hex(2)}", create=True)
    await kubectl("scale", "deployment/conclave-worker", "--replicas=1")
    await trial.prometheus.inactive("OutboxStalled")


async def send_mail_without_a_relay(trial: Trial) -> None:
    raw, address = trial.client.raw, f"desk-{secrets.token_hex(2)}@rooms.test"
    created = await raw.create_mailbox(v1.CreateMailboxRequest(parent=f"rooms/{ROOM}", address=address, queue="mail"))
    mail = v1.SendMailRequest(name=created.mailbox.name, recipients=["ada@far.test"])
    await trial.prometheus.inactive("MailRelayFailing")
    async with repeating(partial(ignoring_errors, partial(raw.send_mail, mail)), pause=3):
        await trial.prometheus.fires("MailRelayFailing", "the relay is down")
    await trial.prometheus.inactive("MailRelayFailing")


async def probe_in_plain_text(trial: Trial) -> None:
    probe = rf"printf 'GET /ready HTTP/1.0\r\n\r\n' >/dev/tcp/{HOSTS[0]}.conclave-hosts/7100"
    await trial.prometheus.inactive("HandshakesFailing", instance=HOSTS[0])
    async with repeating(partial(kubectl, "exec", "deployment/conclave-tables", "--", "bash", "-c", probe), pause=4):
        await trial.prometheus.fires("HandshakesFailing", "a probe speaks plain text to a host", instance=HOSTS[0])
    await trial.prometheus.inactive("HandshakesFailing", instance=HOSTS[0])


async def cause_gateway_faults(trial: Trial) -> None:
    async with asyncio.TaskGroup() as tasks:
        for fault in (break_a_gateway, fail_backups, stop_workers, send_mail_without_a_relay, probe_in_plain_text):
            tasks.create_task(fault(trial))
