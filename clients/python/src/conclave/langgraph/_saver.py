"""Gives `Threads` LangGraph's interface, in which each method is both blocking and asynchronous."""

import asyncio
import os
from collections.abc import AsyncIterator, Coroutine, Iterator, Sequence
from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
)
from langgraph.checkpoint.serde.base import SerializerProtocol

from conclave import Room, _loops, blocking, errors
from conclave.blocking._loop import run, step
from conclave.langgraph._records import Records
from conclave.langgraph._threads import Threads

MAX_COUNTED_THREADS = 10_000


class ConclaveSaver(BaseCheckpointSaver[str]):
    """Keeps checkpoints in a room's state under `prefix`. Takes a room of either API.

    With `keep_last`, it prunes each thread to so many checkpoints, whenever it has written as many again.
    """

    def __init__(
        self,
        room: Room | blocking.Room,
        *,
        prefix: str = "langgraph/",
        serde: SerializerProtocol | None = None,
        keep_last: int | None = None,
    ) -> None:
        super().__init__(serde=serde)
        if keep_last is not None and keep_last < 1:
            raise ValueError("keep_last must be at least 1")
        self._keep_last = keep_last
        self._put_counts: dict[str, int] = {}
        self._room = room if isinstance(room, Room) else room._inner
        self._records = Records(self._room, prefix)

    def get_next_version(self, current: str | None, channel: None) -> str:
        # The random part keeps two branches of a thread from sharing a version.
        return f"{int(str(current or 0).partition('.')[0]) + 1:016}.{os.urandom(8).hex()}"

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return self._block(self._get(config))

    def list(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> Iterator[CheckpointTuple]:
        found = self._threads.search(config, filter or {}, before, limit)
        while box := self._block(step(found)):
            yield box[0]

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        return self._block(self._put(config, checkpoint, metadata, new_versions))

    def put_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        self._block(self._threads.put_writes(config, writes, task_id, task_path))

    def delete_thread(self, thread_id: str) -> None:
        self._block(self._threads.delete(thread_id))

    def delete_for_runs(self, run_ids: Sequence[str]) -> None:
        self._block(self._threads.delete_runs(run_ids))

    def copy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        self._block(self._threads.copy(source_thread_id, target_thread_id))

    def prune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        self._block(self._threads.prune(thread_ids, strategy))

    async def aget_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        return await self._await(self._get(config))

    async def alist(
        self,
        config: RunnableConfig | None,
        *,
        filter: dict[str, Any] | None = None,
        before: RunnableConfig | None = None,
        limit: int | None = None,
    ) -> AsyncIterator[CheckpointTuple]:
        found = self._threads.search(config, filter or {}, before, limit)
        while box := await self._await(step(found)):
            yield box[0]

    async def aput(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        return await self._await(self._put(config, checkpoint, metadata, new_versions))

    async def aput_writes(
        self, config: RunnableConfig, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = ""
    ) -> None:
        await self._await(self._threads.put_writes(config, writes, task_id, task_path))

    async def adelete_thread(self, thread_id: str) -> None:
        await self._await(self._threads.delete(thread_id))

    async def adelete_for_runs(self, run_ids: Sequence[str]) -> None:
        await self._await(self._threads.delete_runs(run_ids))

    async def acopy_thread(self, source_thread_id: str, target_thread_id: str) -> None:
        await self._await(self._threads.copy(source_thread_id, target_thread_id))

    async def aprune(self, thread_ids: Sequence[str], *, strategy: str = "keep_latest") -> None:
        await self._await(self._threads.prune(thread_ids, strategy))

    async def _get(self, config: RunnableConfig) -> CheckpointTuple | None:
        found = await self._threads.get(config)
        # LangGraph would start the thread anew. Its own search for ancestors passes a bare config, and expects `None`.
        is_run = len(config) > 1 and not config["configurable"].get("checkpoint_ns")
        if not found and self._keep_last and is_run and await self._threads.has_dropped(config):
            raise errors.HistoryGap(f"the checkpoint was pruned; to go back so far, raise keep_last={self._keep_last}")
        return found

    async def _put(
        self, config: RunnableConfig, checkpoint: Checkpoint, metadata: CheckpointMetadata, changed: ChannelVersions
    ) -> RunnableConfig:
        stored = await self._threads.put(config, checkpoint, metadata, changed)
        if self._keep_last and not stored["configurable"]["checkpoint_ns"]:
            thread = stored["configurable"]["thread_id"]
            if len(self._put_counts) > MAX_COUNTED_THREADS:
                self._put_counts.clear()
            count = self._put_counts[thread] = self._put_counts.get(thread, -1) + 1
            if count % self._keep_last == 0:
                await self._threads.keep_latest(thread, self._keep_last)
        return stored

    @property
    def _threads(self) -> Threads:
        # LangGraph copies a saver and replaces the copy's serializer.
        return Threads(self._records, self.serde)

    def _block[R](self, coroutine: Coroutine[Any, Any, R]) -> R:
        return run(coroutine, self._room._loop if _loops.is_alive(self._room._loop) else None)

    async def _await[R](self, coroutine: Coroutine[Any, Any, R]) -> R:
        if asyncio.get_running_loop() is self._room._loop or not _loops.is_alive(self._room._loop):
            return await coroutine
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(coroutine, self._room._loop))
