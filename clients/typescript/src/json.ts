// JSON that keeps a value or refuses it. `JSON.stringify` drops what it cannot write, and `JSON.parse` rounds integers.

import { messageOf } from "./errors.js";
import { FieldInvalid } from "./generated/errors.js";

/** Starts a string that stands for an integer. It is random, so no stored text starts with it. */
const MARK = `bigint${Math.random()}${Math.random()}:`;
const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, "g");
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

export function toJson(value: unknown): string {
    try {
        // A replacer is slow, so only the values that need one pay for it.
        if (!checkAndFindBigint(value, "value")) return JSON.stringify(value);
        return JSON.stringify(value, (_, part) => (typeof part === "bigint" ? MARK + part : part)).replace(
            MARKED,
            "$1",
        );
    } catch (cause) {
        if (!(cause instanceof RangeError)) throw cause;
        throw new FieldInvalid(`the value contains itself, or is nested too deeply: ${messageOf(cause)}`, { cause });
    }
}

export function fromJson(text: string): unknown {
    const value: unknown = JSON.parse(text);
    if (typeof value === "number") return !Number.isSafeInteger(value) && /^-?\d+$/.test(text) ? BigInt(text) : value;
    if (!/[:,[]\s*-?\d{16}/.test(text)) return value;
    const losesDigits = (token: string) => /^-?\d{16,}$/.test(token) && String(Number(token)) !== token;
    return JSON.parse(
        text.replace(STRING_OR_NUMBER, (token) => (losesDigits(token) ? `"${MARK}${token}"` : token)),
        (_, part) => (typeof part === "string" && part.startsWith(MARK) ? BigInt(part.slice(MARK.length)) : part),
    );
}

/** Returns a value's class. Unlike `instanceof`, this also works across Jest's realms. */
export function kindOf(value: unknown): string {
    return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

function checkAndFindBigint(value: unknown, key: string): boolean {
    if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value))
        return false;
    if (typeof value === "bigint") return true;
    if (typeof value !== "object") throw refusal(key, typeof value === "number" ? String(value) : typeof value);
    if ("toJSON" in value && typeof value.toJSON === "function") {
        const json: unknown = value.toJSON(key);
        if (json === null && kindOf(value) === "Date") throw refusal(key, "Invalid Date");
        if (json !== value) return checkAndFindBigint(json, key);
    }
    let hasBigint = false;
    if (Array.isArray(value)) {
        for (const element of value) hasBigint = checkAndFindBigint(element, key) || hasBigint;
        return hasBigint;
    }
    const isPlain = value.constructor === Object || (kindOf(value) === "Object" && !(Symbol.iterator in value));
    if (!isPlain) throw refusal(key, kindOf(value));
    // An undefined field reads back as undefined.
    for (const [name, field] of Object.entries(value))
        if (field !== undefined) hasBigint = checkAndFindBigint(field, name) || hasBigint;
    return hasBigint;
}

function refusal(key: string, kind: string): FieldInvalid {
    const remedy = kind === "Promise" ? "await it" : "convert it to objects, arrays, texts or finite numbers";
    return new FieldInvalid(`a value must be JSON or a Uint8Array, but "${key}" has ${kind}: ${remedy}`, {
        metadata: { field: key },
    });
}
