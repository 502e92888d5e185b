import {
    CallTimeout,
    FieldInvalid,
    ScopeMissing,
    SignedOut,
    TokenExpired,
    TokenUnavailable,
    connect,
    signToken,
} from "conclave-client";

import live from "./live.mjs";
import { all, equal, fails, next, range, until } from "./support.mjs";

async function signer(rig) {
    const apiKey = await rig("key");
    return (ttlMs) => signToken("ada", ["admin"], { rooms: "*", ttlMs, apiKey });
}

const never = () => new Promise(() => {});

export default {
    async "behind nginx, a stream, a call and the status do not notice an expiry"({ other, open, rig }) {
        const sign = await signer(rig);
        const room = await open({ address: await rig("nginx"), token: () => sign(5000) });
        const statuses = all(room.watchStatus());
        const expiry = fails(all((await open({ token: sign(5000) })).watchStatus()), TokenExpired);
        await other.tools.offer("model", {
            async *answer() {
                yield 1;
                await expiry;
                yield 2;
            },
        });
        equal(await Promise.all([all(room.tools.stream("model", "answer")), room.tools.call("model", "answer")]), [
            [1, 2],
            2,
        ]);
        await room.files.write("large", "x".repeat(3 << 20));
        equal((await room.files.text("large")).length, 3 << 20);
        await room.close();
        equal(await statuses, ["connected"]);
    },

    async "with a token function, calls also outlast the caller's connection"({ room, open, line, rig }) {
        const other = await open({ token: await signer(rig) });
        for (const [name, check] of Object.entries(live)) if (name.includes("tool")) await check({ room, other, line });
        await room.tools.offer("slow", { never });
        await fails(other.tools.call("slow", "never", 1, { timeoutMs: 50 }), CallTimeout);
    },

    async "watches share renewals, outlast their failures, and end at a sign-out"({ other, open, rig }) {
        const sign = await signer(rig);
        let [cached, calls, isSignedOut] = [undefined, 0, false];
        const old = () => (cached ??= sign(3000));
        const steps = [old, () => Promise.reject(new Error("502")), never, old, old, () => "Unauthorized"];
        const token = () => {
            if (isSignedOut) throw new SignedOut();
            return steps[calls++]?.() ?? sign(5000);
        };
        const room = await open({ token, retryForMs: 2000 });
        const followers = range(10).map(() => next(room.messages.follow()));
        const end = fails(all(room.watchStatus()), SignedOut);
        await until(() => calls > steps.length);
        await other.messages.post(1);
        equal(
            (await Promise.all(followers)).map(({ data }) => data),
            Array(10).fill(1),
        );
        isSignedOut = true;
        await end;
        equal([calls < 16, room.status], [true, "closed"]);
        await fails(open({ token: never, retryForMs: 0 }), TokenUnavailable, /no result/);
    },

    async "each room can have its own token, by the application's id"({ room, rig }) {
        const [{ address }, apiKey, id] = [await rig("settings"), await rig("key"), `Org:${room.name}/Chat_7`];
        const sign = (room) => signToken(42, ["rooms.write", "state"], { room, apiKey });
        const clients = [connect({ address, roomToken: sign }), connect({ address, token: sign(id) })];
        try {
            for (const each of [id, id.toLowerCase()]) {
                const chat = await clients[0].room(each, { create: true });
                equal([chat.id, await chat.state.add("visits")], [each, 1n]);
                await fails(chat.messages.post(1), ScopeMissing);
                await fails((async () => sign(chat.name))(), FieldInvalid, /derived name/);
            }
            await fails(clients[1].room(id.toLowerCase()), ScopeMissing);
        } finally {
            await Promise.all(clients.map((client) => client.close()));
        }
    },
};
