import { FieldInvalid, RoomNotFound, ScopeMissing, connect, roomName, signToken } from "conclave-client";

import { all, equal, fails, newName, next, range } from "./support.mjs";

/** Runs `check` with a client whose token covers one new group, through the check's relay. */
function asUser(check) {
    return async (context) => {
        const [group, apiKey] = [`Org:${newName()}/`, await context.rig("key")];
        const scopes = ["rooms.list", "rooms.read", "rooms.write", "state"];
        const token = () => signToken("ada", scopes, { rooms: `${group}*`, apiKey });
        const user = connect({ address: context.address, token });
        const create = (chat, annotations) => user.room(group + chat, { create: true, annotations });
        const chats = (rooms) => rooms.map(({ id }) => id.replace(group, ""));
        await check({ ...context, user, group, create, chats }).finally(() => user.close());
    };
}

export default {
    async "a room that is created after many others connects at its first use, and only to itself"({ client, raw }) {
        const create = () => client.room(newName(), { create: true });
        await Promise.all(range(32).map(create));
        const [used, replaced] = [await create(), await create()];
        equal([used.status, await next(used.watchStatus())], ["connected", "connecting"]);
        equal(await used.state.add("n"), 1n);
        await client.deleteRoom(replaced.name);
        await raw.createRoom({ name: `rooms/${replaced.name}` });
        await fails(replaced.state.add("n"), RoomNotFound);
    },

    async "after many new rooms, an old one opens, also with a token that cannot create it"({ client, address, rig }) {
        const [apiKey, old] = [await rig("key"), await client.room(newName(), { create: true })];
        let mayCreate = true;
        const roomToken = () =>
            signToken("ada", mayCreate ? ["state", "rooms.write"] : ["state"], { rooms: "*", apiKey });
        const user = connect({ address, roomToken });
        const open = (name) => user.room(name, { create: true });
        try {
            await Promise.all(range(32).map(() => open(newName())));
            for (const [index, right] of [true, false].entries()) {
                await open(newName());
                mayCreate = right;
                equal(await (await open(old.name)).state.add("n"), BigInt(index + 1));
            }
            await fails(open(newName()), ScopeMissing);
        } finally {
            await user.close();
        }
    },

    "a user lists their rooms by id or activity, and by annotation": asUser(async (context) => {
        const { user, client, group, create, chats } = context;
        const [b] = [await create("B", { topic: "tea" }), await create("C", { topic: "cake" }), await create("A")];
        equal(chats(await all(user.rooms({ order: "id" }))), ["A", "B", "C"]);
        equal(chats(await all(client.rooms({ namePrefix: `${group}*`, order: "id", annotations: ["topic"] }))), [
            ..."BC",
        ]);
        equal(chats(await all(user.rooms({ annotations: ["topic=tea"] }))), ["B"]);
        await b.state.put("n", 1);
        const [latest] = await all(user.rooms({ order: "activity" }));
        equal([latest.id, Math.abs(latest.lastActivity - Date.now()) < 600_000], [`${group}B`, true]);
        await fails(all(user.rooms({ order: "size" })), FieldInvalid, /id, name or activity/);

        await Promise.all([b.annotate({ title: "Tea", topic: undefined }), b.annotate({ mood: "calm" })]);
        equal(Object.entries((await b.describe()).annotations).sort(), [
            ["id", `${group}B`],
            ["mood", "calm"],
            ["title", "Tea"],
        ]);
        await b.annotate({ id: `${group}A` });
        equal(await all(user.rooms({ annotations: ["mood"] }), "id"), [b.name]);
    }),

    "a watch of rooms follows changes through an outage, and a group is deleted": asUser(async (context) => {
        const { user, client, other, line, group, create, chats } = context;
        const lists = user.watchRooms({ order: "id", limit: 2 });
        const shows = async (...expected) => {
            while (String(chats(await next(lists))) !== String(expected));
        };
        equal(await next(lists), []);
        const [locked] = [await create("C"), await create("D"), await create("B")];
        await shows("B", "C");
        await line("up");
        await create("A");
        await shows("A", "B");

        await locked.lockDeletion();
        await fails(locked.unlockDeletion(), ScopeMissing);
        await fails(client.deleteRooms("Org:"), FieldInvalid);
        const { deletedCount, locked: left } = await user.deleteRooms(group);
        equal([deletedCount, left], [3n, [`rooms/${roomName(`${group}C`)}`]]);
        await shows("C");
        await other.describe();
        equal(await user.trash.restore({ room: `${group}D`, kind: "room" }), 1);
        await shows("C", "D");
        await fails(next(user.watchRooms({ limit: 0 })), FieldInvalid, /limit/);
    }),
};
