// Signs participant tokens with an API key, without a call. The key must never reach a browser.

import { base64Encode } from "@bufbuild/protobuf/wire";
import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";

import { variable } from "./environment.js";
import { FieldInvalid } from "./generated/errors.js";
import { isAlias, namePrefix, roomName } from "./names.js";
import { requireInteger, utf8 } from "./values.js";

export interface TokenOptions {
    /** The id of the token's only room. */
    room?: string;
    /** In place of `room`, a pattern: `chat-*`, `Org:42/*` or `*`. */
    rooms?: string;
    /** Default: an hour. */
    ttlMs?: number;
    role?: "user" | "agent" | "tool";
    /** The key's project; default `default`. */
    project?: string;
    /** Default: `CONCLAVE_API_KEY`. */
    apiKey?: string;
}

/** Returns a token for a participant, with scopes such as `queues.submit=prompts`. */
export function signToken(name: string | number | bigint, scopes: readonly string[], options: TokenOptions): string {
    const { ttlMs = 3_600_000, role = "user", project = "default", apiKey = variable("CONCLAVE_API_KEY") } = options;
    const [, kid, secret] = /^ck_([^_]+)_(\S+)$/.exec(apiKey?.trim() ?? "") ?? [];
    if (!secret) throw invalid("apiKey", "or CONCLAVE_API_KEY must be a key `ck_…` from `conclave keys create`");
    if (name === "" || !["string", "number", "bigint"].includes(typeof name))
        throw invalid("name", "must be the participant's name or id");
    if (!Array.isArray(scopes)) throw invalid("scopes", "must be a list");
    const grants = Object.entries({ ...roomGrants(options), role, scopes }).map(([name, scope]) => ({ name, scope }));
    const iat = Date.now() / 1000;
    const exp = Math.ceil(iat + requireInteger("ttlMs", ttlMs, 1) / 1000);
    const parts = [
        { alg: "HS256", typ: "JWT", kid },
        { sub: project, name: String(name), iat, exp, grants },
    ];
    const signed = parts.map((part) => base64Encode(utf8(JSON.stringify(part)), "url")).join(".");
    return `${signed}.${base64Encode(hmac(sha256, utf8(secret), utf8(signed)), "url")}`;
}

function roomGrants({ room, rooms }: TokenOptions): Record<string, string> {
    if (room !== undefined && rooms === undefined) {
        if (isAlias(room)) throw invalid("room", "must be the room's id, and not its path or derived name");
        return { room: roomName(room) };
    }
    if (room !== undefined || !rooms?.endsWith("*"))
        throw invalid("room", "must be an id, or else `rooms` a pattern that ends in *");
    return rooms === "*" ? {} : { room_prefix: namePrefix(rooms.slice(0, -1)) };
}

function invalid(field: string, rule: string): FieldInvalid {
    return new FieldInvalid(`\`${field}\` ${rule}`, { metadata: { field, rule } });
}
