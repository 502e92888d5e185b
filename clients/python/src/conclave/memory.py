"""A memory of a room: passages, entities and relationships that are found in plain words."""

import json
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from conclave import errors, v1
from conclave._ingests import SplitIngest
from conclave._pages import MAX_PAGE_SIZE, pages
from conclave.trash import Deletion, deletion_of
lazy from conclave.room import Room

Record = dict[str, Any]


@dataclass(frozen=True)
class Recalled:
    #: The passage; or else the entity's context or name.
    text: str
    score: float
    entity: Record
    relationships: list[Record]


class Memory:
    """Each call is one transaction. A `datetime` without a zone is local time."""

    def __init__(self, room: Room, name: str) -> None:
        self._room = room
        self._raw = room.raw
        self._path = f"{room.path}/memories/{name}"

    async def ingest(
        self,
        text: str,
        *,
        source: str = "",
        metadata: Mapping[str, str] | None = None,
        at: datetime | None = None,
        replace: bool = False,
        extract: bool = False,
    ) -> v1.IngestMemoryResponse:
        """Remembers a text that continues or replaces `source`. With `extract`, the operator's model adds facts."""
        given = v1.MemorySource(text=text, source=source, metadata=metadata, valid_time=_aware(at), replace=replace)
        return await self._raw.ingest_memory(v1.IngestMemoryRequest(name=self._path, sources=[given], extract=extract))

    async def ingest_files(self, *paths: str, extract: bool = False) -> v1.IngestMemoryResponse:
        """Remembers files and folders of the room as they are now. `skipped_files` has those without text.

        More than one write can hold takes several transactions, whose responses are added up.
        """
        with suppress(errors.TooLarge):
            return await self._raw.ingest_memory(v1.IngestMemoryRequest(name=self._path, files=paths, extract=extract))
        split = SplitIngest(self._room, self, extract=extract)
        for path in paths:
            await split.add(path)
        return split.total

    async def recall(
        self,
        query: str,
        *,
        limit: int = 5,
        source: str | Sequence[str] | None = None,
        metadata: Mapping[str, str] | None = None,
        since: datetime | None = None,
        before: datetime | None = None,
    ) -> list[Recalled]:
        """Returns the best entities among those that meet all filters. A final `*` in a source matches any rest."""
        sources = [source] if isinstance(source, str) else source
        if sources is not None and not sources:
            return []
        only = v1.MemoryFilter(sources=sources, metadata=metadata, start_time=_aware(since), end_time=_aware(before))
        request = v1.RecallMemoryRequest(name=self._path, query=query, limit=limit)
        if only.ListFields():
            request.filter.CopyFrom(only)
        response = await self._raw.recall_memory(request)
        return [_recalled(match) for match in response.matches]

    async def query(self, statement: str, parameters: Mapping[str, Any] | None = None) -> list[Record]:
        """Runs a Cypher statement that only reads."""
        values = json.dumps(dict(parameters or {}))
        request = v1.QueryMemoryRequest(name=self._path, statement=statement, parameters_json=values)
        result = await self._raw.query_memory(request)
        return [dict(zip(result.columns, json.loads(row), strict=True)) for row in result.rows_json]

    async def upsert(self, records: Sequence[Record], *, dataset: str = "Entity", replace: bool = False) -> int:
        """Writes records, and returns their number. Unless `replace` is set, they keep their other properties."""
        text = json.dumps(records, ensure_ascii=False)
        request = v1.UpsertMemoryRecordsRequest(name=self._path, dataset=dataset, records_json=text, replace=replace)
        return (await self._raw.upsert_memory_records(request)).record_count

    async def records(self, dataset: str = "Entity") -> AsyncGenerator[Record]:
        """Lists the records of a dataset, oldest first."""
        request = v1.ListMemoryRecordsRequest(name=self._path, dataset=dataset, page_size=MAX_PAGE_SIZE)
        async for page in pages(self._raw.list_memory_records, request):
            for record in page.records_json:
                yield json.loads(record)

    async def sources(self, prefix: str = "") -> AsyncGenerator[str]:
        """Lists the conversations and documents by name."""
        request = v1.ListMemorySourcesRequest(name=self._path, prefix=prefix)
        async for page in pages(self._raw.list_memory_sources, request):
            for source in page.sources:
                yield source

    async def forget(self, *entity_ids: str) -> int:
        """Deletes entities with their relationships, and returns their number."""
        request = v1.DeleteMemoryRecordsRequest(name=self._path, entity_ids=entity_ids)
        return (await self._raw.delete_memory_records(request)).entity_count

    async def forget_source(self, source: str) -> int:
        """Deletes what came only from a source, and returns the number of entities. A final `*` matches any rest."""
        request = v1.DeleteMemorySourcesRequest(name=self._path, sources=[source])
        return (await self._raw.delete_memory_sources(request)).entity_count

    async def describe(self) -> v1.Memory:
        """Returns the size and the datasets."""
        return (await self._raw.get_memory(v1.GetMemoryRequest(name=self._path))).memory

    async def delete(self, *, purge: bool = False) -> Deletion:
        """Moves the memory to the trash, or with `purge` erases it."""
        response = await self._raw.delete_memory(v1.DeleteMemoryRequest(name=self._path, purge=purge))
        return deletion_of(self._room.name, "memory", [response])

    async def _open(self, *, create: bool) -> None:
        try:
            await self.describe()
        except errors.RecordNotFound:
            if not create:
                raise
            await self._raw.create_memory(v1.CreateMemoryRequest(name=self._path, allow_existing=True))


def _aware(time: datetime | None) -> datetime | None:
    return time.astimezone() if time else None


def _recalled(match: v1.MemoryMatch) -> Recalled:
    entity = json.loads(match.entity_json)
    relationships = [json.loads(relationship) for relationship in match.relationships_json]
    return Recalled(entity.get("context") or entity["name"], match.score, entity, relationships)
