// Moves and deletes all files below a folder. Each file must still be the one that the dialog has counted.

import { ConclaveError, pages } from "conclave-client";
import { TrashKind, type WriteResult } from "conclave-client/api";
import { FolderInput, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";

import { cli, operands, plural, raw, setParams, useRead, useRoom } from "../../data";
import { isEqual } from "../../data/changes";
import { Change, Menu, TextField, describeError, toast } from "../../ui";
import { type Entry, restore } from "../trash/calls";
import { Fate, Undo } from "../trash/Delete";

/** The etag of each file, by its path. */
type Contents = Record<string, string>;
type Write = NonNullable<Parameters<typeof raw.commit>[0]["writes"]>[number];

/** The limit of a commit. */
const BATCH = 128;

export function FolderMenu({ folder, onGone }: { folder: string; onGone(): void }): ReactNode {
    const { room, parent } = useRoom();
    const [typed, setTyped] = useState(folder);
    const target = `${typed.replace(/^\/+|\/+$/g, "")}/`.replace(/^\/$/, "");
    const read = () => contentsOf(parent, folder);
    const named = (path: string, value: string) => ({
        name: `files/${path}`,
        condition: { kind: { case: "etag" as const, value } },
    });
    const move = async (seen: Contents) => {
        if (target.startsWith(folder)) throw new Error("the new path must lie outside this folder");
        await writeEach(parent, folder, seen, "moved", (path, etag) => ({
            kind: { case: "moveFile", value: { ...named(path, etag), newPath: target + path.slice(folder.length) } },
        }));
        setParams({ path: target, q: "" });
    };
    const remove = async (seen: Contents) => {
        const done = await writeEach(parent, folder, seen, "deleted", (path, etag) => ({
            kind: { case: "deleteFile", value: named(path, etag) },
        }));
        const entries = done.flatMap(([path, { trashId }]): Entry[] =>
            trashId ? [{ room: parent, kind: TrashKind.FILE, path, id: trashId }] : [],
        );
        onGone();
        if (entries.length === 0) return toast(`${folder} was deleted for good`);
        toast(`${folder} is in the trash`, "good", <Undo name={folder} run={() => restore(entries.toReversed())} />);
    };
    return (
        <Menu label="Folder actions">
            <Change
                label="Move folder…"
                icon={FolderInput}
                scope={`files=${folder}*`}
                onOpen={() => setTyped(folder)}
                command={cli("room", "files", "move", operands(room, folder, target || "/"))}
                read={read}
                run={move}
            >
                <TextField
                    mono
                    required
                    label="New path"
                    hint="No file is replaced. Documents stay."
                    value={typed}
                    onChange={setTyped}
                />
            </Change>
            <Change
                label="Delete folder…"
                icon={Trash2}
                scope={`files=${folder}*`}
                loses={<Loss folder={folder} />}
                command={cli("room", "files", "delete", "--recursive", operands(room, folder))}
                read={read}
                run={remove}
            />
        </Menu>
    );
}

function Loss({ folder }: { folder: string }): ReactNode {
    const { parent } = useRoom();
    const { data } = useRead(["folder", parent, folder], () => contentsOf(parent, folder));
    const files = data ? plural(Object.keys(data).length, "file") : "all its files";
    return <Fate what={`${folder}, with ${files},`} purge={false} mayUndo />;
}

async function contentsOf(parent: string, prefix: string): Promise<Contents> {
    const contents: Contents = {};
    for await (const { files } of pages(raw.listFiles, { parent, prefix, pageSize: 1000 }))
        for (const { path, etag } of files) contents[path] = etag;
    return contents;
}

/** Returns each path with its result. A failure after the first commit says how far the work has come. */
async function writeEach(
    parent: string,
    folder: string,
    contents: Contents,
    verb: string,
    writeOf: (path: string, etag: string) => Write,
) {
    // Each write has its file's etag. This also notices a new file, and keeps a large folder from being done by half.
    if (!isEqual(contents, await contentsOf(parent, folder)))
        throw new ConclaveError("the folder has changed", { code: "ABORTED" });
    const files = Object.entries(contents);
    const results: WriteResult[] = [];
    try {
        for (let start = 0; start < files.length; start += BATCH) {
            const writes = files.slice(start, start + BATCH).map((file) => writeOf(...file));
            results.push(...(await raw.commit({ parent, writes })).results);
        }
    } catch (cause) {
        if (results.length === 0) throw cause;
        throw new Error(`${results.length} of ${plural(files.length, "file")} were ${verb}. ${describeError(cause)}`, {
            cause,
        });
    }
    return results.map((result, index) => [files[index]![0], result] as const);
}
