"""Drains the workers on SIGTERM, and then lets the signal end the process. A program's own handler takes precedence."""

import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager

from conclave import _loops

#: For each running worker, a function that any thread may call. Its future completes within a bounded time.
drains: set[Callable[[], Future[None]]] = set()
is_terminating = False
_users = 0


@contextmanager
def handled() -> Iterator[None]:
    """Does nothing outside the main thread, which alone can set a handler."""
    global _users
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    if signal.getsignal(signal.SIGTERM) == signal.SIG_DFL and not is_terminating:
        signal.signal(signal.SIGTERM, _handle)
    _users += 1
    try:
        yield
    finally:
        _users -= 1
        if not _users:
            _restore_default()


def _handle(*_: object) -> None:
    global is_terminating
    # A later handler of the program may call the one that it has replaced.
    if _restore_default():
        is_terminating = True
        _loops.start_thread("conclave-drain", _terminate)


def _terminate() -> None:
    try:
        started = [drain() for drain in list(drains)]
        # Under gevent, another thread cannot wake this one.
        while not all(drain.done() for drain in started):
            time.sleep(_loops.WAKE_SECONDS)
    finally:
        os.kill(os.getpid(), signal.SIGTERM)
        # The first process of a container ignores that signal.
        os._exit(128 + signal.SIGTERM)


def _restore_default() -> bool:
    is_ours = signal.getsignal(signal.SIGTERM) is _handle
    if is_ours:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return is_ours


_loops.after_fork(_restore_default)
_loops.after_fork(drains.clear)
