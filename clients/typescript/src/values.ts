// Converts between a program's values and the API's: JSON or bytes, times, and checked types.

import { type Duration, type Timestamp, durationFromMs, timestampDate } from "@bufbuild/protobuf/wkt";

import { FieldInvalid } from "./generated/errors.js";
import { fromJson, kindOf, toJson } from "./json.js";

export const BYTES_TYPE = "application/octet-stream";
const JSON_TYPE = "application/json";
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export type Labels = Record<string, string>;

export interface Encoded {
    body: Uint8Array;
    contentType: string;
}

/** A result, a signal's value, or progress. */
export interface Value {
    data: Uint8Array;
    contentType: string;
}

export function utf8(text: string): Uint8Array<ArrayBuffer> {
    return encoder.encode(text);
}

/** Encodes a value as JSON, unless it is bytes. Bytes are copied, so the caller may reuse its buffer. */
export function encode(value: unknown): Encoded {
    const kind = kindOf(value);
    if (kind === "Uint8Array") return { body: new Uint8Array(value as Uint8Array), contentType: BYTES_TYPE };
    if (kind === "ArrayBuffer") return encode(new Uint8Array(value as ArrayBuffer));
    return { body: utf8(toJson(value)), contentType: JSON_TYPE };
}

export function jobValue(value: unknown): Value {
    const { body, contentType } = encode(value);
    return { data: body, contentType };
}

/** Decodes a value. Other writers may give no content type: the result is then JSON, text or bytes, as it fits. */
export function decode(body: Uint8Array, contentType = ""): unknown {
    const mayBeJson = contentType === "" || /[/+]json\s*(;|$)/i.test(contentType);
    if (!mayBeJson && !contentType.startsWith("text/")) return new Uint8Array(body);
    let text;
    try {
        text = decoder.decode(body);
        return mayBeJson ? fromJson(text.replace(/^\ufeff/, "")) : text;
    } catch {
        return text ?? new Uint8Array(body);
    }
}

interface Issue {
    readonly message: string;
    readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Checked<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** A Standard Schema (Zod, Valibot, ArkType), or a function that returns the checked value or throws. */
export type Schema<T> =
    | { readonly "~standard": { readonly validate: (value: unknown) => Checked<T> | Promise<Checked<T>> } }
    | ((value: unknown) => T);

export async function check<T>(schema: Schema<T>, value: unknown): Promise<T> {
    if (!("~standard" in schema)) return schema(value);
    const result = await schema["~standard"].validate(value);
    if (!result.issues) return result.value;
    throw new FieldInvalid(result.issues.map(describeIssue).join("; "));
}

function describeIssue({ message, path = [] }: Issue): string {
    const keys = path.map((part) => String(typeof part === "object" ? part.key : part));
    return keys.length > 0 ? `${keys.join(".")}: ${message}` : message;
}

export function duration(ms: number | undefined): Duration | undefined {
    if (ms === undefined) return undefined;
    if (!Number.isFinite(ms)) throw new FieldInvalid(`a duration must be a number of milliseconds, and not ${ms}`);
    return durationFromMs(Math.ceil(ms));
}

export function date(time: Timestamp | undefined): Date {
    return time ? timestampDate(time) : new Date(0);
}

export function requireInteger(field: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): number {
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new FieldInvalid(`${field} must be an integer from ${min} to ${max}`, { metadata: { field } });
}

export function concat(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
    const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
    let offset = 0;
    for (const part of parts) {
        whole.set(part, offset);
        offset += part.length;
    }
    return whole;
}

/** Orders texts as the cluster does: by code points, and not by UTF-16 units. */
export function compareKeys(one: string, other: string): number {
    let at = 0;
    while (at < one.length && one.charCodeAt(at) === other.charCodeAt(at)) at++;
    return (one.codePointAt(at) ?? -1) - (other.codePointAt(at) ?? -1);
}

/** Returns random hex digits. Pages on plain HTTP have no `crypto.randomUUID`. */
export function randomId(bytes = 16): string {
    return Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (byte) => byte.toString(16).padStart(2, "0")).join(
        "",
    );
}
