import { ConditionFailed, FieldInvalid, LockLost } from "conclave-client";

import { all, equal, fails, next, range, until } from "./support.mjs";

export default {
    async "values come back as they were written"({ room }) {
        for (const value of [
            null,
            0,
            "",
            "12",
            "<b>ü😀",
            { a: [1] },
            Uint8Array.of(49),
            new Uint8Array(),
            2n ** 53n + 1n,
        ]) {
            await room.state.put("key", value);
            equal(await room.state.get("key"), value);
        }
        equal(await room.state.add("key"), 2n ** 53n + 2n);
        await fails(room.state.put("key", 1, { ifAbsent: true }), ConditionFailed);
        equal([await room.state.delete("key"), await room.state.delete("key")], [true, false]);
    },

    async "an update keeps the expiry and the headers"({ room }) {
        await room.state.put("key", 1, { ttlMs: 600_000, headers: { owner: "ada" } });
        const { expireTime } = await room.state.entry("key");
        await room.state.update("key", (count) => count + 1);
        const entry = await room.state.entry("key");
        equal([entry.value, entry.expireTime.getTime(), entry.headers], [2, expireTime.getTime(), { owner: "ada" }]);
    },

    async "a watch is in key order, and updates in the order of their calls"({ room }) {
        const watch = room.state.watch();
        for (const key of ["b", "😀", "a", "\uff41", "ab"]) {
            await room.state.put(key, []);
            while (!(await next(watch)).has(key));
        }
        await Promise.all(range(8).map((n) => room.state.update("a", (old) => [...old, n])));
        equal(await room.state.get("a"), range(8));
        equal([...(await next(watch)).keys()], await all(room.state.list(), "key"));
    },

    async "a new key moves no entry of a large watch until the program asks for the order"({ room }) {
        const keys = range(400).map((n) => `k/${1000 + n}`);
        await Promise.all(keys.map((key) => room.state.put(key, key)));
        const watch = room.state.watch();
        const values = await next(watch);
        let moves = 0;
        values.delete = (key) => (moves++, Map.prototype.delete.call(values, key));
        const visited = (list) => (values.forEach((value) => list.push(value)), list);
        const reads = [values.keys, values.values, () => new Map(values).keys(), () => visited([])];
        for (const [index, read] of [...reads, () => new Map(values.entries()).keys()].entries()) {
            keys.unshift(`a/${9 - index}`);
            await room.state.put(keys[0], keys[0]);
            moves = 0;
            equal([(await next(watch)).get(keys[0]), values.size, moves], [keys[0], keys.length, 0]);
            equal([...read.call(values)], keys);
        }
    },

    async "concurrent updates all count"({ room, other }) {
        await Promise.all(range(10).map((index) => (index % 2 ? room : other).state.update("count", (n = 0) => n + 1)));
        equal(await room.state.get("count"), 10);
    },

    async "a watch shows a large snapshot and each commit whole"({ room, other }) {
        await Promise.all(range(6).map((index) => room.state.put(`a/${index}`, new Uint8Array(256 << 10))));
        const watch = room.state.watch("a/");
        const values = await next(watch);
        await other.commit((tx) => range(5).forEach((index) => tx.state.delete(`a/${index}`)));
        equal([await room.state.get("a/0"), values.size], [undefined, 6]);
        equal([...(await next(watch)).keys()], ["a/5"]);
    },

    async "lists have an order and a start, and a prefix can be deleted"({ room }) {
        await Promise.all([room.state.put("z", 0), ...range(300).map((n) => room.state.put(`k/${100 + n}`, n))]);
        equal(await all(room.state.list("k/", { reverse: true, startKey: "k/200", limit: 2 }), "value"), [100, 99]);
        await fails(room.state.deletePrefix(""), FieldInvalid, /all/);
        await Promise.all(range(1000).map((n) => room.state.put(`k/more/${n}`, n)));
        equal(await room.state.deletePrefix("k/"), 1300);
        equal(await all(room.state.list(), "key"), ["z"]);
    },

    async "a lock has one holder at a time, and is released after an error"({ room, other }) {
        await fails(
            room.lock("l", () => Promise.reject(new RangeError("own"))),
            RangeError,
        );
        equal(await room.state.get("locks/l"), undefined);
        const count = async (fence) => room.state.put("count", ((await room.state.get("count")) ?? 0) + 1, { fence });
        await Promise.all(range(6).map((index) => (index % 2 ? room : other).lock("l", count)));
        equal(await room.state.get("count"), 6);
    },

    async "a lock's holder that is cut off loses the lock and cannot write"({ room, other, line }) {
        const work = async (fence) => {
            await line("down");
            await until(() => fence.signal.aborted);
            await other.lock("l", async () => {
                await line("up");
                await fails(room.state.put("report", 1, { fence }), LockLost);
            });
        };
        await fails(room.lock("l", work, { ttlMs: 300 }), LockLost);
        equal(await room.state.get("report"), undefined);
    },
};
