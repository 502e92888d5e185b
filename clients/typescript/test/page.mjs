// The page of browser.test.mjs: the checks, the React example of the docs, and the hooks that it does not use.

import { SignedOut, connect, signToken } from "conclave-client";
import { RoomProvider, useDocument, useEntries, useEntry, useRooms, useStatus } from "conclave-client/react";
import { Component, StrictMode, createElement as element } from "react";
import { createRoot } from "react-dom/client";

import { runCheck } from "./checks.mjs";
import { Chat } from "./examples/docs-ai-sdk-md.tsx";
import { Game } from "./examples/docs-typescript-md.tsx";

function Summary() {
    return element("output", null, `${useStatus()} ${useEntries("game/")?.size} ${useDocument("notes")?.path}`);
}

window.runCheck = (name) => runCheck(name, window.rig);
window.addTogether = async (settings, name, count) => {
    const { raw } = connect(settings);
    await raw.createRoom({ name: `rooms/${name}` });
    const add = async () => Number((await raw.addToEntry({ name: `rooms/${name}/state/n`, delta: 1n })).sum);
    return Promise.all(Array.from({ length: count }, add));
};
window.enter = async (settings, name) => {
    window.room = await connect(settings).room(name);
    await window.room.presence.join({ leaseMs: 300_000 });
};
window.renderChat = async (settings, name) => {
    const room = await connect(settings).room(name);
    window.root = createRoot(document.querySelector("main"));
    window.root.render(element(StrictMode, null, element(RoomProvider, { room }, element(Chat))));
};
window.render = async (settings, name) => {
    const room = await connect(settings).room(name, { create: true });
    const summary = element(RoomProvider, { room }, element(Summary));
    window.root = createRoot(document.querySelector("main"));
    window.root.render(element(StrictMode, null, element(RoomProvider, { room }, element(Game)), summary));
};

function List() {
    const [list = [], set, isLoaded] = useEntry("list");
    const entries = useEntries();
    window.set = set;
    if (window.shown.at(-1) !== list.join("")) window.shown.push(list.join(""));
    return isLoaded && `list ${list.join("")} of ${entries?.size}`;
}

class Boundary extends Component {
    state = {};
    static getDerivedStateFromError = (error) => ({ error });
    render = () => this.state.error?.name ?? this.props.children;
}

window.startChats = (address, apiKey) => {
    const roomToken = (room) => {
        if (window.isSignedOut) throw new SignedOut();
        return signToken("ada", ["rooms.write", "state"], { room, ttlMs: 5000, apiKey });
    };
    const client = connect({ address, roomToken });
    const root = createRoot(document.querySelector("main"));
    window.shown = [];
    window.visit = (name) => {
        const provider = element(RoomProvider, { client, name, create: true, fallback: "opening" }, element(List));
        root.render(element(StrictMode, null, element(Boundary, null, provider)));
    };
};

function Rooms({ client }) {
    return `rooms: ${useRooms(client, { order: "id" })?.map(({ id }) => id.split("/")[1]) ?? "loading"}`;
}

window.renderRooms = (settings) =>
    createRoot(document.querySelector("main")).render(
        element(StrictMode, null, element(Rooms, { client: connect(settings) })),
    );
