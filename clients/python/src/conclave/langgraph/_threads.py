"""The checkpoints of LangGraph's threads, as records.

checkpoints/THREAD/NAMESPACE/ID/          a checkpoint without its values; written last and deleted first
values/THREAD/NAMESPACE/CHANNEL/VERSION/  a value, shared by the checkpoints in which it has not changed; see `_sharing`
writes/THREAD/NAMESPACE/ID/TASK/          all writes of a task, so that a crash cannot leave only some
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import suppress
from typing import Any, TypedDict

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    WRITES_IDX_MAP,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
    get_checkpoint_id,
    get_checkpoint_metadata,
)
from langgraph.checkpoint.serde.base import SerializerProtocol

from conclave import errors
from conclave.langgraph._channels import Channels
from conclave.langgraph._records import Records, each, key_of
from conclave.langgraph._sharing import MIN_VALUE_BYTES

_KINDS = ["checkpoints", "writes", "values"]
#: Joins a version and a checkpoint's id in the key of a value that was stored again.
COPY_MARK = "~"


class Head(TypedDict):
    """The record of a checkpoint."""

    thread: str
    namespace: str
    id: str
    parent: str | None
    versions: ChannelVersions
    #: The channels that have a value.
    filled: list[str]
    checkpoint: tuple[str, bytes]
    metadata: tuple[str, bytes]


class Threads:
    def __init__(self, records: Records, serde: SerializerProtocol) -> None:
        self._records = records
        self._channels = Channels(records)
        self._serde = serde

    async def get(self, config: RunnableConfig) -> CheckpointTuple | None:
        if id := get_checkpoint_id(config):
            head = await self._records.get(key_of("checkpoints", *_place(config), id))
        else:
            newest = [head async for _, head in self._records.scan(key_of("checkpoints", *_place(config)), limit=1)]
            head = newest[0] if newest else None
        return (await self._complete(head) or await self.get(config)) if head else None

    async def search(
        self, config: RunnableConfig | None, wanted: Mapping[str, Any], before: RunnableConfig | None, limit: int | None
    ) -> AsyncGenerator[CheckpointTuple]:
        fields = (config or {}).get("configurable", {})
        thread, namespace, id = (fields.get(name) for name in ["thread_id", "checkpoint_ns", "checkpoint_id"])
        end = get_checkpoint_id(before) if before else None
        count = 0
        async for head in self._newest_first(thread, namespace, id or end):
            if limit is not None and count >= limit:
                return
            if namespace not in (None, head["namespace"]) or (id and head["id"] != id) or (end and head["id"] >= end):
                continue
            metadata = self._load(head["metadata"])
            if all(metadata.get(name) == value for name, value in wanted.items()) and (
                found := await self._complete(head)
            ):
                count += 1
                yield found

    async def put(
        self, config: RunnableConfig, checkpoint: Checkpoint, metadata: CheckpointMetadata, changed: ChannelVersions
    ) -> RunnableConfig:
        thread, namespace = _place(config)
        values = checkpoint["channel_values"]
        head = Head(
            thread=thread,
            namespace=namespace,
            id=checkpoint["id"],
            parent=get_checkpoint_id(config),
            versions=checkpoint["channel_versions"],
            filled=list(values),
            checkpoint=self._serde.dumps_typed({**checkpoint, "channel_values": {}}),
            metadata=self._serde.dumps_typed(get_checkpoint_metadata(config, metadata)),
        )
        with suppress(errors.ConditionFailed, errors.ContentDamaged):
            if await self._put_after_parent(head, values, changed):
                return _config(head, head["id"])
        if _delta_channels(metadata) - values.keys() and await self.has_dropped(config):
            raise errors.HistoryGap("this run's earlier checkpoints were pruned, and a delta channel needs them")
        # The parent was pruned, and its values may follow it at any moment. So all values get keys of their own.
        head["versions"] = {name: f"{version}{COPY_MARK}{head['id']}" for name, version in head["versions"].items()}
        keys = _value_keys(head)
        records = {keys[channel]: self._serde.dumps_typed(values[channel]) for channel in keys.keys() & values.keys()}
        await self._records.put({**records, _key("checkpoints", head): head})
        return _config(head, head["id"])

    async def has_dropped(self, config: RunnableConfig) -> bool:
        """True if the thread has gone on after the missing checkpoint that `config` names."""
        id = get_checkpoint_id(config)
        newest = [head async for _, head in self._records.scan(key_of("checkpoints", *_place(config)), limit=1)]
        return bool(id and newest and newest[0]["id"] > id)

    async def _put_after_parent(self, head: Head, values: dict[str, Any], changed: ChannelVersions) -> bool:
        """Shares values with the parent, but only while that exists, because pruning then keeps them."""
        parent_key = key_of("checkpoints", head["thread"], head["namespace"], head["parent"])
        parent, revision = await self._records.get_with_revision(parent_key) if head["parent"] else (None, 0)
        if head["parent"] and not parent:
            return False
        versions = dict(head["versions"])
        for channel, version in (parent["versions"] if parent else {}).items():
            if channel not in changed and str(version).startswith(f"{versions.get(channel)}{COPY_MARK}"):
                versions[channel] = version
        records: dict[str, object] = {}
        for channel in changed.keys() & values.keys():
            key = key_of("values", head["thread"], head["namespace"], channel, changed[channel])
            records[key] = value = self._serde.dumps_typed(values[channel])
            if len(value[1]) >= MIN_VALUE_BYTES:
                earlier = _value_keys(parent).get(channel) if parent else None
                records[key] = await self._channels.record_for(key, value, earlier)
        records[_key("checkpoints", head)] = {**head, "versions": versions}
        await self._records.put(records, (parent_key, revision) if parent else None)
        return True

    async def put_writes(self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task: str, path: str) -> None:
        rows = [
            [path, task, WRITES_IDX_MAP.get(channel, index), channel, self._serde.dumps_typed(value)]
            for index, (channel, value) in enumerate(writes)
        ]

        def add_rows(stored: list[Any] | None) -> object:
            by_index = {row[2]: row for row in stored or []}
            # A repeated write keeps its first value, but errors and interrupts keep their last.
            by_index.update({row[2]: row for row in rows if row[2] not in by_index or row[3] in WRITES_IDX_MAP})
            return list(by_index.values())

        await self._records.merge(key_of("writes", *_place(config), get_checkpoint_id(config), task), add_rows)

    async def delete(self, thread: str) -> None:
        for kind in _KINDS:
            await self._records.delete(key_of(kind, thread))

    async def delete_runs(self, runs: Sequence[str]) -> None:
        wanted = set(map(str, runs))
        found: dict[str, list[Head]] = defaultdict(list)
        async for _, head in self._records.scan(key_of("checkpoints")):
            if str(self._load(head["metadata"]).get("run_id")) in wanted:
                found[head["thread"]].append(head)
        for thread, heads in found.items():
            await self._delete_checkpoints(thread, heads)

    async def copy(self, source: str, target: str) -> None:
        # Reading the checkpoints first ensures that the copy has their values, even while the thread runs.
        heads = await self._heads(source)
        for kind in ["values", "writes"]:
            async for key, record in self._records.scan(key_of(kind, source)):
                await self._records.put({key_of(kind, target) + key.removeprefix(key_of(kind, source)): record})
        for head in heads:
            head["thread"] = str(target)
        await self._records.put({_key("checkpoints", head): head for head in reversed(heads)})

    async def prune(self, threads: Sequence[str], strategy: str) -> None:
        if strategy not in ("keep_latest", "delete"):
            raise ValueError(f"strategy must be 'keep_latest' or 'delete', not {strategy!r}")
        await each(self.delete if strategy == "delete" else self.keep_latest, threads)

    async def keep_latest(self, thread: str, count: int | None = None) -> None:
        """Keeps one checkpoint of each namespace. With a `count`, keeps so many, and only their calls of subgraphs."""
        heads = await self._heads(thread)
        oldest = min([head["id"] for head in heads if not head["namespace"]][: count or 0], default="")
        by_place = {(head["namespace"], head["id"]): head for head in heads}
        unneeded = dict(by_place)
        counts: Counter[str] = Counter()
        for head in heads:
            counts[namespace := head["namespace"]] += 1
            if counts[namespace] > (count or 1) or (":" in namespace and head["id"] < oldest):
                continue
            # A delta channel is rebuilt from the writes of the ancestors, back to one that has its value.
            deltas = _delta_channels(self._load(head["metadata"]))
            id: str | None = head["id"]
            while id and (kept := by_place.get((namespace, id))):
                unneeded.pop((namespace, id), None)
                deltas -= set(kept["filled"])
                id = kept["parent"] if deltas else None
        if unneeded:
            await self._delete_checkpoints(thread, list(unneeded.values()))

    async def _delete_checkpoints(self, thread: str, heads: list[Head]) -> None:
        for kind in ["checkpoints", "writes"]:
            await each(self._records.delete, [_key(kind, head) for head in heads])
        freed = await self._needed_values(heads)
        kept = await self._heads(thread)
        needed = await self._needed_values(kept)
        # If another pruning has overtaken this one, `needed` may lack the sources of newer checkpoints.
        if all(await each(self._records.get, [_key("checkpoints", head) for head in kept])):
            await each(self._records.delete, freed - needed)

    async def _needed_values(self, heads: list[Head]) -> set[str]:
        return await self._channels.with_sources({key for head in heads for key in _value_keys(head).values()})

    async def _heads(self, *place: str) -> list[Head]:
        heads = [head async for _, head in self._records.scan(key_of("checkpoints", *place))]
        return sorted(heads, key=lambda head: head["id"], reverse=True)

    async def _newest_first(self, thread: str | None, namespace: str | None, start: str | None) -> AsyncGenerator[Head]:
        if thread is None or namespace is None:
            for head in await (self._heads() if thread is None else self._heads(thread)):
                yield head
        else:
            prefix = key_of("checkpoints", thread, namespace)
            async for _, head in self._records.scan(prefix, prefix + key_of(start) if start else ""):
                yield head

    async def _complete(self, head: Head) -> CheckpointTuple | None:
        """Returns `None` if the checkpoint was pruned during the reads, which may then have missed parts."""
        try:
            found = await self._read_parts(head)
        except errors.ContentDamaged:
            if await self._records.get(_key("checkpoints", head)):
                raise
            return None
        return found if await self._records.get(_key("checkpoints", head)) else None

    async def _read_parts(self, head: Head) -> CheckpointTuple:
        async def read_writes() -> list[Any]:
            return [row async for _, rows in self._records.scan(_key("writes", head)) for row in rows]

        keys = _value_keys(head)
        values, rows = await asyncio.gather(each(self._channels.get, keys.values()), read_writes())
        checkpoint = self._load(head["checkpoint"])
        checkpoint["channel_values"] = {name: self._load(value) for name, value in zip(keys, values) if value}
        return CheckpointTuple(
            config=_config(head, head["id"]),
            checkpoint=checkpoint,
            metadata=self._load(head["metadata"]),
            parent_config=_config(head, head["parent"]) if head["parent"] else None,
            pending_writes=[(task, channel, self._load(value)) for _, task, _, channel, value in sorted(rows)],
        )

    def _load(self, typed: tuple[str, bytes]) -> Any:
        return self._serde.loads_typed((typed[0], typed[1]))


def _delta_channels(metadata: Mapping[str, Any]) -> set[str]:
    return set(metadata.get("counters_since_delta_snapshot") or ())


def _place(config: RunnableConfig) -> tuple[str, str]:
    return str(config["configurable"]["thread_id"]), config["configurable"].get("checkpoint_ns") or ""


def _key(kind: str, head: Head) -> str:
    return key_of(kind, head["thread"], head["namespace"], head["id"])


def _value_keys(head: Head) -> dict[str, str]:
    prefix = key_of("values", head["thread"], head["namespace"])
    return {channel: prefix + key_of(channel, version) for channel, version in head["versions"].items()}


def _config(head: Head, id: str) -> RunnableConfig:
    return {"configurable": {"thread_id": head["thread"], "checkpoint_ns": head["namespace"], "checkpoint_id": id}}
