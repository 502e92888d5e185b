import {
    ConnectionFailed,
    FieldInvalid,
    LeaseLost,
    OutcomeUnknown,
    RoomNotFound,
    ScopeMissing,
    TokenInvalid,
} from "conclave-client";

import { all, equal, fails, next, range, until } from "./support.mjs";

export default {
    async "a watch passes a gap and the expiry of its token"({ other, open, rig, raw, parent }) {
        await raw.updateStateLimits({ parent, limits: { maxChanges: 1n } });
        await other.state.put("config/old", 1);
        let hasSeenOld = false;
        let short;
        const token = async () => {
            if (!hasSeenOld || room.status === "connected") return (short ??= rig("token", "--expires", "3s"));
            await other.state.delete("config/old");
            for (const key of ["config/new", "other", "other"]) await other.state.put(key, 2);
            return rig("token");
        };
        const room = await open({ token });
        const watch = room.state.watch("config/");
        equal(await next(watch), [["config/old", 1]]);
        hasSeenOld = true;
        equal(await next(watch), [["config/new", 2]]);
    },

    async "a lost lease cancels the handler, whose writes do not count"({ room, other, line }) {
        await room.queue("jobs").send(1);
        const errors = [];
        const handle = async (job, tx) => {
            tx.state.add("effects");
            if (job.attempt > 1) return;
            await line("down");
            await until(() => job.signal.aborted);
            await line("up");
        };
        void room.queue("jobs").work(handle, { leaseMs: 1000, onError: (error) => errors.push(error) });
        await until(() => other.state.get("effects"));
        equal([errors[0] instanceof LeaseLost, await other.state.get("effects")], [true, 1]);
    },

    async "writes whose answers are lost happen once and in order"({ room, other, line, raw, parent }) {
        const add = () => raw.addToEntry({ name: `${parent}/state/unary`, delta: 1n });
        await add();
        await line("deaf");
        // These are more writes than the session's window holds.
        const [unary, ...sums] = [add(), ...range(1100).map(() => room.state.add("count"))];
        await until(async () => (await other.state.get("count")) && (await other.state.get("unary")) === 2);
        await line("up");
        equal(
            await Promise.all(sums),
            range(1100).map((index) => BigInt(index + 1)),
        );
        equal((await unary).sum, 2n);
    },

    async "a long outage tells sent writes from unsent ones, and the room recovers"({ other, open, line }) {
        const room = await open({ retryForMs: 0 });
        await line("deaf");
        const sent = fails(room.state.add("count"), OutcomeUnknown);
        await until(() => other.state.get("count"));
        await line("down");
        await sent;
        await fails(room.state.add("count"), ConnectionFailed);
        await line("up");
        await until(() => room.status === "connected");
        equal(await room.state.add("count"), 2n);
    },

    async "a wrong address, token or scope fails with the remedy"({ open, line, rig }) {
        await fails(open({ token: "wrong" }), TokenInvalid, /conclave token create/);
        await fails(open({ token: "two\nlines" }), TokenInvalid, /CONCLAVE_TOKEN/);
        await fails((async () => open({ address: "127.0.0.1:port" }))(), FieldInvalid, /must be a URL/);
        const limited = await open({ token: await rig("token", "--scope", "queues.send") });
        await fails(
            limited.queue("jobs").work(() => {}),
            ScopeMissing,
            /queues.receive/,
        );
        await fails(next(limited.state.watch()), ScopeMissing, /state/);
        await line("down");
        await fails(open(), ConnectionFailed, /CONCLAVE_ADDRESS/);
    },

    async "closing a room ends its loops, and deleting it fails those of others"({ room, other }) {
        await room.messages.post(1);
        const loops = [room.state.watch(), room.messages.follow(), room.presence.watch(), room.watchStatus()];
        await Promise.all(loops.map(next));
        const ends = Promise.all(loops.map((loop) => all(loop)));
        const failure = fails(all(other.state.watch()), RoomNotFound);
        await room.delete();
        equal(await ends, [[], [], [], []]);
        await failure;
    },
};
