"""Damages and overloads the hosts' stores, and hinders the moves of replicas."""

import os
import re
import secrets
import signal
from functools import partial
from pathlib import Path

from conclave import v1
from disk_faults import BALLAST, data_folder, fill
from host_faults import scale_hosts
from install import give_disk
from kube import HOSTS, kubectl, operate, process_of, repeating, require, wait_until_ready
from load import ROOM, ignoring_errors
from trial import Trial

#: The polynomial of CRC-32C. XOR-ing it into a record at any offset leaves the record's checksum unchanged.
FLIPPED_BITS = bytes([0xF1, 0x76, 0xEC, 0x05, 0x01])
#: The put of a pack of queue items in a RocksDB batch, as tests/suites/telemetry/store_faults.rs explains it.
PUT_OF_PACK = re.compile(rb"\x05.(.)..\x02.{10}\x3e", re.DOTALL)
LARGE_ITEM_BYTES = 250 << 10
SENDERS = 16
MIB = 1 << 20


def corrupt_packs(store: Path) -> None:
    """Changes the queues' records in the write-ahead log as bad memory would, so that the checksums still match."""
    corrupted = 0
    for file in store.glob("WAL-*"):
        with file.open("r+b") as log:
            for put in PUT_OF_PACK.finditer(content := log.read()):
                value = log.seek(put.start() + 3 + put[1][0] + 1)
                log.write(bytes(byte ^ bits for byte, bits in zip(content[value : value + 5], FLIPPED_BITS)))
                corrupted += 1
    require(corrupted, "the log holds no pack")


async def damage_a_store(trial: Trial) -> None:
    prometheus, host = trial.prometheus, HOSTS[2]
    queue = (await trial.client.room(ROOM)).queue(f"fragile-{secrets.token_hex(2)}", str)
    await prometheus.inactive("ReplicaStopped")
    for number in range(100):
        await queue.send(f"item {number}")
    pid, store = await process_of(host), await data_folder(host) / "store"
    os.kill(pid, signal.SIGSTOP)
    corrupt_packs(store)
    os.kill(pid, signal.SIGKILL)
    receive = partial(trial.client.raw.receive_items, v1.ReceiveItemsRequest(parent=queue.path, max_items=1))
    async with repeating(partial(ignoring_errors, receive)):
        await prometheus.fires("ReplicaStopped", "a record in a store is corrupt", instance=host)

    async with prometheus.firing("StoreReplaced", "a host has lost its volume", instance=host):
        await scale_hosts(2)
        await kubectl("delete", f"pvc/data-{host}")
        await give_disk(trial.kit, host)
        await scale_hosts(3)
    await wait_until_ready(*HOSTS)
    await prometheus.inactive("ReplicaStopped")


def make_flushes_hang(store: Path) -> list[Path]:
    """Makes named pipes in the place of the next SST files. RocksDB blocks when it opens one."""
    last = max(int(number) for file in store.iterdir() for number in re.findall(r"\b\d{6}\b", file.name))
    pipes = [store / f"{number:06}.sst" for number in range(last + 1, last + 200)]
    for pipe in pipes:
        os.mkfifo(pipe)
        pipe.chmod(0o666)
    return pipes


async def overload_stores(trial: Trial) -> None:
    """Leaves over 100 MiB in a queue, which `hinder_moves` needs."""
    prometheus = trial.prometheus
    items = [v1.NewItem(body=os.urandom(LARGE_ITEM_BYTES))]
    await prometheus.inactive("WritesSlowed")
    await prometheus.inactive("WritesRefused")
    host = (await operate("leader", f"--room={ROOM}")).partition(".")[0]
    pipes = make_flushes_hang(await data_folder(host) / "store")

    async def send_one() -> None:
        await trial.client.raw.send_items(v1.SendItemsRequest(parent=f"rooms/{ROOM}/queues/bulk", items=items))

    async with repeating(*[partial(ignoring_errors, send_one)] * SENDERS, pause=0.1):
        await prometheus.fires("WritesSlowed", "flushes hang under large items", instance=host)
        await prometheus.fires("WritesRefused", "flushes hang under large items", instance=host)
    for pipe in pipes:
        pipe.unlink()
    os.kill(await process_of(host), signal.SIGKILL)
    await prometheus.wait_for("count(conclave_store_pressure == 0) == 3")
    await wait_until_ready(*HOSTS)
    await prometheus.inactive("WritesRefused")


async def hinder_moves(trial: Trial) -> None:
    prometheus, fourth = trial.prometheus, "conclave-host-3"
    disk = await give_disk(trial.kit, fourth)
    fill(disk, 100 * MIB)
    async with prometheus.firing("ReplicaDoesNotFit", "a host is drained, and the only spare one has a full disk"):
        await scale_hosts(4)
        await prometheus.wait_for('conclave_hosts{membership="up"} == 4')
        await operate("node", "drain", "--no-wait", HOSTS[0])
    async with prometheus.firing("MovesStuck", "over 100 MiB are copied at 1 MiB/s"):
        (disk / BALLAST).unlink()
    await prometheus.inactive("ReplicaDoesNotFit")
    # The groups without that queue are small.
    await prometheus.wait_for("count(changes(conclave_moves_ended_total[10m]) > 0) > 2")
