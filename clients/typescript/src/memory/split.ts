// Ingests files and folders that are too much for one call, in several.

import { create } from "@bufbuild/protobuf";

import { type IngestMemoryResponse, IngestMemoryResponseSchema } from "../generated/api.js";
import { FieldInvalid, FileNotFound, NameInvalid, ScopeMissing, SqlLimit, TooLarge } from "../generated/errors.js";
import { pages } from "../raw.js";
import type { RoomContext } from "../room.js";
import type { Abortable } from "../waiting.js";

const MAX_FILES = 1000;
const MAX_TEXT_BYTES = 2 << 20;

export async function ingestInParts(
    raw: RoomContext["raw"],
    parent: string,
    { name, files: paths, extract }: { name: string; files: string[]; extract?: boolean },
    options: Abortable,
): Promise<IngestMemoryResponse> {
    const total = create(IngestMemoryResponseSchema);
    const send = async (files: string[]) => {
        const part = await raw.ingestMemory({ name, files, extract, exactFiles: true }, options);
        for (const count of ["entityCount", "relationshipCount", "sourceCount"] as const) total[count] += part[count];
        total.entityIds.push(...part.entityIds);
        total.model ||= part.model;
        Object.assign(total.skippedFiles, part.skippedFiles);
    };
    // A size says little about the text, passages and prompts of a file, so a part that is refused is halved.
    const addMembers = async (files: string[]): Promise<void> => {
        try {
            if (files.length > 0) await send(files);
        } catch (error) {
            const needsHalves = error instanceof TooLarge || error instanceof FileNotFound;
            if (needsHalves && files.length > 1) {
                await addMembers(files.splice(0, files.length / 2));
                return addMembers(files);
            }
            // With these errors, the server too skips a file of a folder.
            if (files.length > 1 || !(needsHalves || error instanceof FieldInvalid || error instanceof SqlLimit)) {
                throw error;
            }
            total.skippedFiles[String(files)] = error.message;
        }
    };
    const forgetIfGone = async (source: string) => {
        try {
            await raw.getFile({ name: `${parent}/${source}` }, options);
        } catch (error) {
            // A listing also leaves out the files that the token may not read.
            if (error instanceof ScopeMissing || error instanceof NameInvalid) return;
            if (!(error instanceof FileNotFound)) throw error;
            // `forgetSource` would take a final `*` of a file's name for a pattern.
            await raw.ingestMemory({ name, sources: [{ source, replace: true }] }, options);
        }
    };

    for (const path of paths) {
        const prefix = `${path}/`.replace(/\/+$/, "/").replace(/^\/+/, "");
        const unlisted = new Set<string>();
        for await (const { sources } of pages(raw.listMemorySources, { name, prefix: `files/${prefix}` }, options)) {
            for (const source of sources) unlisted.add(source);
        }
        const part: string[] = [];
        let bytes = 0;
        for await (const page of pages(raw.listFiles, { parent, prefix }, options)) {
            for (const file of page.files) {
                if ((bytes += Number(file.sizeBytes)) > MAX_TEXT_BYTES || part.length === MAX_FILES) {
                    await addMembers(part.splice(0));
                    bytes = Number(file.sizeBytes);
                }
                part.push(file.path);
                unlisted.delete(`files/${file.path}`);
            }
        }
        await (part.length + unlisted.size > 0 ? addMembers(part) : send([path]));
        for (const source of unlisted) await forgetIfGone(source);
    }
    return total;
}
