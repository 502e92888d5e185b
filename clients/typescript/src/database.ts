// An SQLite database of a room.

import { ConclaveError, ignoring } from "./errors.js";
import type * as api from "./generated/api.js";
import { RecordExists, RecordNotFound, ResultNotKept } from "./generated/errors.js";
import { present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { discard, narrow } from "./sql/results.js";
import { type SqlValue, decodeSqlValue, encodeSqlValue } from "./sql/values.js";
import { type DeleteOptions, type Deletion, deletionOf } from "./trash.js";
import type { Abortable } from "./waiting.js";

/** Values in one statement of `insert`. SQLite allows 32,766, and a call holds 1,000 statements. */
const INSERT_VALUES = 4000;

/** An array for `?`, or an object for `:name`. */
export type SqlParameters = readonly (SqlValue | boolean)[] | Readonly<Record<string, SqlValue | boolean>>;
export type SqlRow = Record<string, SqlValue>;

export interface Statement {
    /** Without parameters it may be a script, whose last statement gives the rows. */
    sql: string;
    parameters?: SqlParameters;
    /** If the statement changes another number of rows, its transaction fails with `SqlConstraint`. */
    expectedChanges?: number;
}

export interface SqlResult<T = SqlRow> {
    rows: T[];
    /** Number of rows inserted, updated or deleted. */
    changes: number;
    lastInsertRowid: number | bigint;
}

/** A handle from `room.database`. Each call is one transaction. */
export class Database {
    #ctx: RoomContext;
    #name: string;

    private constructor(ctx: RoomContext, name: string) {
        this.#ctx = ctx;
        this.#name = `${ctx.parent}/databases/${name}`;
    }

    /** @internal */
    static async open(ctx: RoomContext, name: string, { create = false }): Promise<Database> {
        const database = new Database(ctx, name);
        try {
            await database.describe();
        } catch (error) {
            if (!create || !(error instanceof RecordNotFound)) throw error;
            await ctx.raw.createDatabase({ name: database.#name }).catch(ignoring(RecordExists));
        }
        return database;
    }

    /** Yields the rows of a statement that only reads, page by page. Later writes do not affect them. */
    async *query<T = SqlRow>(sql: string, parameters?: SqlParameters, options?: Abortable): AsyncGenerator<T, void> {
        const statements = [encodeStatement({ sql, parameters })];
        const { results } = await this.#ctx.raw.executeSql({ name: this.#name, statements, readOnly: true }, options);
        yield* this.#rows<T>(present(results[0]), options);
    }

    /** Runs one statement, and returns all its rows at once. */
    async execute<T = SqlRow>(
        sql: string,
        parameters?: SqlParameters,
        { expectedChanges, signal }: Pick<Statement, "expectedChanges"> & Abortable = {},
    ): Promise<SqlResult<T>> {
        const [result] = await this.transaction([{ sql, parameters, expectedChanges }], { signal });
        return present(result) as SqlResult<T>;
    }

    /** Adds up to 4 MiB of rows with a few statements, and returns their number. */
    async insert(table: string, rows: Iterable<object>, options?: Abortable): Promise<number> {
        const results = await this.transaction(inserts(table, rows), options);
        return results.reduce((sum, { changes }) => sum + changes, 0);
    }

    /** Applies all statements or none. An error's `metadata.index` names the one that failed. */
    async transaction(statements: Iterable<Statement>, options?: Abortable): Promise<SqlResult[]> {
        const request = { name: this.#name, statements: Array.from(statements, encodeStatement) };
        if (request.statements.length === 0) return [];
        const response = await this.#ctx.raw.executeSql(request, options);
        const results = [];
        for (const result of response.results) results.push(await this.#collect(result, options));
        return results;
    }

    async describe(): Promise<api.Database> {
        return present((await this.#ctx.raw.getDatabase({ name: this.#name })).database);
    }

    /** Moves the database to the trash. */
    async delete({ purge }: DeleteOptions = {}): Promise<Deletion> {
        const { raw, parent } = this.#ctx;
        return deletionOf(parent, "database", [await raw.deleteDatabase({ name: this.#name, purge })]);
    }

    async #collect(result: api.SqlResult, options?: Abortable): Promise<SqlResult> {
        const rows = [];
        try {
            for await (const row of this.#rows<SqlRow>(result, options)) rows.push(row);
        } catch (cause) {
            if (!(cause instanceof ConclaveError)) throw cause;
            // The original error would invite the program to repeat its writes.
            throw new ResultNotKept(`the transaction is committed, but rows were lost: ${cause.message}`, { cause });
        }
        return { rows, changes: Number(result.changes), lastInsertRowid: narrow(result.lastInsertRowid) };
    }

    async *#rows<T>({ columns, rows, spool }: api.SqlResult, options?: Abortable): AsyncGenerator<T, void> {
        const names = distinctNames(columns);
        const decode = ({ values }: api.SqlRow) =>
            Object.fromEntries(names.map((name, index) => [name, decodeSqlValue(present(values[index]))])) as T;
        try {
            let page = { rows, more: spool !== "" };
            for (let index = 0; ; index++) {
                yield* page.rows.map(decode);
                if (!page.more) return;
                page = await this.#ctx.raw.readSqlRows({ name: this.#name, spool, index }, options);
            }
        } finally {
            await discard(this.#ctx, spool);
        }
    }
}

/** Joins only rows that name the same columns, so that the other columns get their defaults. */
function inserts(table: string, rows: Iterable<object>): Statement[] {
    const quoted = (name: string) => `"${name.replaceAll('"', '""')}"`;
    const parts: { names: string[]; marks: string; sql: string; parameters: SqlValue[] }[] = [];
    for (const row of rows) {
        const given = Object.entries(row).filter(([, value]) => value !== undefined) as [string, SqlValue][];
        let part = parts.at(-1);
        const isAlike = part?.names.length === given.length && part.names.every((name, at) => name === given[at]?.[0]);
        if (part && isAlike && part.parameters.length < INSERT_VALUES) {
            part.sql += `,${part.marks}`;
        } else {
            const names = given.map(([name]) => name);
            const marks = `(${names.map(() => "?")})`;
            const sql = `INSERT INTO ${quoted(table)} (${names.map(quoted)}) VALUES ${marks}`;
            parts.push((part = { names, marks, sql, parameters: [] }));
        }
        for (const [, value] of given) part.parameters.push(value);
    }
    return parts;
}

function encodeStatement({ sql, parameters = [], expectedChanges }: Statement) {
    if (typeof parameters !== "object") throw new TypeError("parameters must be an array or an object");
    const fields = { sql, expectedChanges: expectedChanges === undefined ? undefined : BigInt(expectedChanges) };
    if (Array.isArray(parameters)) return { ...fields, parameters: parameters.map(encodeSqlValue) };
    const named = Object.entries(parameters).map(([name, value]) => [name, encodeSqlValue(value)] as const);
    return { ...fields, namedParameters: Object.fromEntries(named) };
}

/** Appends its position to a repeated name, as the command line does. */
function distinctNames(columns: { name: string }[]): string[] {
    const names = new Set<string>();
    for (const [index, column] of columns.entries()) {
        let { name } = column;
        while (names.has(name)) name = `${name}:${index + 1}`;
        names.add(name);
    }
    return [...names];
}
