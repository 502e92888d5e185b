// Locks the open room against its deletion, or unlocks it.

import { Lock as LockIcon, LockOpen } from "lucide-react";

import { cli, raw, useRoom } from "../../data";
import { Action } from "../../ui";

/** The keys close an open dialog if another person changes the lock, because its button would do the opposite. */
export function Lock({ locked }: { locked: boolean }) {
    const { room, parent: name } = useRoom();
    return locked ? (
        <Action
            key="unlock"
            label="Unlock room…"
            icon={LockOpen}
            scope={["rooms.write", "purge"]}
            done="Room unlocked"
            command={cli("rooms", "unlock", room)}
            run={() => raw.lockRoom({ name, unlock: true })}
        >
            Any credential with the scope rooms.write can then delete {room}.
        </Action>
    ) : (
        <Action
            key="lock"
            label="Lock room…"
            icon={LockIcon}
            scope="rooms.write"
            done="Room locked"
            command={cli("rooms", "lock", room)}
            run={() => raw.lockRoom({ name })}
        >
            A locked room cannot be deleted, but its content can. Unlocking it needs the scope purge.
        </Action>
    );
}
