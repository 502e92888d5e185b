// Ctrl K: finds screens, names and the actions of the current screen.

import { ArrowRight, Braces, FileText, Layers, LogOut, type LucideIcon, Search, SunMoon, Zap } from "lucide-react";
import { type KeyboardEvent, useState } from "react";

import {
    can,
    client,
    navigate,
    paths,
    shortName,
    signOut,
    useCall,
    useDebounced,
    useNextPage,
    usePages,
    usePins,
    useRead,
    useSegments,
} from "../data";
import { useStore } from "../data/store";
import { Button, Modal, offeredActions } from "../ui";
import { type Place, hasTeams, places, roomTabs } from "./places";
import { placeOf } from "./Sidebar";
import { useTheme } from "./theme";

interface Choice {
    label: string;
    icon: LucideIcon;
    kind: string;
    start(): void;
}

const MAX_CHOICES = 40;
const ROOM_NAME_PART = /^[a-z0-9-]{0,63}$/;
const idOf = (choice?: Choice) => choice && encodeURIComponent(`${choice.kind} ${choice.label}`);
const visit = (kind: string, place: Place): Choice => ({ ...place, kind, start: () => navigate(place.to) });
const reveal = (option: HTMLElement | null) => void option?.scrollIntoView({ block: "nearest" });

export function Palette({ onClose }: { onClose(): void }) {
    const [text, setText] = useState("");
    const [activeId, setActiveId] = useState<string>();
    const settled = useDebounced(text.trim(), 120);
    const choices = ranked(
        [...useActions(), ...useProjectNames(settled), ...useRoomNames(settled), ...useCommands()],
        text,
    );
    const active = choices.find((choice) => idOf(choice) === activeId) ?? choices[0];
    const choose = (choice: Choice) => {
        onClose();
        choice.start();
    };
    const onKeyDown = (event: KeyboardEvent) => {
        const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
        if (step === undefined || !active) return;
        event.preventDefault();
        if (step === 0) choose(active);
        else setActiveId(idOf(choices.at((choices.indexOf(active) + step) % choices.length)));
    };
    return (
        <Modal label="Go to" className="palette" closedby="any" onClose={onClose}>
            <div className="card-head">
                <Search />
                <input
                    role="combobox"
                    aria-label="Go to"
                    aria-expanded={Boolean(active)}
                    aria-controls="choices"
                    aria-activedescendant={idOf(active)}
                    placeholder="Room, team, queue, key or action"
                    value={text}
                    onChange={({ target }) => setText(target.value)}
                    onInput={() => setActiveId(undefined)}
                    onKeyDown={onKeyDown}
                />
                <Button variant="quiet" small title="Close" onClick={onClose}>
                    <kbd>Esc</kbd>
                </Button>
            </div>
            <div id="choices" role="listbox" aria-label="Results" hidden={!active}>
                {choices.map((choice) => (
                    <div
                        key={idOf(choice)}
                        id={idOf(choice)}
                        ref={choice === active ? reveal : null}
                        role="option"
                        className="nav-item"
                        aria-selected={choice === active}
                        onClick={() => choose(choice)}
                    >
                        <choice.icon />
                        <span className="grow clip">{choice.label}</span>{" "}
                        <span className="muted small">{choice.kind}</span>
                    </div>
                ))}
            </div>
            {!active && <div className="empty muted">Nothing has this name.</div>}
        </Modal>
    );
}

/** Returns the matching choices without duplicates: whole names first, and then by the place of the match. */
function ranked(choices: Choice[], text: string): Choice[] {
    const wanted = text.trim().toLowerCase();
    const rank = ({ label }: Choice) => (label.toLowerCase() === wanted ? -1 : label.toLowerCase().indexOf(wanted));
    const matching = choices.filter(({ label }) => label.toLowerCase().includes(wanted));
    return [...new Map(matching.map((choice) => [idOf(choice), choice])).values()]
        .sort((a, b) => rank(a) - rank(b))
        .slice(0, MAX_CHOICES);
}

function useActions(): Choice[] {
    return useStore(offeredActions).map((action) => ({ ...action, icon: Zap, kind: "Action" }));
}

function useCommands(): Choice[] {
    const { other, toggle } = useTheme();
    return [
        ...Object.values(places())
            .flat()
            .map((place) => visit("Screen", place)),
        { label: `Switch to the ${other} theme`, icon: SunMoon, kind: "Action", start: toggle },
        { label: "Sign out", icon: LogOut, kind: "Action", start: signOut },
    ];
}

function useProjectNames(text: string): Choice[] {
    const nameContains = text.toLowerCase();
    const isName = ROOM_NAME_PART.test(nameContains);
    const enabled = isName && can("rooms.list");
    const request = { nameContains, pageSize: 10, returnPartialSuccess: true };
    const rooms = usePages("listRooms", request, (page) => page.rooms, { enabled, keep: true });
    useNextPage(rooms, enabled && rooms.rows.length < 10);
    const teams = useRead(["team names"], () => client.teams.list(), { enabled: hasTeams() }).data ?? [];
    const roomNames = rooms.rows
        .filter(({ annotations }) => !("mesh" in annotations))
        .map(({ name }) => shortName(name));
    // A room that the caller cannot list can still be opened by its name.
    const isUnlisted = !enabled || rooms.data?.some((page) => page.unreachable.length > 0);
    if (text && isName && isUnlisted && !roomNames.includes(nameContains)) roomNames.push(nameContains);
    return [
        ...usePins().pins.map((pin) => visit(pin.kind === "room" ? "Room" : "Team", placeOf(pin))),
        ...roomNames.map((name) => visit("Room", placeOf({ kind: "room", name }))),
        ...teams.map(({ name }) => visit("Team", placeOf({ kind: "team", name }))),
    ];
}

function useRoomNames(prefix: string): Choice[] {
    const [, , screen, name] = useSegments();
    const room = screen === "rooms" && name;
    const parent = `rooms/${room}`;
    const given = (scope: string) => ({ enabled: Boolean(room && prefix) && can(scope) });
    const queues = useCall("listQueues", { parent, pageSize: 1000 }, given("queues.list")).data?.queues ?? [];
    const documents = useCall("listDocuments", { parent, pageSize: 1000 }, given("sync.read")).data?.documents ?? [];
    const entries =
        useCall("listEntries", { parent, prefix, pageSize: 10, keysOnly: true }, given("state.read")).data?.entries ??
        [];
    if (!room) return [];
    const names = (list: { name: string }[]) => list.map(({ name }) => shortName(name));
    return [
        ...names(queues).map((label) => visit("Queue", { label, icon: Layers, to: paths.queue(room, label) })),
        ...names(documents).map((path) =>
            visit("Document", { label: path, icon: FileText, to: paths.room(room, "documents", { path }) }),
        ),
        ...entries.map(({ key }) => visit("Key", { label: key, icon: Braces, to: paths.room(room, "state", { key }) })),
        ...roomTabs().map(({ id, label }) =>
            visit(`in ${room}`, { label, icon: ArrowRight, to: paths.room(room, id) }),
        ),
    ];
}
