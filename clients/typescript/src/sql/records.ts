// Converts between JavaScript's values and the encoded `TableRecords` of tables.
//
// The generated code would make two objects for each number of a vector, and take ten times as long.

import { BinaryReader, BinaryWriter, type WireType } from "@bufbuild/protobuf/wire";

import { narrow } from "./results.js";
import { plainKind } from "./values.js";

// The tags of table.proto: a field's number times eight, plus its wire type.
/** The repeated field of `TableRecords`, `TableRecord` and `TableList`. */
const ITEM = 10;
const NAME = 10;
const VALUE = 18;
const BOOLEAN = 8;
const INTEGER = 16;
const REAL = 25;
const TEXT = 34;
const BINARY = 42;
const DATE = 50;
const TIMESTAMP = 58;
const UUID = 66;
const JSON_TEXT = 74;
const LIST = 82;
const RECORD = 90;

/** Leaves out the fields that are `undefined`. */
export function encodeRecords(rows: Iterable<object>): Uint8Array {
    const writer = new BinaryWriter();
    for (const row of rows) writeRecord(writer.uint32(ITEM).fork(), row).join();
    return writer.finish();
}

/** Returns an encoded `TableValue`. */
export function encodeTableValue(value: unknown): Uint8Array {
    return writeValue(new BinaryWriter(), value).finish();
}

export function decodeRecords(data: Uint8Array): Record<string, unknown>[] {
    return readItems(new BinaryReader(data), readRecord, data.length);
}

function writeRecord(writer: BinaryWriter, row: object): BinaryWriter {
    for (const [name, value] of Object.entries(row)) {
        if (value === undefined) continue;
        writeValue(writer.uint32(ITEM).fork().uint32(NAME).string(name).uint32(VALUE).fork(), value).join().join();
    }
    return writer;
}

function writeValue(writer: BinaryWriter, value: unknown): BinaryWriter {
    const plain = plainKind(value);
    if (plain?.case === "real") return writer.uint32(REAL).double(plain.value);
    if (plain?.case === "integer") return writer.uint32(INTEGER).sint64(plain.value);
    if (plain?.case === "text") return writer.uint32(TEXT).string(plain.value);
    if (plain) return writer;
    if (typeof value === "boolean") return writer.uint32(BOOLEAN).bool(value);
    if (value instanceof Uint8Array) return writer.uint32(BINARY).bytes(value);
    if (value instanceof Date) return writer.uint32(TIMESTAMP).string(value.toISOString());
    if (Array.isArray(value) || value instanceof Float32Array || value instanceof Float64Array) {
        writer.uint32(LIST).fork();
        for (const item of value) writeValue(writer.uint32(ITEM).fork(), item).join();
        return writer.join();
    }
    const tag = Object.prototype.toString.call(value);
    if (tag === "[object Object]") return writeRecord(writer.uint32(RECORD).fork(), value as object).join();
    throw new TypeError(`a table cannot hold ${tag}; convert it to a number, text, an array or a plain object`);
}

/** Reads the length of a message, and returns the position after the message. */
function endOf(reader: BinaryReader): number {
    return reader.uint32() + reader.pos;
}

function skip(reader: BinaryReader, tag: number): void {
    reader.skip((tag & 7) as WireType);
}

function readItems<T>(reader: BinaryReader, read: (reader: BinaryReader) => T, end = endOf(reader)): T[] {
    const items = [];
    while (reader.pos < end) {
        const tag = reader.uint32();
        if (tag === ITEM) items.push(read(reader));
        else skip(reader, tag);
    }
    return items;
}

function readRecord(reader: BinaryReader): Record<string, unknown> {
    return Object.fromEntries(readItems(reader, readField));
}

function readField(reader: BinaryReader): [string, unknown] {
    const field: [string, unknown] = ["", null];
    for (const end = endOf(reader); reader.pos < end;) {
        const tag = reader.uint32();
        if (tag === NAME) field[0] = reader.string(true);
        else if (tag === VALUE) field[1] = readValue(reader);
        else skip(reader, tag);
    }
    return field;
}

function readValue(reader: BinaryReader): unknown {
    let value = null;
    for (const end = endOf(reader); reader.pos < end;) {
        const tag = reader.uint32();
        if (tag === REAL) value = reader.double();
        else if (tag === INTEGER) value = narrow(reader.sint64() as bigint);
        else if (tag === BOOLEAN) value = reader.bool();
        else if (tag === BINARY) value = reader.bytes();
        else if (tag === LIST) value = readItems(reader, readValue);
        else if (tag === RECORD) value = readRecord(reader);
        else if (tag === TIMESTAMP) value = dateOf(reader.string(true));
        else if ([TEXT, DATE, UUID, JSON_TEXT].includes(tag)) value = reader.string(true);
        else skip(reader, tag);
    }
    return value;
}

function dateOf(text: string): Date {
    // Without an offset, `Date` would assume the local zone.
    return new Date(/(Z|[+-]\d\d:\d\d)$/.test(text) ? text : `${text}Z`);
}
