// The places of the console, for the routes, the sidebar and Ctrl K.

import {
    Archive,
    Bot,
    Gauge,
    Hash,
    House,
    KeyRound,
    LayoutGrid,
    type LucideIcon,
    Network,
    ScrollText,
    Server,
    Trash2,
} from "lucide-react";

import { caller, can, onlyRoom, paths, project } from "../data";

export interface Place {
    label: string;
    icon: LucideIcon;
    to: string;
}

/** The scopes that read what the trash of a room can hold. */
const CONTENT_SCOPES = ["sync.read", "files.read", "tables.read", "sql.read", "memory.read"];

/** The tabs of a room, each with the scopes of which the caller needs one. */
const ROOM_TABS: Record<string, string[]> = {
    Overview: ["rooms.read"],
    Documents: ["sync.read"],
    Queues: ["queues.list"],
    State: ["state.read"],
    Messages: ["messaging.read"],
    Streams: ["streams.read"],
    Files: ["files.read"],
    Tables: ["tables.read", "sql.read"],
    Schedules: ["manage.read=schedules"],
    Services: ["manage.read=services"],
    Logs: ["manage.read=containers", "messaging.broadcast"],
    Webhooks: ["manage.read=webhooks"],
    Mailboxes: ["manage.read=mailboxes"],
    Routes: ["manage.read=routes"],
    Memories: ["memory.read"],
    Tools: ["calls.call"],
    Trash: CONTENT_SCOPES,
    People: ["messaging.list", "keys"],
    Settings: ["rooms.read", "secrets.read"],
};

export function roomTabs(): { id: string; label: string }[] {
    const allowed = Object.entries(ROOM_TABS).filter(([, scopes]) => scopes.some((scope) => can(scope)));
    return allowed.map(([label]) => ({ id: label === "Overview" ? "" : label.toLowerCase(), label }));
}

export function hasTeams(): boolean {
    return can("mesh") || can("mesh.watch");
}

/** Returns the places that the caller may open, by their group in the sidebar. */
export function places(): Record<"main" | "project" | "operator", Place[]> {
    const inProject = (label: string, icon: LucideIcon) => ({ label, icon, to: paths.project(label.toLowerCase()) });
    const onlyIf = (isAllowed: unknown, ...list: Place[]) => (isAllowed ? list : []);
    const room = onlyRoom();
    const seesTrash = project && !room && ["rooms.read", ...CONTENT_SCOPES].some((scope) => can(scope));
    return {
        main: [
            ...onlyIf(can("rooms.list"), { label: "Home", icon: House, to: paths.project() }),
            ...onlyIf((project && !room && roomTabs().length > 0) || can("rooms.list"), inProject("Rooms", LayoutGrid)),
            ...onlyIf(room, { label: room, icon: Hash, to: paths.room(room) }),
            ...onlyIf(hasTeams(), inProject("Teams", Bot)),
            ...onlyIf(project && !caller.room && can("manage.read=pools"), inProject("Pools", Network)),
            ...onlyIf(seesTrash, inProject("Trash", Trash2)),
        ],
        project: onlyIf(
            project && can("project"),
            inProject("Access", KeyRound),
            inProject("Usage", Gauge),
            inProject("Audit", ScrollText),
        ),
        operator: onlyIf(
            can("operator"),
            { label: "Cluster", icon: Server, to: paths.cluster() },
            { label: "Backups", icon: Archive, to: paths.cluster("backups") },
        ),
    };
}
