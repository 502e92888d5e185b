"""Edits a live copy of a Yjs document over gRPC, and reads the document as JSON."""

import pycrdt
from feature import Stored
from project import Project

import conclave


class Documents(Stored):
    async def prepare(self) -> None:
        await super().prepare()
        self._document = await self.room.document("notes")
        self._lines: pycrdt.Array[str] = self._document.doc.get("lines", type=pycrdt.Array)

    async def write(self, number: int, value: str) -> None:
        self._lines.append(value)
        await self._document.saved()

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return list((await room.documents.read("notes"))["lines"])

    async def delete(self, number: int, value: str) -> None:
        del self._lines[list(self._lines).index(value)]
        await self._document.saved()
