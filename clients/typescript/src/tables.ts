// SQL over the tables of a room.

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";

import { CreateTableRequest_Mode as Mode, type Table, TableRecordsSchema } from "./generated/api.js";
import { Internal } from "./generated/errors.js";
import { pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { discard } from "./sql/results.js";
import { decodeRecord, encodeRecord, encodeTableValue } from "./sql/values.js";
import { concat } from "./values.js";
import type { Abortable } from "./waiting.js";

const FORMAT = "records";

/** An array for `$1`, `$2` and so on, or an object for `$name`. */
export type TableParameters = readonly unknown[] | Readonly<Record<string, unknown>>;

/** Each call is one transaction. `raw` has searches, indexes, versions and branches. */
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
        const { raw, parent } = this.#ctx;
        const { rows } = await raw.queryTables({ ...this.#request(sql, parameters), readOnly: true }, options);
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
                yield* fromBinary(TableRecordsSchema, unread.subarray(0, size)).records.map(decodeRecord) as T[];
                unread = unread.subarray(size);
            }
        } finally {
            await discard(this.#ctx, spool);
        }
    }

    /** Runs INSERT, UPDATE, DELETE, CREATE TABLE or DROP TABLE, and returns the number of affected rows. */
    async execute(sql: string, parameters?: TableParameters, options?: Abortable): Promise<number> {
        const { rows, rowCount } = await this.#ctx.raw.queryTables(this.#request(sql, parameters), options);
        await discard(this.#ctx, rows?.spool);
        return Number(rowCount);
    }

    /** Adds up to 4 MiB of rows, and returns their number. A missing table is created with their columns. */
    async insert(table: string, rows: Iterable<object>, options?: Abortable): Promise<number> {
        const { raw, parent } = this.#ctx;
        const records = Array.from(rows, encodeRecord);
        if (records.length === 0) return 0;
        const data = toBinary(TableRecordsSchema, create(TableRecordsSchema, { records }));
        const request = { name: `${parent}/tables/${table}`, mode: Mode.APPEND, rows: { format: FORMAT, data } };
        return Number((await raw.createTable(request, options)).rowCount);
    }

    async *list(prefix = ""): AsyncGenerator<Table, void> {
        const { raw, parent } = this.#ctx;
        for await (const page of pages(raw.listTables, { parent, prefix })) yield* page.tables;
    }

    #request(sql: string, given: TableParameters = []) {
        if (typeof given !== "object") throw new TypeError("parameters must be an array or an object");
        const parameters = Object.entries(given).map(([name, value], index) => ({
            name: Array.isArray(given) ? `${index + 1}` : name,
            value: encodeTableValue(value),
        }));
        return { parent: this.#ctx.parent, sql, parameters, format: FORMAT };
    }
}
