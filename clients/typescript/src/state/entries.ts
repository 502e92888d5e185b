// Converts entries and their writes to and from the API's messages.

import type * as api from "../generated/api.js";
import { FieldInvalid } from "../generated/errors.js";
import type { RequestOf } from "../session/frames.js";
import { BYTES_TYPE, type Labels, date, decode, duration, encode, requireInteger } from "../values.js";

export interface Entry<T = unknown> {
    key: string;
    value: T;
    /** The value as it is stored. */
    bytes: Uint8Array;
    headers: Labels;
    revision: bigint;
    createRevision: bigint;
    version: bigint;
    writer: string;
    updateTime: Date;
    expireTime?: Date;
}

export interface WriteOptions {
    /** Throws `ConditionFailed` unless the entry has this revision. An absent entry has `0n`. */
    ifRevision?: bigint;
    /** Throws `ConditionFailed` if the entry exists. */
    ifAbsent?: boolean;
}

export interface PutOptions extends WriteOptions {
    ttlMs?: number;
    headers?: Labels;
}

export function valueOf<T>(entry: api.Entry): T {
    return decode(entry.value, entry.headers["content-type"]) as T;
}

export function entryOf<T>(entry: api.Entry): Entry<T> {
    const { key, headers, revision, createRevision, version, writer } = entry;
    return {
        key,
        value: valueOf(entry),
        bytes: entry.value.slice(),
        headers,
        revision,
        createRevision,
        version,
        writer,
        updateTime: date(entry.updateTime),
        expireTime: entry.expireTime && date(entry.expireTime),
    };
}

export function putRequest(name: string, value: unknown, options: PutOptions): RequestOf<"putEntry"> {
    const { body, contentType } = encode(value);
    const headers = contentType === BYTES_TYPE ? { "content-type": contentType, ...options.headers } : options.headers;
    return { name, value: body, headers, ttl: duration(options.ttlMs), condition: condition(options) };
}

/** Returns the write of a value that was computed from `entry`. */
export function updateRequest(
    name: string,
    value: unknown,
    entry: api.Entry | undefined,
    options: PutOptions,
): RequestOf<"putEntry"> {
    const kept = Object.entries(entry?.headers ?? {}).filter(([header]) => header !== "content-type");
    const headers = options.headers ?? Object.fromEntries(kept);
    const request = putRequest(name, value, { ...options, headers, ifRevision: entry?.revision ?? 0n });
    return { ...request, keepExpiry: entry?.expireTime !== undefined && options.ttlMs === undefined };
}

export function addRequest(name: string, delta: number | bigint, options: PutOptions): RequestOf<"addToEntry"> {
    const whole = typeof delta === "bigint" ? delta : BigInt(requireInteger("delta", delta, Number.MIN_SAFE_INTEGER));
    return { name, delta: whole, ttl: duration(options.ttlMs), condition: condition(options) };
}

export function deleteRequest(name: string, options: WriteOptions): RequestOf<"deleteEntry"> {
    return { name, condition: condition(options) };
}

function condition({ ifRevision, ifAbsent }: WriteOptions) {
    if (ifAbsent && ifRevision) throw new FieldInvalid("give only one of `ifAbsent` and `ifRevision`");
    const value = ifAbsent ? 0n : ifRevision;
    return value === undefined ? undefined : { kind: { case: "revision" as const, value } };
}
