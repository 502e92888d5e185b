"""Reads all pages of a list."""

from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Protocol, TypeVar

MAX_PAGE_SIZE = 1000


class _Request(Protocol):
    page_token: str


class _Page(Protocol):
    next_page_token: str


Q = TypeVar("Q", bound=_Request)
P = TypeVar("P", bound=_Page)


async def pages(method: Callable[[Q], Awaitable[P]], request: Q) -> AsyncGenerator[P, None]:
    while True:
        page = await method(request)
        yield page
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token
