// The library encodes the rows of tables itself, so these tests compare it with the generated code.

import assert from "node:assert/strict";
import { test } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import { connect } from "conclave-client";
import { TableRecordsSchema, TableValueSchema } from "conclave-client/api";

import { all, newName } from "./checks/support.mjs";

const { decodeRecords, encodeRecords } = await import(
    new URL("sql/records.js", import.meta.resolve("conclave-client"))
);

const of = (kind, value) => ({ kind: { case: kind, value } });
const encoded = (value) =>
    toBinary(TableRecordsSchema, create(TableRecordsSchema, { records: [{ fields: [{ name: "é", value }] }, {}] }));
const vector = Array.from({ length: 200 }, (_, index) => index + 0.5);
const WRITTEN = [
    [null, {}],
    [false, of("boolean", false)],
    [-3, of("integer", -3n)],
    [-(2n ** 63n), of("integer", -(2n ** 63n))],
    [NaN, of("real", NaN)],
    ["\ufeff😀".repeat(50), of("text", "\ufeff😀".repeat(50))],
    [Uint8Array.of(0), of("binary", Uint8Array.of(0))],
    [new Date(0), of("timestamp", "1970-01-01T00:00:00.000Z")],
    [[[], 1, null], of("list", { values: [of("list", {}), of("integer", 1n), {}] })],
    [vector, of("list", { values: vector.map((number) => of("real", number)) })],
    [{ a: "" }, of("record", { fields: [{ name: "a", value: of("text", "") }] })],
];
const ONLY_READ = [
    [null, undefined],
    [new Date(0), of("timestamp", "1970-01-01T00:00:00")],
    ...["date", "uuid", "json"].map((kind) => [kind, of(kind, kind)]),
];

test("rows have the encoding of the generated code, with every kind of value", () => {
    for (const [value, message] of WRITTEN) {
        assert.deepEqual(encodeRecords([{ é: value }, { absent: undefined }]), encoded(message));
    }
    const cases = [...WRITTEN, ...ONLY_READ];
    for (const [value, message] of cases) assert.deepEqual(decodeRecords(encoded(message)), [{ é: value }, {}]);
    const kinds = new Set(cases.flatMap(([, message]) => message?.kind?.case ?? []));
    assert.deepEqual(kinds, new Set(TableValueSchema.fields.map(({ localName }) => localName)));
    assert.throws(() => encodeRecords([{ a: 2n ** 63n }]), /invalid int64/);
});

test("the generated code handles no number of a vector", async (t) => {
    const client = connect();
    t.after(() => client.close());
    const { tables } = await client.room(newName(), { create: true });
    // It writes and reads the tag of each field with these methods.
    const tags = [BinaryWriter, BinaryReader].map(({ prototype }) => t.mock.method(prototype, "tag").mock);
    const rows = [{ v: Array(10).fill(vector).flat() }];
    await tables.insert("t", rows);
    assert.deepEqual(await all(tables.query("SELECT v FROM t")), rows);
    for (const calls of tags) assert.ok(calls.callCount() < 500, `${calls.callCount()} fields`);
});
