// Turns the results of tables and of databases into the same rows of exact texts.

import { fromBinary } from "@bufbuild/protobuf";
import { type SqlValue, type TableData, TableRecordsSchema, type TableValue } from "conclave-client/api";

import { raw, toHex } from "../../data";

export interface Cell {
    /** `null` for SQL's NULL. */
    text: string | null;
    isNumber: boolean;
    /** Set for a binary value, whose text is hexadecimal. */
    bytes?: Uint8Array;
}

export interface Result {
    columns: string[];
    rows: Cell[][];
    /** Number of written rows, for a statement without a result. */
    changes?: bigint;
    /** True if further rows were left out. */
    isCut?: boolean;
    /** Runs the query again, without a limit. Set if it is cut, and has written nothing. */
    readAll?: () => Promise<Result>;
}

/** The option of each read that a table server answers. */
export const FROM_TABLES = { service: "TABLES_UNAVAILABLE" } as const;
export const PAGE_ROWS = 200;
/** No further part of a result is read after this many rows. */
const MAX_ROWS = 10_000;
/** Gives the 32-bit float 19.99 as that, and not as 19.989999771118164. */
const FORMAT = "records;float32=decimal";

/** Reads the page of a table's version that starts at the row `offset`. */
export async function readTable(parent: string, table: string, version: bigint, offset: number): Promise<Result> {
    const request = {
        name: `${parent}/tables/${table}`,
        version,
        offset: BigInt(offset),
        limit: BigInt(PAGE_ROWS),
        format: FORMAT,
    };
    return readRecords(parent, (await raw.searchTable(request)).rows!);
}

export function queryTables(parent: string, namespace: string, sql: string, readOnly: boolean): Promise<Result> {
    return bounded(readOnly, async (maxRows) => {
        const { rows, rowCount } = await raw.queryTables({ parent, namespace, sql, readOnly, format: FORMAT });
        return rows ? readRecords(parent, rows, maxRows) : { columns: [], rows: [], changes: rowCount };
    });
}

export function queryDatabase(parent: string, database: string, sql: string, readOnly = true): Promise<Result> {
    return bounded(readOnly, (maxRows) => execute(parent, database, { sql, readOnly, maxRows }));
}

async function bounded(readOnly: boolean, read: (maxRows: number) => Promise<Result>): Promise<Result> {
    const result = await read(MAX_ROWS);
    return result.isCut && readOnly ? { ...result, readAll: () => read(Infinity) } : result;
}

async function execute(
    parent: string,
    database: string,
    { sql, readOnly, maxRows }: { sql: string; readOnly: boolean; maxRows: number },
): Promise<Result> {
    const name = `${parent}/databases/${database}`;
    const { columns, rows, spool, changes } = (await raw.executeSql({ name, statements: [{ sql }], readOnly }))
        .results[0]!;
    let isCut = spool !== "";
    for (let index = 0; isCut && rows.length < maxRows; index++) {
        const page = await raw.readSqlRows({ name, spool, index });
        for (const row of page.rows) rows.push(row);
        isCut = page.more;
    }
    discard(parent, spool);
    return {
        columns: columns.map((column) => column.name),
        rows: rows.map((row) => row.values.map(cellOf)),
        changes: columns.length > 0 ? undefined : changes,
        isCut,
    };
}

export function quoted(text: string): string {
    return `"${text.replaceAll('"', '""')}"`;
}

export function csvOf({ columns, rows }: Result): string {
    const lines = [
        columns.map(quoted),
        ...rows.map((row) => row.map(({ text, isNumber }) => (text === null || isNumber ? text : quoted(text)))),
    ];
    return `${lines.join("\n")}\n`;
}

async function readRecords(
    parent: string,
    { data, spool, partSizes, rowCount }: TableData,
    maxRows = MAX_ROWS,
): Promise<Result> {
    const result: Result = { columns: [], rows: [] };
    let unread = new Blob([data.slice()]);
    let index = 0;
    for (const size of partSizes) {
        if (result.rows.length >= maxRows) break;
        // The spool's chunks do not end where the parts do.
        while (unread.size < size) {
            const chunk = await raw.readSpool({ parent, spool, index: index++ });
            if (chunk.data.length === 0) throw new Error("the result is shorter than its parts");
            unread = new Blob([unread, chunk.data.slice()]);
        }
        const { records } = fromBinary(TableRecordsSchema, new Uint8Array(await unread.slice(0, size).arrayBuffer()));
        if (records[0]) result.columns = records[0].fields.map((field) => field.name);
        for (const { fields } of records) result.rows.push(fields.map((field) => cellOf(field.value)));
        unread = unread.slice(size);
    }
    discard(parent, spool);
    return { ...result, isCut: result.rows.length < rowCount };
}

/** A spool also expires by itself. */
function discard(parent: string, spool: string): void {
    if (spool) raw.deleteSpool({ parent, spool }).catch(() => {});
}

function cellOf(value?: TableValue | SqlValue): Cell {
    const kind = value?.kind;
    const text = !kind?.case ? null : typeof kind.value === "string" ? kind.value : literalOf(value);
    const bytes = kind?.value instanceof Uint8Array ? kind.value : undefined;
    return { text, bytes, isNumber: kind?.case === "integer" || kind?.case === "real" };
}

function literalOf(value?: TableValue | SqlValue): string {
    const kind = value?.kind;
    if (kind?.case === "list") return `[${kind.value.values.map(literalOf).join(", ")}]`;
    if (kind?.case === "record")
        return `{${kind.value.fields.map((field) => `${JSON.stringify(field.name)}: ${literalOf(field.value)}`).join(", ")}}`;
    if (kind?.value instanceof Uint8Array) return `0x${toHex(kind.value).replaceAll(" ", "")}`;
    return typeof kind?.value === "string" ? JSON.stringify(kind.value) : String(kind?.value ?? null);
}
