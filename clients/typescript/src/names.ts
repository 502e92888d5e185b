// Derives the names of rooms from an application's ids. This is a data format, which docs/applications.md defines.

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";

import { FieldInvalid } from "./generated/errors.js";
import { utf8 } from "./values.js";

const MAX_ID_BYTES = 512;
/** Number of characters of a group's start that a name keeps. */
const GROUP_START = 12;
const MAX_WARNINGS = 16;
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
    return (
        NAME.exec(id)?.[1] ??
        (slash < 0 ? hashed(id, 28, 32) : hashed(id.slice(0, slash), GROUP_START, 24) + hash(id, 24))
    );
}

/** Returns the id that a room's annotation claims, if it leads to that room. Any writer can set an annotation. */
export function idOf(name: string, claimed: string | undefined): string {
    try {
        return claimed && roomName(claimed) === name ? claimed : name;
    } catch {
        return name;
    }
}

export function namePrefix(prefix: string): string {
    if (startOf(prefix) === prefix) {
        warnIfTooLong(prefix);
        return prefix;
    }
    if (/^[^/]*\/$/.test(prefix)) return hashed(prefix.slice(0, -1), GROUP_START, 24);
    const rule = "must be the start of a name, such as `chat-`, or of ids up to their first slash, such as `Org:42/`";
    throw new FieldInvalid(`the prefix "${prefix}" ${rule}`, { metadata: { field: "prefix", rule } });
}

const warned = new Set<string>();

/** Warns once about a prefix that would seem to cover ids with a slash, whose names are too short for it. */
export function warnIfTooLong(prefix: string): void {
    if (prefix.length <= GROUP_START || prefix.includes("0z0") || warned.has(prefix) || warned.size >= MAX_WARNINGS)
        return;
    warned.add(prefix);
    console.warn(
        `the prefix "${prefix}" skips all rooms whose id has a slash, ` +
            `because their names keep ${GROUP_START} characters of it: ` +
            `to cover those, use "${prefix.slice(0, GROUP_START)}", or one group such as "${prefix}42/"`,
    );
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
