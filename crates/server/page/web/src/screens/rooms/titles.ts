// Shows and finds rooms by the ids from which the libraries derive their names, such as `Org:42/Chat_7`.

import { roomName } from "conclave-client";
import type { Room } from "conclave-client/api";

import { shortName } from "../../data";

/** Length of the hash that ends the name of a room in a group. */
const ID_DIGITS = 24;

/** Returns a room's id, or else its name. Any writer can set the annotation, so it must lead to the name. */
export function titleOf({ name, annotations: { id } }: Pick<Room, "name" | "annotations">): string {
    return id && nameOf(id) === shortName(name) ? id : shortName(name);
}

/** Returns the filter for an annotation as `key=value`, a group such as `Org:42/`, an id, or a part of a name. */
export function searchFor(text: string): { annotations?: string[]; namePrefix?: string; nameContains?: string } {
    if (text.includes("=")) return { annotations: [text] };
    const part = text.replace(/^rooms\//, "");
    const name = part.includes("/") && nameOf(part);
    if (!name) return { nameContains: part.toLowerCase() };
    return { namePrefix: part.endsWith("/") ? name.slice(0, -ID_DIGITS) : name };
}

function nameOf(id: string): string | undefined {
    try {
        return roomName(id);
    } catch {
        return undefined;
    }
}
