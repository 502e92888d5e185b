import { DocumentNotFound, HistoryGap, ToolFailed, ToolNotFound, ToolUnavailable } from "conclave-client";
import * as Y from "yjs";

import { all, equal, fails, next, range, until } from "./support.mjs";

export default {
    async "ten followers resume, and a late one learns of its gap"({ room, other, line, raw, parent }) {
        const after = await room.messages.post(1);
        const followers = range(10).map(() => room.messages.follow());
        for (const follower of followers) equal((await next(follower)).data, 1);
        await line("up");
        await other.messages.post(2);
        for (const message of await Promise.all(followers.map(next))) equal(message.data, 2);
        await raw.updateRoom({ name: parent, messageRetention: { maxMessages: 2n } });
        for (const data of [3, 4]) await other.messages.post(data);
        await until(async () => (await other.messages.last(5)).length === 2);
        const gap = await fails(next(room.messages.follow({ after })), HistoryGap);
        equal((await next(room.messages.follow({ after: gap.toRevision }))).data, 3);
        equal((await next(room.messages.follow())).data, 3);
        equal(await all(await room.messages.last(5), "data"), [3, 4]);
    },

    async "a participant stays and gets its messages across a lost connection"({ room, other, line }) {
        const people = room.presence.watch();
        equal(await next(people), []);
        const { name } = await room.presence.join({ attributes: { colour: "red" } });
        equal(await all(await next(people), "attributes"), [{ colour: "red" }]);
        const heard = next(room.messages.listen());
        await line("up");
        await room.state.put("is-back", true);
        await until(() => other.messages.send("psst", { to: [name] }));
        equal((await heard).data, "psst");
        await room.presence.leave();
        while ((await next(people)).length > 0);
        await room.presence.join();
        await room.close();
        await until(async () => (await all(other.presence.list())).length === 0);
    },

    async "a document merges offline edits, and follows its renaming and deletion"({ room, other, line, raw, parent }) {
        const doc = new Y.Doc();
        doc.getText().insert(0, "x".repeat(600_000));
        const mine = await room.document("notes", { doc });
        await mine.saved();
        const theirs = await other.document("notes");
        equal(theirs.doc.getText().length, 600_000);
        await line("down");
        doc.getText().delete(1, 599_999);
        theirs.doc.getText().insert(0, "a");
        await line("up");
        await until(() => [mine, theirs].every(({ doc }) => doc.getText().toString() === "ax"));

        mine.awareness.setLocalState({ cursor: 1 });
        await until(() => theirs.awareness.getStates().get(doc.clientID)?.cursor === 1);
        await raw.renameDocument({ name: `${parent}/documents/notes`, newName: `${parent}/documents/plan` });
        doc.getText().insert(0, "b");
        await mine.close();
        await until(() => theirs.doc.getText().toString() === "bax" && theirs.awareness.getStates().size === 1);
        const last = await room.document("plan");
        await theirs.delete();
        equal((await last.ended).reason, "DOCUMENT_NOT_FOUND");
        await fails(room.document("plan", { create: false }), DocumentNotFound);
        equal(await all(room.documents()), []);
    },

    async "a document saves the edits that follow a push with an unknown outcome"({ open, other, line }) {
        const room = await open({ retryForMs: 0 });
        const mine = await room.document("notes");
        const text = mine.doc.getText();
        // The session sends this edit before it notices the outage, and sends it again afterwards.
        await line("down");
        text.insert(0, "a");
        await fails(room.state.put("probe", 1), Error);
        // Together, these exceed the limit of one push.
        range(7).forEach(() => text.insert(1, "b".repeat(500_000)));
        await line("up");
        await mine.saved();
        equal((await other.document("notes")).doc.getText().length, 3_500_001);
    },

    async "a document pushes what the server lacks, also after earlier pushes"({ room, other }) {
        const mine = await room.document("notes");
        const text = mine.doc.getText();
        text.insert(0, "a");
        await mine.saved();
        // With this origin, the edit seems to come from the server, and leaves a gap there.
        mine.doc.transact(() => text.insert(1, "b"), mine);
        text.insert(2, "c");
        await mine.saved();
        equal((await other.document("notes")).doc.getText().toString(), "abc");
    },

    async "tools take large values, report errors, and run once across a lost connection"({ room, other, line }) {
        let runs = 0;
        const offer = await room.tools.offer("kit", {
            echo: (input) => input,
            gather: { inputStream: true, run: (inputs) => all(inputs) },
            fail: () => Promise.reject(new Error("no luck")),
            cut: () => line("up").then(() => ++runs),
        });
        const call = (tool, input) => other.tools.call("kit", tool, input);
        const large = range(200_000).join();
        equal(
            [(await call("echo", large)) === large, await call("echo"), await call("gather", 1)],
            [true, undefined, [1]],
        );
        await fails(call("fail"), ToolFailed, /no luck/);
        await fails(call("toString"), ToolNotFound);
        equal([await call("cut"), runs], [1, 1]);
        equal(await all(other.tools.list(), "name"), ["kit"]);
        await offer.withdraw();
        await fails(call("echo"), ToolUnavailable);
    },

    async "a tool's stream stays in order across a lost connection, and stops with its reader"({ room, other, line }) {
        let isStopped = false;
        async function* count() {
            try {
                for (let n = 0; ; n++) yield { n, padding: "x".repeat(50_000) };
            } finally {
                isStopped = true;
            }
        }
        await room.tools.offer("kit", { count });
        let expected = 0;
        for await (const { n } of other.tools.stream("kit", "count")) {
            equal(n, expected++);
            if (n === 1) await line("up");
            if (n === 60) break;
        }
        await until(() => isStopped);
    },
};
