"""A scripted model, bank and mail server. Put your own in their place."""

import asyncio
from collections.abc import AsyncGenerator

FACTS = {"Where is the order?": "Your order arrived damaged.", "What is the policy?": "We refund damaged goods."}

#: The key and the amount of each call of the bank.
refunds: list[tuple[str, int]] = []


class RateLimited(Exception):
    """The model's provider has answered with 429."""

    seconds = 1.0


async def plan(ticket: str) -> list[str]:
    return list(FACTS)


async def look_up(question: str) -> str:
    return FACTS[question]


async def write(prompt: str) -> AsyncGenerator[str]:
    for word in prompt.split():
        await asyncio.sleep(0.01)
        yield f"{word} "


async def refund(cents: int, key: str) -> None:
    refunds.append((key, cents))


async def mail(ticket: str, link: str) -> None:
    print(f"Mail to the supervisor: {ticket!r} needs your approval at {link}")
