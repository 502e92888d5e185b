import { DeletionLocked, FieldInvalid, RoomExists, ScopeMissing, TrashEntryNotFound } from "conclave-client";
import { ConclaveError, signToken } from "conclave-client";

import { all, equal, fails, range } from "./support.mjs";

export default {
    async "a folder comes back with one call, without other deletions"({ room, other }) {
        const paths = range(130).map((n) => `a/${String(n).padStart(3, "0")}`);
        await Promise.all([...paths, "a/earlier", "a/meanwhile", "ab"].map((path) => room.files.write(path, path)));
        await room.files.delete("a/earlier");
        // Another participant deletes a file between the two commits.
        const commit = room.commit.bind(room);
        room.commit = (build) => commit(build).finally(() => other.files.delete("a/meanwhile"));
        const deletion = await room.files.deleteFolder("a");
        equal(await all(room.files.list(), "path"), ["ab"]);
        equal(await room.trash.restore(JSON.parse(JSON.stringify(deletion))), 130);
        equal(await all(room.files.list(), "path"), [...paths, "ab"]);
        equal(await room.files.text("a/129"), "a/129");
        await fails(room.trash.restore(deletion), TrashEntryNotFound);
        await fails(room.trash.restore(await room.files.deleteFolder("absent")), TrashEntryNotFound, /nothing/);
        await fails(room.files.deleteFolder("/"), FieldInvalid);
    },

    async "a restore replaces nothing, and says what stays in the trash"({ room }) {
        for (const path of ["a/1", "a/2"]) await room.files.write(path, "old");
        const deletion = await room.files.deleteFolder("a/");
        await room.files.write("a/2", "new");
        await fails(room.trash.restore(deletion), ConclaveError, /1 of the entries stay in the trash, such as a\/2/);
        const [entry] = await all(room.trash.list());
        equal(
            [entry.kind, entry.path, entry.sizeBytes, entry.expireTime - entry.deleteTime],
            ["file", "a/2", 3n, 6048e5],
        );
        await room.trash.restore(entry, { newPath: "a/3" });
        equal(await Promise.all(["a/1", "a/2", "a/3"].map((path) => room.files.text(path))), ["old", "new", "old"]);
    },

    async "a document, a database, a table and a memory come back"({ room }) {
        const notes = await room.document("notes");
        notes.doc.getText("text").insert(0, "kept");
        await notes.saved();
        const [bank, facts] = [
            await room.database("bank", { create: true }),
            await room.memory("facts", { create: true }),
        ];
        await bank.execute("CREATE TABLE t AS SELECT 7 AS n");
        await room.tables.insert("rows", [{ n: 8 }]);
        await facts.ingest("likes tea");
        const deletions = [
            await notes.delete(),
            await bank.delete(),
            await room.tables.drop("rows"),
            await facts.delete(),
        ];
        equal((await all(room.trash.list(), "kind")).sort(), ["database", "document", "memory", "table"]);
        equal(await all(room.trash.list({ kind: "table" }), "path"), ["rows"]);
        equal(await room.trash.restore(deletions.flat()), 4);
        equal((await room.document("notes")).doc.getText("text").toString(), "kept");
        equal(
            [await all(bank.query("SELECT n FROM t")), await all(room.tables.query("SELECT n FROM rows"))],
            [[{ n: 7 }], [{ n: 8 }]],
        );
        equal((await facts.recall("tea"))[0].text, "likes tea");
    },

    async "a room is locked, deleted, restored and purged"({ room, open, client, rig }) {
        const owner = await open({ token: await rig("key") });
        await room.state.put("n", 1);
        await room.lockDeletion();
        await fails(client.deleteRoom(room.id), DeletionLocked);
        await owner.unlockDeletion();
        const first = await room.delete();
        const second = await (await open()).delete();
        equal(await all(client.trash.list({ room: room.id }), "id"), [second[0].id, first[0].id]);
        equal(await all(client.trash.list({ room: room.id }), "roomId"), [room.id, room.id]);
        await fails(client.trash.restore(first, { newPath: "other" }), FieldInvalid, /own name/);
        await client.trash.restore(first);
        const back = await client.room(room.id);
        equal([back.uid, await back.state.get("n")], [room.uid, 1]);
        await fails(client.trash.restore(second), RoomExists);
        const admin = await open({ token: signToken("ada", ["admin"], { rooms: "*", apiKey: await rig("key") }) });
        await fails(admin.trash.purge(second), ScopeMissing);
        equal(await owner.trash.purge(second), 1);
        equal(await owner.delete({ purge: true }), []);
        equal(await all(client.trash.list({ room: room.id })), []);
    },

    async "a purge refuses a filter that selects too much by mistake"({ open, client, rig }) {
        const { files, trash } = await open({ token: await rig("key") });
        for (const path of "abc") await files.write(path, path);
        await files.deleteMany(["a", "b"]);
        await files.delete("c", { purge: true });
        for (const filter of [undefined, {}, { prefix: "a" }, { path: undefined }, { id: "" }, { kind: "files" }, [{}]])
            await fails(trash.purge(filter), FieldInvalid);
        await fails(client.trash.restore({ path: "a" }), FieldInvalid, /`room`/);
        equal(await all(trash.list({ since: new Date(Date.now() + 3_600_000) })), []);
        equal([await trash.purge([]), await trash.purge({ path: "a" }), await trash.purge({ all: true })], [0, 1, 1]);
    },
};
