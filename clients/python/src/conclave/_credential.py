"""Keeps a client's token, and renews it when half of its time is left.

All calls, loops and threads share one call of the program's function, and one backoff.
"""

import asyncio
import base64
import contextvars
import inspect
import json
import math
import os
import threading
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass

from conclave import _loops, _status, errors

Token = str | Callable[[], str | Awaitable[str]]

#: Bounds of the time for one call of the function. A later result still counts.
MIN_FETCH_SECONDS = 2.0
MAX_FETCH_SECONDS = 10.0
FIRST_PAUSE_SECONDS = 0.1
MAX_PAUSE_SECONDS = 10.0
#: A token that is refused sooner than this after its arrival counts as a failure of the function.
SHORT_LIFE_SECONDS = 2.0
#: Spares a function that returns its cached token until the last moment.
MIN_RENEWAL_SECONDS = 0.25


@dataclass(frozen=True)
class _Fetch:
    done: Future[None]
    deadline: float
    process: int


class Credential:
    def __init__(self, source: Token, retry_for: float) -> None:
        self.can_renew = callable(source)
        #: False until the first answer. Until then, a bad address or token is a mistake, and is not retried.
        self.is_proven = False
        self._source = source
        self._retry_for = retry_for
        self._token = ""
        self._arrival = self._due = 0.0
        self._expiry = math.inf
        self._pause = FIRST_PAUSE_SECONDS
        self._was_short_lived = False
        self._failure: Exception = errors.TokenUnavailable("the function `token` has not returned yet")
        self._fetch: _Fetch | None = None
        #: The loop for an asynchronous function.
        self._home: asyncio.AbstractEventLoop | None = None
        self._starting = threading.Lock()

    async def get(self) -> str:
        """Returns the token, and waits for a renewal only if there is no valid one. During the backoff, it fails."""
        if not callable(self._source):
            self._token = self._token or _checked(self._source)
            return self._token
        if not _loops.RENEWALS.is_current():
            self._home = asyncio.get_running_loop()
        fetch = self._fetch_if_due(self._source)
        if fetch and (not self._token or time.monotonic() >= self._expiry):
            await self._wait(fetch)
        if token := self._token:
            return token
        raise self._failure.with_traceback(None)

    async def successor(self, token: str) -> str:
        """Waits until the token is another one. Raises `SignedOut`, and outlasts all other failures."""
        while True:
            try:
                if (newest := await self.get()) != token:
                    return newest
            except errors.SignedOut:
                raise
            except errors.ConclaveError:
                pass
            if fetch := self._fetch:
                await self._wait(fetch)
            else:
                await asyncio.sleep(min(MAX_PAUSE_SECONDS, max(FIRST_PAUSE_SECONDS, self._due - time.monotonic())))

    def discard(self, token: str, refusal: errors.ConclaveError) -> None:
        """Makes a later call fetch a token, unless another call has replaced this one already."""
        if token and self._token == token:
            self._failure, self._token, self._due = refusal, "", 0
            self._was_short_lived = time.monotonic() - self._arrival < SHORT_LIFE_SECONDS
            if self._was_short_lived:
                self._fail(refusal)

    def _fetch_if_due(self, source: Callable[[], object]) -> _Fetch | None:
        if (now := time.monotonic()) < self._due:
            return None
        with self._starting:
            if (fetch := self._fetch) and now < fetch.deadline and fetch.process == os.getpid():
                return fetch
            limit = min(self._retry_for, MAX_FETCH_SECONDS if self._arrival else math.inf)
            fetch = self._fetch = _Fetch(Future(), now + max(limit, MIN_FETCH_SECONDS), os.getpid())
        context = contextvars.copy_context()
        _loops.start_thread("conclave-token", lambda: context.run(self._run, source, fetch))
        return fetch

    async def _wait(self, fetch: _Fetch) -> None:
        await asyncio.wait([asyncio.wrap_future(fetch.done)], timeout=fetch.deadline - time.monotonic())
        if self._fetch is fetch:
            self._fail(errors.TokenUnavailable("the function `token` has not returned in time"))
            self._fetch = None

    def _run(self, source: Callable[[], object], fetch: _Fetch) -> None:
        try:
            result = source()
            if inspect.isawaitable(result) and self._home:
                result = asyncio.run_coroutine_threadsafe(_loops.awaiting(result), self._home).result()
            if self._fetch is fetch or not self._token:
                self._accept(_checked(result))
        except errors.SignedOut as error:
            self._fail(error)
            self._token = ""
        except Exception as error:  # noqa: BLE001 - the callers get the error
            unavailable = errors.TokenUnavailable(f"the function `token` has failed: {error!r}")
            unavailable.__cause__ = error
            if self._fetch is fetch:
                self._fail(unavailable if self.is_proven else error)
        finally:
            if self._fetch is fetch:
                self._fetch = None
            fetch.done.set_result(None)

    def _accept(self, token: str) -> None:
        now = time.monotonic()
        if self._token or not self._was_short_lived:
            self._pause = FIRST_PAUSE_SECONDS
        if token != self._token:
            self._arrival, self._expiry = now, now + _seconds_left(token)
        self._due = now + max((self._expiry - now) / 2, MIN_RENEWAL_SECONDS) if now < self._expiry else math.inf
        self._token = token

    def _fail(self, error: Exception) -> None:
        self._failure = error
        self._due = time.monotonic() + self._pause
        self._pause = min(2 * self._pause, MAX_PAUSE_SECONDS)


def _checked(result: object) -> str:
    token = result.strip() if isinstance(result, str) else ""
    if token and token.isascii() and token.isprintable():
        return token
    error = errors.TokenInvalid("the token is not ASCII") if token else errors.TokenMissing("no token")
    error.remedy = _status.TOKEN_REMEDY
    raise error


def _seconds_left(token: str) -> float:
    with suppress(ValueError, LookupError, TypeError):
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        left: float = claims["exp"] - time.time()
        lifetime: float = claims["exp"] - claims.get("iat", -math.inf)
        # Outside these bounds, this machine's clock is wrong, or the gateway will refuse the token anyway.
        return left if 0 < left < lifetime else lifetime
    return math.inf
