"""Reads and changes a room's documents as JSON or Markdown, without a Yjs library."""

import json
from collections.abc import AsyncGenerator, Mapping, Sequence
from typing import Any

from conclave import v1
from conclave._pages import pages
from conclave._values import encode
from conclave.trash import Deletion, deletion_of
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

    async def blocks(
        self, path: str, *, root: str = "", schema: Mapping[str, str] | None = None, version: int = 0
    ) -> Sequence[v1.Block]:
        """Returns the blocks of a Tiptap or ProseMirror document, each with its `id` and `markdown`.

        `schema` has the editor's names where they differ from Tiptap's starter kit, such as `{"bold": "strong"}`.
        """
        request = v1.ReadBlocksRequest(name=self._prefix + path, root=root, schema=schema, version=version)
        return [block async for page in pages(self._room.raw.read_blocks, request) for block in page.blocks]

    async def markdown(
        self, path: str, *, root: str = "", schema: Mapping[str, str] | None = None, version: int = 0
    ) -> str:
        """Returns a whole Tiptap or ProseMirror document as Markdown."""
        blocks = await self.blocks(path, root=root, schema=schema, version=version)
        return "\n\n".join(block.markdown for block in blocks if block.markdown)

    async def edit_blocks(
        self, path: str, *edits: v1.BlockEdit, root: str = "", schema: Mapping[str, str] | None = None
    ) -> int:
        """Applies all edits or none, and returns the revision. Raises `BlockNotFound` for a block that was deleted."""
        request = v1.EditBlocksRequest(name=self._prefix + path, root=root, schema=schema, edits=edits)
        return (await self._room.raw.edit_blocks(request)).revision

    async def list(self) -> AsyncGenerator[v1.Document]:
        """Lists the documents by path."""
        async for page in pages(self._room.raw.list_documents, v1.ListDocumentsRequest(parent=self._room.path)):
            for document in page.documents:
                yield document

    async def rename(self, path: str, new_path: str) -> None:
        """Renames a document. Its live copies follow it."""
        request = v1.RenameDocumentRequest(name=self._prefix + path, new_name=self._prefix + new_path)
        await self._room.raw.rename_document(request)

    async def delete(self, path: str, *, purge: bool = False) -> Deletion:
        """Moves a document to the trash, or with `purge` erases it. Its live copies end with `DocumentNotFound`."""
        request = v1.DeleteDocumentRequest(name=self._prefix + path, purge=purge)
        return deletion_of(self._room.name, "document", [await self._room.raw.delete_document(request)])
