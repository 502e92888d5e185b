// Checks the types of all hooks, and their first rendering. Their effects run only in a browser.

import { equal } from "node:assert/strict";
import { createRequire } from "node:module";
import type { Room, Status } from "conclave-client";
import * as hooks from "conclave-client/react";
import { type ReactNode, createElement } from "react";

// The library's packages include no types for react-dom.
const server: { renderToStaticMarkup(node: ReactNode): string } = createRequire(import.meta.url)("react-dom/server");

function Game(): ReactNode {
    const room: Room = hooks.useRoom();
    const [phase, setPhase, isLoaded] = hooks.useEntry<string>("game/phase");
    const texts: (string | undefined)[] = [
        room.name,
        isLoaded ? phase : "loading",
        hooks.useEntries<string>("game/")?.get("game/map"),
        hooks.useParticipants()[0]?.name,
        hooks.usePresence({ colour: "red" })?.name,
        hooks.useMessages<string>(20)[0]?.data,
        hooks.useDocument("notes")?.doc.getText().toString(),
        hooks.useLatest((signal) => room.messages.follow({ signal }), [room])?.type,
    ];
    return createElement("button", { onClick: () => setPhase((old = "") => `${old}!`) }, texts.join(" ").trim());
}

export function Connection(): Status {
    return hooks.useStatus();
}

export function render(room: Room): void {
    const page = createElement(hooks.RoomProvider, { room }, createElement(Game));
    equal(server.renderToStaticMarkup(page), `<button>${room.name} loading</button>`);
}

function Answer({ id }: { id: string }): ReactNode {
    const { text, values, state, error } = hooks.useStream<number>(`answers/${id}`, { job: id });
    const progress: string | undefined = hooks.useJob<number, string>(id)?.progress;
    const counts = [values.length, hooks.useFiles("a/").length];
    return createElement("p", null, [state, text, error, progress, ...counts].join(""));
}

export function renderJob(room: Room): void {
    const page = createElement(hooks.RoomProvider, { room }, createElement(Answer, { id: "prompts-1" }));
    equal(server.renderToStaticMarkup(page), "<p>waiting00</p>");
}
