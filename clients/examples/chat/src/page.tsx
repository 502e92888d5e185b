// The user's list of chats, and the chat that the page's address names. Each chat is a room in the user's group.

import { type Client, type Deletion, connect } from "conclave-client";
import { RoomProvider, useRooms } from "conclave-client/react";
import { type ReactNode, useState } from "react";
import { createRoot } from "react-dom/client";

import { Chat } from "./chat.js";
import { Shared } from "./shared.js";

function Chats({ client, current }: { client: Client; current: string }): ReactNode {
    const chats = useRooms(client, { order: "activity", annotations: ["title"] });
    const [deletion, setDeletion] = useState<Deletion>();
    function remove(id: string): void {
        if (id === current) location.hash = "";
        client.deleteRoom(id).then(setDeletion, alert);
    }
    const undo = (): unknown => client.trash.restore(deletion!).then(() => setDeletion(undefined), alert);
    return (
        <nav>
            <a href="#">New chat</a>
            {chats?.map(({ id, annotations: { title } }) => (
                <div key={id} aria-current={id === current}>
                    <a href={`#${id.split("/")[1]}`}>{title}</a>
                    <button aria-label={`Delete ${title}`} onClick={() => remove(id)} children="×" />
                </div>
            ))}
            {deletion && <button onClick={undo}>Undo</button>}
        </nav>
    );
}

const signIn = async (): Promise<Record<"address" | "group" | "token", string>> =>
    (await fetch("/token", { method: "POST" })).json();

signIn().then(({ address, group }) => {
    const client = connect({ address, token: async () => (await signIn()).token });
    const root = createRoot(document.querySelector("#app")!, { onUncaughtError: (error) => alert(error) });
    function render(): void {
        if (!location.hash) history.replaceState(null, "", `#${crypto.randomUUID()}`);
        const id = `${group}/${location.hash.slice(1)}`;
        root.render(
            <>
                <Chats client={client} current={id} />
                <RoomProvider client={client} name={id} create>
                    <Chat />
                    <Shared />
                </RoomProvider>
            </>,
        );
    }
    addEventListener("hashchange", render);
    render();
}, alert);
