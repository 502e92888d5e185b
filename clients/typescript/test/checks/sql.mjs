import { RecordNotFound, SqlConstraint, SqlInvalid, TooLarge } from "conclave-client";

import { all, equal, fails, next, range, until } from "./support.mjs";

/** Forty rows of this text exceed a message. */
const LONG = "x".repeat(120_000);
const FORTY = "WITH RECURSIVE n(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM n WHERE id < 39) SELECT id FROM n";
const intactIds = (rows) => rows.filter(({ body }) => body === LONG).map(({ id }) => id);

export default {
    async "columns of the same name both arrive"({ room }) {
        const db = await room.database("d", { create: true });
        equal(await all(db.query("SELECT 41 AS id, 77 AS id")), [{ id: 41, "id:2": 77 }]);
    },

    async "a transaction applies all statements or none"({ room, other }) {
        const [db] = await Promise.all([room, other].map((each) => each.database("team/shop", { create: true })));
        await db.execute("CREATE TABLE t (v)");
        const values = [null, 0, 2n ** 63n - 1n, 1.5, "", "'; --é", Uint8Array.of(0, 255)];
        const inserts = values.map((v) => ({ sql: "INSERT INTO t VALUES (:v)", parameters: { v } }));
        equal((await db.transaction(inserts)).at(-1), { rows: [], changes: 1, lastInsertRowid: 7 });
        const refused = db.transaction([
            { sql: "UPDATE t SET v = ?", parameters: [1] },
            { sql: "DELETE FROM t", expectedChanges: 0 },
        ]);
        equal((await fails(refused, SqlConstraint)).metadata.index, "1");
        await fails(next(db.query("DELETE FROM t")), SqlInvalid, /read-only/);
        for (const wrong of ["ab", [{}], [undefined]]) await fails(db.execute("SELECT ?", wrong), TypeError, /param/);
        equal(await all(db.query("SELECT v FROM t"), "v"), values);
        equal(await all(room.databases("team/"), "name"), [(await db.describe()).name]);
        await db.delete();
        await fails(room.database("team/shop"), RecordNotFound);
    },

    async "an insert joins rows into few statements of one transaction"({ room }) {
        const db = await room.database("d", { create: true });
        await db.execute(`CREATE TABLE "a""b" (id INTEGER PRIMARY KEY, "order" DEFAULT 'none')`);
        const rows = range(3000).map((id) => ({ id, order: `'${id}` }));
        equal((await fails(db.insert('a"b', [...rows, { id: 0 }]), SqlConstraint)).metadata.index, "2");
        const odd = [
            { order: null, id: 3000 },
            { id: 3001, order: undefined },
        ];
        equal([await db.insert('a"b', [...rows, ...odd]), await db.insert('a"b', [])], [3002, 0]);
        const last = [null, "none"].map((order, at) => ({ id: 3000 + at, order }));
        equal(await all(db.query('SELECT * FROM "a""b"')), [...rows, ...last]);
    },

    async "a lost connection neither repeats a statement nor cuts a large result"({ room, other, line }) {
        const [db, direct] = [await room.database("a", { create: true }), await other.database("a")];
        await db.execute("CREATE TABLE t (id)");
        await line("deaf");
        const inserting = db.execute(`INSERT INTO t ${FORTY}`);
        await until(async () => (await direct.execute("SELECT id FROM t")).rows.length);
        await line("up");
        equal((await inserting).changes, 40);

        const rows = db.query("SELECT id, ? AS body FROM t", [LONG]);
        const first = await next(rows);
        equal((await direct.execute("DELETE FROM t RETURNING ?", [LONG])).rows.length, 40);
        await line("up");
        equal(intactIds([first, ...(await all(rows))]), range(40));
    },

    async "tables keep types and return large results"({ room: { tables }, parent }) {
        const plain = { big: 2n ** 63n - 1n, yes: true, none: null, data: Uint8Array.of(0), at: new Date(1e12) };
        const row = { ...plain, tags: [1, 1.5], inner: { a: "é" } };
        equal(await tables.insert("kinds", [row]), 1);
        equal(await all(tables.query("SELECT * FROM kinds WHERE big > $1", [0])), [row]);
        await fails(next(tables.query("DELETE FROM kinds")), SqlInvalid, /read-only/);
        await fails(tables.insert("kinds", [{ inner: new Map() }]), TypeError, /Map/);
        equal(await tables.execute("DELETE FROM kinds WHERE yes = $yes", { yes: true }), 1);
        equal(await all(tables.query("SELECT * FROM kinds")), []);

        const numbers = range(40).map((id) => ({ id }));
        await tables.insert("numbers", numbers);
        const found = tables.query(`SELECT id, repeat('x', ${LONG.length}) AS body FROM numbers ORDER BY id`);
        equal(intactIds(await all(found)), range(40));
        equal(await all(tables.list("n"), "name"), [`${parent}/tables/numbers`]);
    },

    async "tables are merged, indexed and searched"({ room: { tables } }) {
        await tables.create("t", { id: "Int64", word: "Utf8", v: "FixedSizeList(2 x Float32)" });
        const rows = range(40).map((id) => ({ id, word: `w${id}`, v: [id, 1], body: LONG }));
        await tables.insert("t", rows, { evolve: true });
        await tables.merge("t", [{ id: 3, word: "w3", v: [-9, 0] }], { on: ["id", "word"] });
        await tables.createIndex("t", "v", { kind: "vector", metric: "cosine" });
        const index = await tables.createIndex("t", "word", { kind: "text" });
        await tables.optimize("t");
        equal(intactIds(await all(tables.search("t", { vector: Float32Array.of(-1, 0), limit: 2 }))), [3, 0]);
        equal(await all(tables.search("t", { text: "w7 w8", filter: "id < 8" }), "id"), [7]);
        await tables.dropIndex("t", index);
        equal((await tables.describe("t")).indexes.length, 1);
        await tables.drop("t");
        await fails(tables.describe("t"), RecordNotFound);
    },

    async "a folder above the limits of one write is ingested in parts"({ room }) {
        const memory = await room.memory("m", { create: true });
        // Blanks count against the limit, and cost no time.
        const padded = (text, bytes) => text.padEnd(bytes, " ");
        for (const name of ["a", "a*"]) await room.files.write(`d/${name}`, name);
        await memory.ingestFiles("d");
        await room.files.delete("d/a*");
        const files = { b: padded("tea", 1_100_000), c: padded("rice", 1_100_000), d: "\0", e: padded("x", 2_100_000) };
        for (const [name, text] of Object.entries(files)) await room.files.write(`d/${name}`, text);
        const { sourceCount, skippedFiles } = await memory.ingestFiles("/d/");
        equal([sourceCount, Object.keys(skippedFiles)], [3n, ["d/d", "d/e"]]);
        equal(await all(memory.sources()), ["files/d/a", "files/d/b", "files/d/c"]);
        await fails(memory.ingestFiles("d/e"), TooLarge);
    },

    async "a memory recalls with filters and forgets a source"({ room }) {
        const memory = await room.memory("m", { create: true });
        await memory.ingest("green tea", { source: "a", metadata: { user: "ada" }, at: new Date(0) });
        await memory.ingest("black tea", { source: "b" });
        for (const only of [{ source: "a" }, { metadata: { user: "ada" } }, { before: new Date(1) }]) {
            equal(await all(await memory.recall("tea", only), "text"), ["green tea"]);
        }
        for (const source of ["", []]) equal(await memory.recall("tea", { source }), []);
        equal([await memory.forgetSource("a"), await all(memory.sources())], [1, ["b"]]);
        await memory.upsert([{ entity_id: "x", name: "Ada" }]);
        equal(await memory.query("MATCH (e {name: $n}) RETURN e.entity_id AS id", { n: "Ada" }), [{ id: "x" }]);
        equal([await memory.forget("x"), await all(memory.records(), "name")], [1, ["black tea"]]);
        await memory.delete();
        equal(await all(room.memories()), []);
    },
};
