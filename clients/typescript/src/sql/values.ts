// Converts between JavaScript's values and those of databases and tables.

import { create } from "@bufbuild/protobuf";

import * as api from "../generated/api.js";
import { narrow } from "./results.js";

/** A value of SQLite. An integer is a `bigint` only if it is too large for a number. */
export type SqlValue = number | bigint | string | Uint8Array | null;

export function encodeSqlValue(value: unknown): api.SqlValue {
    const kind =
        value instanceof Uint8Array
            ? ({ case: "blob", value } as const)
            : plainKind(typeof value === "boolean" ? Number(value) : value);
    if (!kind) throw new TypeError(`a parameter must be a number, text, bytes or null, and not ${typeof value}`);
    return create(api.SqlValueSchema, { kind });
}

export function decodeSqlValue({ kind }: api.SqlValue): SqlValue {
    return kind.case === "integer" ? narrow(kind.value) : (kind.value ?? null);
}

/** Leaves out the fields that are `undefined`. */
export function encodeRecord(row: object): api.TableRecord {
    const given = Object.entries(row).filter(([, value]) => value !== undefined);
    const fields = given.map(([name, value]) => ({ name, value: encodeTableValue(value) }));
    return create(api.TableRecordSchema, { fields });
}

export function decodeRecord({ fields }: api.TableRecord): Record<string, unknown> {
    return Object.fromEntries(fields.map(({ name, value }) => [name, value ? decodeTableValue(value) : null]));
}

export function encodeTableValue(value: unknown): api.TableValue {
    return create(api.TableValueSchema, { kind: plainKind(value) ?? tableKind(value) });
}

function decodeTableValue({ kind }: api.TableValue): unknown {
    switch (kind.case) {
        case "integer":
            return narrow(kind.value);
        case "timestamp":
            // Without an offset, `Date` would assume the local zone.
            return new Date(/(Z|[+-]\d\d:\d\d)$/.test(kind.value) ? kind.value : `${kind.value}Z`);
        case "list":
            return kind.value.values.map(decodeTableValue);
        case "record":
            return decodeRecord(kind.value);
        default:
            return kind.value ?? null;
    }
}

/** Encodes the kinds of values that both databases and tables have. */
function plainKind(value: unknown) {
    if (value === null) return { case: undefined };
    if (typeof value === "string") return { case: "text", value } as const;
    if (typeof value === "number" && !Number.isSafeInteger(value)) return { case: "real", value } as const;
    if (typeof value !== "number" && typeof value !== "bigint") return undefined;
    return { case: "integer", value: BigInt(value) } as const;
}

function tableKind(value: unknown): api.TableValue["kind"] {
    if (typeof value === "boolean") return { case: "boolean", value };
    if (value instanceof Uint8Array) return { case: "binary", value };
    if (value instanceof Date) return { case: "timestamp", value: value.toISOString() };
    if (Array.isArray(value) || value instanceof Float32Array || value instanceof Float64Array) {
        return { case: "list", value: create(api.TableListSchema, { values: [...value].map(encodeTableValue) }) };
    }
    const tag = Object.prototype.toString.call(value);
    if (tag === "[object Object]") return { case: "record", value: encodeRecord(value as object) };
    throw new TypeError(`a table cannot hold ${tag}; convert it to a number, text, an array or a plain object`);
}
