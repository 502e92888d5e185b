"""Runs the scenarios that sign in one at a time, also across processes, because the callback's port is fixed."""

import asyncio
import socket

import kit

CALLBACK_PORT = 8765


def in_turn(entry):
    async def run(stage):
        # The UDP port of the same number serves as the lock.
        with socket.socket(type=socket.SOCK_DGRAM) as lock:
            while True:
                try:
                    lock.bind(("127.0.0.1", CALLBACK_PORT))
                    break
                except OSError:
                    await asyncio.sleep(0.1)
            await entry.run(stage)

    return entry._replace(run=run)


def main():
    kit.SCENARIOS[:] = [in_turn(entry) if entry.group == "auth" else entry for entry in kit.SCENARIOS]
    kit.main()
