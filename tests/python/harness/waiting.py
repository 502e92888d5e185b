"""Waits for conditions."""

import time
from collections.abc import Callable

# Limit of each wait, command and request, far above its normal duration.
LIMIT_SECONDS = 60
MAX_PAUSE_SECONDS = 0.25


def until[T](what: str, check: Callable[[], T | None], seconds: float = LIMIT_SECONDS) -> T:
    """Repeats `check` until it returns a true value, and returns that value."""
    deadline = time.monotonic() + seconds
    pause = 0.02
    while not (result := check()):
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(pause)
        pause = min(pause * 1.5, MAX_PAUSE_SECONDS)
    return result
