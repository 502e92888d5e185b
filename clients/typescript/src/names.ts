// Derives the names of rooms from an application's ids. This is a data format, which docs/applications.md defines.

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";

import { FieldInvalid } from "./generated/errors.js";
import { utf8 } from "./values.js";

const MAX_ID_BYTES = 512;
const NAME = /^(?:rooms\/)?([a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)$/;

/** Returns the name of the room for any id, such as `Org:42/Chat_7`. A valid name stands for itself. */
export function roomName(id: string): string {
    if (Number.isSafeInteger(id)) id = String(id);
    if (typeof id !== "string" || !id || /\p{Cs}/u.test(id) || utf8(id).length > MAX_ID_BYTES) {
        throw new FieldInvalid(`a room's id must be a text of 1 to ${MAX_ID_BYTES} bytes`, {
            metadata: { field: "name" },
        });
    }
    const slash = id.indexOf("/");
    return NAME.exec(id)?.[1] ?? (slash < 0 ? hashed(id, 28, 32) : hashed(id.slice(0, slash), 12, 24) + hash(id, 24));
}

export function namePrefix(prefix: string): string {
    if (startOf(prefix) === prefix) return prefix;
    if (/^[^/]*\/$/.test(prefix)) return hashed(prefix.slice(0, -1), 12, 24);
    const rule = "must be the start of a name, such as `chat-`, or of ids up to their first slash, such as `Org:42/`";
    throw new FieldInvalid(`the prefix "${prefix}" ${rule}`, { metadata: { field: "prefix", rule } });
}

/** Returns the API's form of a room's id, or of a pattern such as `Org:42/*`. */
export function roomPattern(rooms: string): string {
    return rooms.endsWith("*") ? `${namePrefix(rooms.slice(0, -1))}*` : rooms && roomName(rooms);
}

/** True if the text leads to the room of another id. */
export function isAlias(id: string): boolean {
    return NAME.test(id) && /^rooms\/|0z0[0-9a-f]{32,}$/.test(id);
}

/** Keeps only a literal start, so that a token for `ada-*` does not cover `Ada.Smith`. */
function hashed(text: string, kept: number, digits: number): string {
    return `${startOf(text).slice(0, kept)}0z0${hash(text, digits)}`;
}

function startOf(text: string): string {
    return /^[a-z0-9][a-z0-9-]*/.exec(text)?.[0] ?? "";
}

function hash(text: string, digits: number): string {
    return bytesToHex(sha256(utf8(text))).slice(0, digits);
}
