"""The participants that are in a room now."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress

from conclave import errors, v1
from conclave._pages import pages
from conclave._values import duration
lazy from conclave.room import Room


class Presence:
    """Each `Room` handle can be one participant."""

    def __init__(self, room: Room) -> None:
        self._room = room
        self._path = ""

    async def join(
        self,
        attributes: Mapping[str, str] | None = None,
        *,
        name: str = "",
        role: str = "",
        lease: float | None = None,
        replace: bool = False,
    ) -> v1.Participant:
        """Joins the room until `leave`, or replaces the role and attributes.

        `name` is the token's name, with an optional suffix as in `ann#phone`. `replace` takes it from another client.
        """
        request = v1.AttachParticipantRequest(
            parent=self._room.path,
            participant=name or self._name(self._path),
            role=role,
            attributes=attributes,
            lease=duration(lease),
            replace=replace,
        )
        reply = await self._room._session().ask(v1.ClientFrame(attach_participant=request))
        self._path = reply.attach_participant.participant.name
        return reply.attach_participant.participant

    async def leave(self) -> None:
        """Leaves the room, which also withdraws this handle's toolkits."""
        if self._path:
            request = v1.DetachParticipantRequest(name=self._path)
            with suppress(errors.ParticipantNotFound):
                await self._room._session().ask(v1.ClientFrame(detach_participant=request))
            self._path = ""

    async def list(self) -> dict[str, v1.Participant]:
        """Returns the participants by name."""
        listed = pages(self._room.raw.list_participants, v1.ListParticipantsRequest(parent=self._room.path))
        return {self._name(person.name): person async for page in listed for person in page.participants}

    async def watch(self) -> AsyncGenerator[dict[str, v1.Participant]]:
        """Yields the participants by name: now, and after each change."""
        people: dict[str, v1.Participant] = {}
        request = v1.WatchParticipantsRequest(parent=self._room.path)
        async with aclosing(self._room.raw.watch_participants(request)) as stream:
            async for response in stream:
                for event in response.event_batch.events:
                    change = event.participant_change
                    if event.HasField("participant_snapshot"):
                        people = {self._name(person.name): person for person in event.participant_snapshot.participants}
                    elif change.kind in (change.KIND_ATTACHED, change.KIND_UPDATED):
                        people[self._name(change.participant.name)] = change.participant
                    else:
                        people.pop(self._name(change.participant.name), None)
                    yield dict(sorted(people.items()))

    def _name(self, path: str) -> str:
        return path.removeprefix(f"{self._room.path}/participants/")
