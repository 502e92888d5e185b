"""Reads all pages of a list."""

from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Protocol

MAX_PAGE_SIZE = 1000


class _Request(Protocol):
    page_token: str


class _Page(Protocol):
    next_page_token: str


async def pages[Q: _Request, P: _Page](method: Callable[[Q], Awaitable[P]], request: Q) -> AsyncGenerator[P]:
    while True:
        page = await method(request)
        yield page
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token
