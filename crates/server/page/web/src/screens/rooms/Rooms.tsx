// The rooms of a project. The cluster searches them, so the screen never needs the whole list.

import { type Room, RoomOrder, type RoomSummary } from "conclave-client/api";
import { Bot, Hash, LayoutGrid, Lock, Pin, PinOff } from "lucide-react";
import { useState } from "react";

import {
    caller,
    can,
    cli,
    formatBytes,
    formatNumber,
    navigate,
    onlyRoom,
    paths,
    plural,
    shortName,
    useDebounced,
    useParam,
    usePins,
} from "../../data";
import {
    Ago,
    Button,
    Card,
    type Column,
    Empty,
    Filter,
    Icon,
    Link,
    Page,
    Segmented,
    Select,
    Table,
    TextField,
} from "../../ui";
import { ProblemBadge } from "../home/ProblemBadge";
import { CreateRoom } from "./CreateRoom";
import { searchFor, titleOf } from "./titles";
import { Unreachable } from "./Unreachable";
import { useRooms } from "./useRooms";

const SHOWS = [
    { id: "all", label: "All" },
    { id: "problems", label: "With problems" },
];
const ORDERS = [
    { id: "name", label: "By name" },
    { id: "activity", label: "By last activity" },
];
const CODE = {
    Shell: cli("rooms", "create", "hello"),
    TypeScript: 'const room = await client.room("hello", { create: true });',
    Python: 'room = await client.room("hello", create=True)',
};
const COLUMNS: Column<Room>[] = [
    {
        title: "Room",
        cell: (room) => (
            <span className="inline">
                <Icon icon={"mesh" in room.annotations ? Bot : Hash} />
                <Link className="clip" to={paths.room(shortName(room.name))}>
                    {titleOf(room)}
                </Link>
                {room.locked && <Icon icon={Lock} label="Locked against deletion" />}
            </span>
        ),
    },
    { title: "Problems", cell: (room) => <Problems room={room} /> },
    {
        title: "Content",
        cell: ({ summary }) => summary && contentOf(summary),
        width: "1.7fr",
        className: "muted",
        wideOnly: true,
    },
    {
        title: "People",
        cell: ({ summary }) => formatNumber(summary?.participantCount),
        width: 52,
        align: "right",
        wideOnly: true,
    },
    {
        title: "Size",
        cell: ({ summary }) => summary && formatBytes(summary.storedBytes),
        width: 84,
        align: "right",
        wideOnly: true,
    },
    {
        title: "Last activity",
        cell: ({ summary, activityTime }) => <Ago time={activityTime ?? summary?.lastActivityTime} />,
        width: 96,
        align: "right",
        className: "muted",
        wideOnly: true,
    },
    { title: "", cell: ({ name }) => <PinButton room={shortName(name)} />, width: 28 },
];

export default function Rooms() {
    return onlyRoom() || can("rooms.list") ? <RoomList /> : <OpenByName />;
}

function OpenByName() {
    const [name, setName] = useState("");
    const form = (
        <form
            className="inline"
            onSubmit={(event) => {
                event.preventDefault();
                navigate(paths.room(name.trim()));
            }}
        >
            <TextField
                bare
                required
                label="Name of the room"
                placeholder="Name of the room"
                value={name}
                onChange={setName}
            />
            <Button type="submit">Open</Button>
        </form>
    );
    return (
        <Page title="Rooms" actions={<CreateRoom />}>
            <Card fill>
                <Empty icon={LayoutGrid} title="Open a room by its name" actions={form}>
                    The list needs the scope rooms.list.
                </Empty>
            </Card>
        </Page>
    );
}

function RoomList() {
    const [typed, setTyped] = useParam("q");
    const [show, setShow] = useParam("show", "all");
    const [order, setOrder] = useParam("order", "name");
    const text = useDebounced(typed).trim();
    const problemsOnly = show === "problems";
    // The order of ids reads every room that the credential covers, which is cheap only for a group.
    const byName = caller.room ? RoomOrder.ID : RoomOrder.NAME;
    const rooms = useRooms({ problemsOnly, ...searchFor(text) }, order === "activity" ? RoomOrder.ACTIVITY : byName);
    const title = !rooms.data
        ? "Rooms"
        : rooms.hasMore
          ? `First ${plural(rooms.rows.length, "room")}`
          : plural(rooms.rows.length, "room");
    const none = (
        <Empty icon={LayoutGrid} title="No rooms yet" code={CODE}>
            A room holds the queues, state, documents and messages of one piece of work.
        </Empty>
    );
    return (
        <Page title="Rooms" live actions={<CreateRoom />}>
            <Unreachable shards={rooms.unreachable} />
            <Card
                fill
                title={title}
                actions={
                    <>
                        <Segmented label="Show" options={SHOWS} value={show} onChange={setShow} />
                        <Select bare label="Order" options={ORDERS} value={order} onChange={setOrder} />
                        <Filter label="Search rooms" value={typed} onChange={setTyped} />
                    </>
                }
            >
                <Table
                    label="Rooms"
                    read={rooms}
                    rows={rooms.rows}
                    keyOf={({ name }) => name}
                    columns={COLUMNS}
                    onOpen={({ name }) => navigate(paths.room(shortName(name)))}
                    empty={
                        rooms.unreachable.length > 0
                            ? "The other shards have no such room."
                            : text
                              ? "No room matches. Search for a part of a name, a group such as Org:42/, or an annotation as key=value."
                              : problemsOnly
                                ? "No room has a problem."
                                : none
                    }
                />
            </Card>
        </Page>
    );
}

function Problems({ room: { name, summary } }: { room: Room }) {
    const [worst, ...others] = summary?.problems ?? [];
    if (!worst) return <span className="muted">–</span>;
    return (
        <span className="inline">
            <ProblemBadge room={shortName(name)} problem={worst} />
            {others.length > 0 && <span className="muted small wide-only">+{others.length}</span>}
        </span>
    );
}

function PinButton({ room }: { room: string }) {
    const pins = usePins();
    const isPinned = pins.isPinned("room", room);
    return (
        <Button
            variant="quiet"
            small
            icon={isPinned ? PinOff : Pin}
            label={`${isPinned ? "Unpin" : "Pin"} ${room}`}
            onClick={() => pins.toggle("room", room)}
        />
    );
}

function contentOf(summary: RoomSummary): string {
    const counts = {
        queue: summary.queueCount,
        document: summary.documentCount,
        key: summary.entryCount,
        message: summary.messageCount,
        file: summary.fileCount,
    };
    return (
        Object.entries(counts)
            .flatMap(([kind, count]) => (count ? plural(count, kind) : []))
            .join(" · ") || "–"
    );
}
