"""The library behind proxies, in web servers, and in programs that block or fork."""

import asyncio
import os
import socket
import subprocess
import sys
import textwrap
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

import conclave


def run_program(room, code):
    """Runs a program, which must succeed, and returns its warnings."""
    command = [
        sys.executable,
        "-c",
        f"import asyncio, os, signal, sys, conclave.blocking\nROOM = {room.name!r}\n{textwrap.dedent(code)}",
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
    assert done.returncode == 0 and "Traceback" not in done.stderr, done.stderr
    return done.stderr


@pytest.mark.parametrize("proxy", ["NGINX_GRPC", "NGINX_HTTP"])
async def test_streams_never_starve_calls_behind_nginx(room, proxy):
    async with conclave.connect(os.environ[proxy]) as client:
        state = (await client.room(room.name)).state
        watches = [state.watch() for _ in range(140)]
        await asyncio.gather(*map(anext, watches))
        await state.put("a", 1)
        assert await asyncio.gather(*map(anext, watches)) == [{"a": 1}] * 140


async def test_large_file_passes_the_limits_of_nginx(room):
    async with conclave.connect(os.environ["NGINX_HTTP"]) as client:
        files, content = (await client.room(room.name)).files, os.urandom(3 << 20)
        await files.write("a", content)
        assert await files.read("a") == content


def test_command_line_names_what_a_proxy_lacks():
    command = [
        os.environ["CONCLAVE_BIN"],
        "rooms",
        "list",
        "--address",
        os.environ["NGINX_HTTP"].removesuffix("/conclave"),
    ]
    assert "must pass gRPC" in subprocess.run(command, capture_output=True, text=True, check=False).stderr


@pytest.mark.parametrize("flags", [["--preload"], ["--worker-class=gevent"]])
def test_client_from_import_time_serves_requests_under_gunicorn(blocking_room, tmp_path, flags):
    (tmp_path / "site_app.py").write_text(
        textwrap.dedent(f"""
        import asyncio, os, conclave.blocking
        state = conclave.blocking.connect(token=lambda: os.environ["CONCLAVE_TOKEN"]).room({blocking_room.name!r}).state
        def application(request, start):
            assert asyncio._get_running_loop() is None  # or Django would refuse its queries
            start("200 OK", [])
            return [b"%d" % state.update("visits", lambda count: count + 1, default=0)]
    """)
    )
    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(8) as visitors:
        command = [sys.executable, "-m", "gunicorn", *flags, f"--bind=fd://{listener.fileno()}", "site_app"]
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        with subprocess.Popen(
            command, cwd=tmp_path, pass_fds=[listener.fileno()], env={**os.environ, "HOME": str(tmp_path)}
        ) as server:
            try:
                counts = visitors.map(lambda _: int(urllib.request.urlopen(url, timeout=60).read()), range(8))
                assert sorted(counts) == list(range(1, 9))
            finally:
                server.terminate()


def test_client_of_a_module_works_in_each_loop_and_after_a_fork(blocking_room):
    run_program(
        blocking_room,
        """
        from concurrent.futures import ThreadPoolExecutor
        client = conclave.connect()
        async def visit():
            await (await client.room(ROOM)).state.add("visits")
        async def fork():
            await visit()
            import multiprocessing
            child = multiprocessing.get_context("fork").Process(target=lambda: asyncio.run(visit()))
            child.start()
            child.join()
            await visit()
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda _: asyncio.run(visit()), range(20)))
        asyncio.run(fork())
    """,
    )
    assert blocking_room.state.get("visits") == 23


@pytest.mark.parametrize("source", ["room.queue('jobs')", "client.queue('jobs', rooms=ROOM)"], ids=["queue", "pool"])
def test_plain_handler_keeps_leases_and_locks_while_it_blocks_the_loop(blocking_room, source):
    warnings = run_program(
        blocking_room,
        f"""
        other = conclave.blocking.connect().room(ROOM)
        def block(job, tx):
            if job.data == "first":
                other.queue("jobs").send("unread")
                other.state.put("timer", 1, ttl=4)
                next(values for values in other.state.watch("timer") if not values)
            tx.state.put(job.data, job.attempt)
        async def main():
            async with conclave.connect() as client:
                room = await client.room(ROOM)
                await room.queue("jobs").send("first")
                async with room.lock("held", ttl=3):
                    await {source}.work(block, lease=3, concurrency=2, limit=2)
        asyncio.run(main())
    """,
    )
    assert next(blocking_room.state.watch()) == {"first": 1, "unread": 1}
    assert "is blocked" in warnings


def test_programs_own_handler_of_sigterm_stays_in_charge(blocking_room):
    run_program(
        blocking_room,
        """
        seen = []
        signal.signal(signal.SIGTERM, lambda *_: seen.append(1))
        queue = conclave.blocking.connect().room(ROOM).queue("jobs")
        queue.send_many([1, 2])
        queue.work(lambda job, tx: os.kill(os.getpid(), signal.SIGTERM), limit=2)
        assert seen
    """,
    )


def test_handler_under_gevent_sees_no_event_loop_and_its_program_ends(blocking_room):
    run_program(
        blocking_room,
        """
        from gevent import monkey
        monkey.patch_all()
        queue = conclave.blocking.connect().room(ROOM).queue("jobs")
        queue.send(1)
        queue.work(lambda job, tx: tx.state.put("loop", str(asyncio._get_running_loop())), limit=1)
    """,
    )
    assert blocking_room.state.get("loop") == "None"
