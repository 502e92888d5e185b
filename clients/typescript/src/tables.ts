// The tables of a room.

import { fromBinary } from "@bufbuild/protobuf";

import {
    CreateTableRequest_Mode as Mode,
    type Table,
    type TableData,
    TableIndex_Kind as Kind,
    TableIndex_Metric as Metric,
    TableValueSchema,
} from "./generated/api.js";
import { Internal } from "./generated/errors.js";
import { pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { decodeRecords, encodeRecords, encodeTableValue } from "./sql/records.js";
import { discard } from "./sql/results.js";
import { concat } from "./values.js";
import { type DeleteOptions, type Deletion, deletionOf } from "./trash.js";
import type { Abortable } from "./waiting.js";

const FORMAT = "records";
/** Larger rows travel in a spool, in chunks of this size. */
const INLINE_BYTES = 2 << 20;
const KINDS = { scalar: Kind.SCALAR, text: Kind.TEXT, vector: Kind.VECTOR };
const METRICS = { l2: Metric.L2, cosine: Metric.COSINE, dot: Metric.DOT };

/** The fields of `SearchTableRequest`. */
export interface TableSearch extends Abortable {
    filter?: string;
    text?: string;
    textColumns?: string[];
    vector?: Iterable<number>;
    vectorColumn?: string;
    effort?: number;
    exact?: boolean;
    columns?: string[];
    offset?: number;
    limit?: number;
    version?: number | bigint;
}

export interface InsertOptions extends Abortable {
    /** Adds the columns that the table lacks, and widens those that the rows do not fit. */
    evolve?: boolean;
}

export interface MergeOptions extends InsertOptions {
    /** The columns of the key. */
    on: string | readonly string[];
}

export interface IndexOptions extends Abortable {
    kind?: keyof typeof KINDS;
    metric?: keyof typeof METRICS;
}

/** An array for `$1`, `$2` and so on, or an object for `$name`. */
export type TableParameters = readonly unknown[] | Readonly<Record<string, unknown>>;

/** Each call is one transaction. `raw` has versions, branches and changes of columns. */
export class Tables {
    #ctx: RoomContext;

    /** @internal */
    constructor(ctx: RoomContext) {
        this.#ctx = ctx;
    }

    /** Yields the rows of a statement that only reads, part by part. Later writes do not affect them. */
    async *query<T = Record<string, unknown>>(
        sql: string,
        parameters?: TableParameters,
        options?: Abortable,
    ): AsyncGenerator<T, void> {
        const { raw } = this.#ctx;
        const { rows } = await raw.queryTables({ ...this.#request(sql, parameters), readOnly: true }, options);
        yield* this.#rows<T>(rows, options);
    }

    /** Yields the rows that a condition, words or a vector select, with `_score` or `_distance`. */
    async *search<T = Record<string, unknown>>(table: string, search: TableSearch = {}): AsyncGenerator<T, void> {
        const { vector = [], offset = 0, limit, version = 0, signal, ...rest } = search;
        const range = { offset: BigInt(offset), limit: limit === undefined ? undefined : BigInt(limit) };
        const request = { ...rest, ...range, vector: [...vector], version: BigInt(version), format: FORMAT };
        const { rows } = await this.#ctx.raw.searchTable({ ...request, name: this.#name(table) }, { signal });
        yield* this.#rows<T>(rows, { signal });
    }

    /** Runs INSERT, UPDATE, DELETE, CREATE TABLE or DROP TABLE, and returns the number of affected rows. */
    async execute(sql: string, parameters?: TableParameters, options?: Abortable): Promise<number> {
        const { rows, rowCount } = await this.#ctx.raw.queryTables(this.#request(sql, parameters), options);
        await discard(this.#ctx, rows?.spool);
        return Number(rowCount);
    }

    /** Adds up to 64 MiB of rows, and returns their number. A missing table is created with their columns. */
    async insert(table: string, rows: Iterable<object>, options?: InsertOptions): Promise<number> {
        if (options?.evolve) return this.#merge(table, rows, [], options);
        const request = { name: this.#name(table), mode: Mode.APPEND, rows: await this.#data(rows, options) };
        return request.rows ? Number((await this.#ctx.raw.createTable(request, options)).rowCount) : 0;
    }

    /** Like `insert`, but a row whose key exists updates the columns that it names. */
    async merge(table: string, rows: Iterable<object>, options: MergeOptions): Promise<number> {
        if (options.on.length === 0) throw new TypeError("on must name at least one column");
        return this.#merge(table, rows, [options.on].flat(), options);
    }

    /** Creates a table unless it exists. Types are Arrow's, such as `Utf8` or `FixedSizeList(384 x Float32)`. */
    async create(table: string, types: Readonly<Record<string, string>>, options?: Abortable): Promise<void> {
        const columns = Object.entries(types).map(([name, dataType]) => ({ name, dataType }));
        await this.#ctx.raw.createTable({ name: this.#name(table), mode: Mode.KEEP, columns }, options);
    }

    /** Builds or rebuilds an index, and returns its name. */
    async createIndex(table: string, column: string, options: IndexOptions = {}): Promise<string> {
        const { kind = "scalar", metric } = options;
        if (metric && !(metric in METRICS)) throw new TypeError("metric must be l2, cosine or dot");
        const index = { index: `${column}_${kind}`, column, kind: KINDS[kind], metric: metric && METRICS[metric] };
        await this.#ctx.raw.createTableIndex({ name: this.#name(table), index, replace: true }, options);
        return index.index;
    }

    async dropIndex(table: string, index: string, options?: Abortable): Promise<void> {
        await this.#ctx.raw.deleteTableIndex({ name: this.#name(table), index }, options);
    }

    /** Removes expired versions, and completes and stores the vector indexes. */
    async optimize(table: string, options?: Abortable): Promise<void> {
        await this.#ctx.raw.optimizeTable({ name: this.#name(table) }, options);
    }

    /** Returns the columns, the indexes and the size. */
    async describe(table: string, options?: Abortable): Promise<Table> {
        return present((await this.#ctx.raw.getTable({ name: this.#name(table) }, options)).table);
    }

    /** Moves a table with all its versions to the trash. */
    async drop(table: string, { purge, signal }: DeleteOptions & Abortable = {}): Promise<Deletion> {
        const { raw, parent } = this.#ctx;
        return deletionOf(parent, "table", [await raw.deleteTable({ name: this.#name(table), purge }, { signal })]);
    }

    async *list(prefix = ""): AsyncGenerator<Table, void> {
        const { raw, parent } = this.#ctx;
        for await (const page of pages(raw.listTables, { parent, prefix })) yield* page.tables;
    }

    #name(table: string): string {
        return `${this.#ctx.parent}/tables/${table}`;
    }

    async #merge(table: string, given: Iterable<object>, keyColumns: string[], options: InsertOptions) {
        const rows = await this.#data(given, options);
        const request = { name: this.#name(table), rows, keyColumns, evolve: options.evolve };
        return rows ? Number((await this.#ctx.raw.mergeTableRows(request, options)).rowCount) : 0;
    }

    async #data(rows: Iterable<object>, options?: Abortable) {
        const { raw, parent } = this.#ctx;
        const data = encodeRecords(rows);
        if (data.length === 0) return undefined;
        if (data.length <= INLINE_BYTES) return { format: FORMAT, data };
        let spool = "";
        for (let index = 0; index * INLINE_BYTES < data.length; index++) {
            const chunk = data.subarray(index * INLINE_BYTES, (index + 1) * INLINE_BYTES);
            ({ spool } = await raw.writeSpool({ parent, spool, index, data: chunk }, options));
        }
        return { format: FORMAT, spool };
    }

    async *#rows<T>(rows: TableData | undefined, options?: Abortable): AsyncGenerator<T, void> {
        const { raw, parent } = this.#ctx;
        const { data, spool, partSizes } = present(rows);
        let unread = data;
        let index = 0;
        try {
            for (const size of partSizes) {
                // The spool's chunks do not end where the parts do.
                while (unread.length < size) {
                    const chunk = await raw.readSpool({ parent, spool, index: index++ }, options);
                    if (chunk.data.length === 0) throw new Internal("the result is shorter than its parts");
                    unread = concat([unread, chunk.data]);
                }
                yield* decodeRecords(unread.subarray(0, size)) as T[];
                unread = unread.subarray(size);
            }
        } finally {
            await discard(this.#ctx, spool);
        }
    }

    #request(sql: string, given: TableParameters = []) {
        if (typeof given !== "object") throw new TypeError("parameters must be an array or an object");
        const parameters = Object.entries(given).map(([name, value], index) => ({
            name: Array.isArray(given) ? `${index + 1}` : name,
            value: fromBinary(TableValueSchema, encodeTableValue(value)),
        }));
        return { parent: this.#ctx.parent, sql, parameters, format: FORMAT };
    }
}
