// A memory of a room: passages, entities and relationships that are found in plain words.

import { timestampFromDate } from "@bufbuild/protobuf/wkt";

import { ignoring } from "./errors.js";
import type * as api from "./generated/api.js";
import { RecordNotFound, TooLarge } from "./generated/errors.js";
import { ingestInParts } from "./memory/split.js";
import { MAX_PAGE_SIZE, pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { type DeleteOptions, type Deletion, deletionOf } from "./trash.js";
import type { Abortable } from "./waiting.js";

export type MemoryRecord = Record<string, unknown>;

export interface IngestOptions extends Abortable {
    /** The conversation or document that the text continues. */
    source?: string;
    metadata?: Record<string, string>;
    at?: Date;
    /** Deletes the earlier passages of `source`. */
    replace?: boolean;
    /** Lets the operator's model add entities and facts. */
    extract?: boolean;
}

export interface RecallOptions extends Abortable {
    limit?: number;
    /** A final `*` matches any rest. */
    source?: string | readonly string[];
    metadata?: Record<string, string>;
    since?: Date;
    before?: Date;
}

export interface Recalled {
    /** The passage; or else the entity's context or name. */
    text: string;
    score: number;
    entity: MemoryRecord;
    relationships: MemoryRecord[];
}

/** Each call is one transaction. */
export class Memory {
    #raw: RoomContext["raw"];
    #parent: string;
    #name: string;

    private constructor({ raw, parent }: RoomContext, name: string) {
        this.#raw = raw;
        this.#parent = parent;
        this.#name = `${parent}/memories/${name}`;
    }

    /** @internal */
    static async open(ctx: RoomContext, name: string, { create = false }): Promise<Memory> {
        const memory = new Memory(ctx, name);
        try {
            await memory.describe();
        } catch (error) {
            if (!create || !(error instanceof RecordNotFound)) throw error;
            await ctx.raw.createMemory({ name: memory.#name, allowExisting: true });
        }
        return memory;
    }

    ingest(text: string, options: IngestOptions = {}): Promise<api.IngestMemoryResponse> {
        const { source, metadata, at, replace, extract, signal } = options;
        const sources = [{ text, source, metadata, replace, validTime: at && timestampFromDate(at) }];
        return this.#raw.ingestMemory({ name: this.#name, sources, extract }, { signal });
    }

    /**
     * Remembers files and folders of the room as they are now. `skippedFiles` has those without text.
     * More than one write can hold takes several transactions, whose responses are added up.
     */
    async ingestFiles(
        paths: string | readonly string[],
        { extract, signal }: Pick<IngestOptions, "extract" | "signal"> = {},
    ): Promise<api.IngestMemoryResponse> {
        const request = { name: this.#name, files: [paths].flat(), extract };
        const whole = await this.#raw.ingestMemory(request, { signal }).catch(ignoring(TooLarge));
        return whole ?? ingestInParts(this.#raw, this.#parent, request, { signal });
    }

    /** Returns the best entities among those that meet all filters. */
    async recall(query: string, options: RecallOptions = {}): Promise<Recalled[]> {
        const { limit, source, metadata, since, before, signal } = options;
        const sources = source === undefined ? undefined : [source].flat();
        if (sources?.length === 0) return [];
        const [startTime, endTime] = [since, before].map((time) => time && timestampFromDate(time));
        const filter = (sources ?? metadata ?? since ?? before) && { sources, metadata, startTime, endTime };
        const found = await this.#raw.recallMemory({ name: this.#name, query, limit, filter }, { signal });
        return found.matches.map(({ score, entityJson, relationshipsJson }) => {
            const entity = JSON.parse(entityJson) as { name: string; context?: string };
            return { text: entity.context ?? entity.name, score, entity, relationships: relationshipsJson.map(parse) };
        });
    }

    /** Runs a Cypher statement that only reads. */
    async query(statement: string, parameters: MemoryRecord = {}, options?: Abortable): Promise<MemoryRecord[]> {
        const request = { name: this.#name, statement, parametersJson: JSON.stringify(parameters) };
        const { columns, rowsJson } = await this.#raw.queryMemory(request, options);
        return rowsJson.map(parse).map((row) => Object.fromEntries(columns.map((name, index) => [name, row[index]])));
    }

    /** Writes records, and returns their number. Unless `replace` is set, they keep their other properties. */
    async upsert(records: Iterable<object>, { dataset = "Entity", replace = false } = {}): Promise<number> {
        const request = { name: this.#name, dataset, replace, recordsJson: JSON.stringify([...records]) };
        return Number((await this.#raw.upsertMemoryRecords(request)).recordCount);
    }

    /** Lists the records of a dataset, oldest first. */
    async *records(dataset = "Entity"): AsyncGenerator<MemoryRecord, void> {
        const request = { name: this.#name, dataset, pageSize: MAX_PAGE_SIZE };
        for await (const page of pages(this.#raw.listMemoryRecords, request)) yield* page.recordsJson.map(parse);
    }

    /** Lists the conversations and documents by name. */
    async *sources(prefix = ""): AsyncGenerator<string, void> {
        for await (const page of pages(this.#raw.listMemorySources, { name: this.#name, prefix })) yield* page.sources;
    }

    /** Deletes entities with their relationships, and returns their number. */
    async forget(...entityIds: string[]): Promise<number> {
        return Number((await this.#raw.deleteMemoryRecords({ name: this.#name, entityIds })).entityCount);
    }

    /** Deletes what came only from a source, and returns the number of entities. A final `*` matches any rest. */
    async forgetSource(source: string): Promise<number> {
        return Number((await this.#raw.deleteMemorySources({ name: this.#name, sources: [source] })).entityCount);
    }

    /** Returns the size and the datasets. */
    async describe(): Promise<api.Memory> {
        return present((await this.#raw.getMemory({ name: this.#name })).memory);
    }

    /** Moves the memory to the trash. */
    async delete({ purge }: DeleteOptions = {}): Promise<Deletion> {
        return deletionOf(this.#parent, "memory", [await this.#raw.deleteMemory({ name: this.#name, purge })]);
    }
}

function parse(json: string): MemoryRecord {
    return JSON.parse(json) as MemoryRecord;
}
