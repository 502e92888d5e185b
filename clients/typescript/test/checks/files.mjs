import { ConditionFailed, FileNotFound } from "conclave-client";

import { all, equal, fails, next, range } from "./support.mjs";

export default {
    async "a large file survives a lost connection, and a reader keeps its version"({ room, line }) {
        const text = range(700_000).join();
        const onProgress = (bytes) => bytes === 256 << 10 && line("up");
        const file = await room.files.write("a/big.csv", new Blob([text], { type: "text/csv" }), { onProgress });
        equal([file.sizeBytes, file.contentType], [BigInt(text.length), "text/csv"]);
        equal(new TextDecoder().decode(await room.files.read("a/big.csv", { offset: 2, length: 3 })), "1,2");
        const across = await room.files.read("a/big.csv", { offset: 7, length: 3 << 20 });
        equal(new TextDecoder().decode(across) === text.slice(7, 7 + (3 << 20)), true);
        equal((await room.files.read("a/big.csv", { offset: text.length - 2, length: 9 })).length, 2);
        const stream = room.files.stream("a/big.csv");
        const first = await next(stream);
        await room.files.write("a/big.csv", "");
        equal((await new Blob([first, ...(await all(stream))]).text()) === text, true);
        equal(await room.files.text("a/big.csv"), "");
    },

    async "files are listed, moved, deleted and watched"({ room }) {
        const { revision, etag } = await room.files.write("a", "one");
        await fails(room.files.write("a", "two", { ifAbsent: true }), ConditionFailed);
        await room.files.move("a", "b/c");
        equal(await all(room.files.list("b/"), "path"), ["b/c"]);
        equal([await room.files.delete("b/c", { ifEtag: etag }), await room.files.stat("b/c")], [true, undefined]);
        await fails(room.files.read("a"), FileNotFound);
        const changes = room.files.watch("", { after: revision });
        equal([(await next(changes)).newPath, (await next(changes)).kind], ["b/c", "deleted"]);
    },

    async "a source that fails leaves no file and no upload"({ room, raw, parent }) {
        async function* broken() {
            yield new Uint8Array(300 << 10);
            throw new RangeError("own");
        }
        await fails(room.files.write("a", broken()), RangeError);
        const { fileCount, uploadCount } = await raw.describeFiles({ parent });
        equal([fileCount, uploadCount], [0n, 0n]);
    },
};
