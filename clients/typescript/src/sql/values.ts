// Converts between JavaScript's values and those of databases.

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

/** Encodes the kinds of values that both databases and tables have. */
export function plainKind(value: unknown) {
    if (value === null) return { case: undefined };
    if (typeof value === "string") return { case: "text", value } as const;
    if (typeof value === "number" && !Number.isSafeInteger(value)) return { case: "real", value } as const;
    if (typeof value !== "number" && typeof value !== "bigint") return undefined;
    return { case: "integer", value: BigInt(value) } as const;
}
