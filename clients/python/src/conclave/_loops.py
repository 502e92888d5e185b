"""The library's own event loops, each in a thread. A forked process starts new ones."""

import asyncio
import atexit
import ctypes
import os
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Future
from typing import Any, cast
from weakref import WeakSet

WAKE_SECONDS = 0.1

_of_this_process: WeakSet[asyncio.AbstractEventLoop] = WeakSet()
_spared: WeakSet[object] = WeakSet()


def after_fork(action: Callable[[], object]) -> None:
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=action)


def spare_after_fork(owner: object) -> None:
    """Keeps a forked process from finalising an object, which would disturb its parent's sockets, or hang in gRPC."""
    _spared.add(owner)


class LoopThread:
    #: Under gevent, the hub of the program's thread.
    hub: Any
    _loop: asyncio.AbstractEventLoop | None

    def __init__(self, name: str) -> None:
        self._name = name
        self._forget()
        after_fork(self._forget)

    def loop(self) -> asyncio.AbstractEventLoop:
        with self._starting:
            if self._loop is None:
                self._loop = self._start()
                spare_after_fork(self._loop)
            return self._loop

    def is_current(self) -> bool:
        return self._loop is not None and asyncio._get_running_loop() is self._loop

    def _start(self) -> asyncio.AbstractEventLoop:
        if not (green := gevent()):
            loop = asyncio.new_event_loop()
            threading.Thread(target=loop.run_forever, name=self._name, daemon=True).start()
            return loop
        # In a greenlet, the loop would seem to run in all others too, and Django would refuse their queries.
        self.hub = green.get_hub()
        made = green.monkey.get_original("queue", "SimpleQueue")()

        def serve() -> None:
            own = asyncio.new_event_loop()
            made.put(own)
            _keep_waking(own)
            own.run_forever()

        green.monkey.get_original("_thread", "start_new_thread")(serve, ())
        return cast(asyncio.AbstractEventLoop, made.get())

    def _forget(self) -> None:
        self._starting = threading.Lock()
        self._loop = self.hub = None


def _keep_waking(loop: asyncio.AbstractEventLoop) -> None:
    """gevent's locks and queues do not wake another thread, so an exit would wait for this one's greenlets."""
    loop.call_later(WAKE_SECONDS, _keep_waking, loop)


def _leak_spared() -> None:
    for owner in _spared:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(owner))


after_fork(_of_this_process.clear)
after_fork(_leak_spared)
# A client that lasts as long as its process needs no warning that it is still open.
atexit.register(_leak_spared)
#: Runs the clients of the blocking API.
BLOCKING = LoopThread("conclave")
#: Renews the leases and locks of the program's loops, which a plain handler may block.
RENEWALS = LoopThread("conclave-renewals")


def for_renewals() -> asyncio.AbstractEventLoop:
    return asyncio.get_running_loop() if BLOCKING.is_current() else RENEWALS.loop()


def start_renewals[R](coroutine: Coroutine[Any, Any, R]) -> Future[R]:
    return asyncio.run_coroutine_threadsafe(coroutine, for_renewals())


def start_thread(name: str, function: Callable[[], object]) -> None:
    """Under gevent, starts a greenlet beside those of the program, and not in the thread of an event loop."""
    if hub := BLOCKING.hub:
        hub.loop.run_callback_threadsafe(gevent().spawn, function)
    else:
        threading.Thread(target=function, name=name, daemon=True).start()


def note_running() -> None:
    _of_this_process.add(asyncio.get_running_loop())


def is_alive(loop: asyncio.AbstractEventLoop) -> bool:
    """True if a loop that was noted still runs, and not in the parent process."""
    return loop in _of_this_process and loop.is_running()


async def awaiting[R](awaitable: Awaitable[R]) -> R:
    return await awaitable


def gevent() -> Any:
    """Returns the module `gevent` if it has replaced threads with greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules["gevent"] if monkey and monkey.is_module_patched("threading") else None
