"""Reads and changes a room's documents as JSON, without a Yjs library."""

import json
from collections.abc import AsyncGenerator, Mapping, Sequence
from typing import Any

from conclave import v1
from conclave._pages import pages
from conclave._values import encode
lazy from conclave.room import Room

PAGE_BYTES = 2 << 20


class Documents:
    """Each change merges with concurrent edits. For a live copy, use `Room.document`."""

    def __init__(self, room: Room) -> None:
        self._room = room
        self._prefix = f"{room.path}/documents/"

    async def read(self, path: str, pointer: str = "") -> Any:
        """Returns a document, or the value at a JSON Pointer."""
        request = v1.DescribeDocumentRequest(name=self._prefix + path, pointer=pointer, page_bytes=PAGE_BYTES)
        return json.loads("".join([page.json async for page in pages(self._room.raw.describe_document, request)]))

    async def insert(self, path: str, text: str, *, position: int | None = None, root: str = "text") -> int:
        """Inserts at a position in UTF-16 code units, or at the end of the text. Returns the revision."""
        edit = v1.TextEdit(position=position, insert=text)
        request = v1.EditTextRequest(name=self._prefix + path, root=root, edits=[edit])
        return (await self._room.raw.edit_text(request)).revision

    async def patch(self, path: str, operations: Sequence[Mapping[str, object]]) -> int:
        """Applies a JSON Patch, and returns the revision."""
        request = v1.PatchDocumentRequest(name=self._prefix + path, patch=encode(operations)[0].decode())
        return (await self._room.raw.patch_document(request)).revision

    async def list(self) -> AsyncGenerator[v1.Document]:
        """Lists the documents by path."""
        async for page in pages(self._room.raw.list_documents, v1.ListDocumentsRequest(parent=self._room.path)):
            for document in page.documents:
                yield document

    async def rename(self, path: str, new_path: str) -> None:
        """Renames a document. Its live copies follow it."""
        request = v1.RenameDocumentRequest(name=self._prefix + path, new_name=self._prefix + new_path)
        await self._room.raw.rename_document(request)

    async def delete(self, path: str) -> None:
        """Deletes a document. Its live copies end with `DocumentNotFound`."""
        await self._room.raw.delete_document(v1.DeleteDocumentRequest(name=self._prefix + path))
