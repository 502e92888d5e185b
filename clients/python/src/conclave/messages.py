"""A room's durable and ephemeral messages."""

from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from conclave import _status, _writes, v1
from conclave._pages import MAX_PAGE_SIZE, pages
from conclave._values import decode
lazy from conclave.room import Room


@dataclass(frozen=True, slots=True)
class Message:
    data: Any
    type: str
    sender: str
    #: 0 for an ephemeral message.
    revision: int
    time: datetime
    headers: Mapping[str, str]


class Messages:
    """`post`, `follow` and `last` use the room's log. `send` and `listen` store nothing."""

    def __init__(self, room: Room) -> None:
        self._room = room

    async def post(self, value: object, *, type: str = "", headers: Mapping[str, str] | None = None) -> int:
        """Stores a message, and returns its revision."""
        request = v1.PostMessageRequest(parent=self._room.path, message=_writes.message(value, type, headers))
        return (await self._room.raw.post_message(request)).revision

    async def follow(self, *, after: int | None = None) -> AsyncGenerator[Message]:
        """Yields the messages after a revision, or from the oldest stored one, each once and in order.

        Raises `HistoryGap` if the room has deleted messages that the reader has not seen.
        """
        request = v1.FollowMessagesRequest(parent=self._room.path, after_revision=after)
        has_position = after is not None
        async with aclosing(self._room.raw.follow_messages(request)) as stream:
            async for response in stream:
                if response.HasField("gap") and has_position:
                    raise _status.from_gap(response.gap)
                has_position = not response.HasField("gap")
                for event in response.event_batch.events:
                    yield _message(event, event.participant)

    async def last(self, count: int) -> list[Message]:
        """Returns the newest `count` messages, oldest first."""
        request = v1.ListMessagesRequest(parent=self._room.path, newest_first=True, page_size=min(count, MAX_PAGE_SIZE))
        found: list[Message] = []
        async for page in pages(self._room.raw.list_messages, request):
            found += [_message(listed, listed.sender) for listed in page.messages]
            if len(found) >= count:
                break
        return found[:count][::-1]

    async def send(
        self, value: object, *, to: str | Sequence[str] = (), type: str = "", headers: Mapping[str, str] | None = None
    ) -> int:
        """Sends an ephemeral message to participants, or to all other listeners. Returns the number of receivers."""
        names = [to] if isinstance(to, str) else to
        request = v1.SendEphemeralRequest(
            parent=self._room.path, message=_writes.message(value, type, headers), to=names
        )
        return (await self._room._session().ask(v1.ClientFrame(send_ephemeral=request))).send_ephemeral.receiver_count

    async def listen(self) -> AsyncGenerator[Message]:
        """Yields ephemeral messages; join first to get addressed ones. Raises `HistoryGap` if the reader is too slow."""
        async with aclosing(self._room._session().listen()) as events:
            async for event in events:
                yield _message(event, event.participant)


def _message(source: v1.Event | v1.ListedMessage, sender: str) -> Message:
    content = source.message
    data = decode(content.body, content.content_type)
    return Message(data, content.type, sender, source.revision, source.time.ToDatetime(UTC), dict(content.headers))
