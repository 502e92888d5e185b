// The log entries that agents write while the screen is open.

import { Radio } from "lucide-react";
import { useEffect, useState } from "react";

import { can, formatClock, formatDateTime, preview, useParam, useRoom } from "../../data";
import { Badge, Card, type Column, Empty, Failure, Filter, Loading, Table, type Tone, ValueView } from "../../ui";
import { type Entry, followEntries } from "./follow";

const MAX_ENTRIES = 2000;
const DRAW_MS = 100;
const EXAMPLE = `# With MeshAgent's Python SDK
await room.developer.log(type="info", data={"message": "Hello"})`;
const TONES = new Map<string, Tone>([
    ["warn", "warn"],
    ["warning", "warn"],
    ["error", "bad"],
    ["critical", "bad"],
]);
const keyOf = (entry: Entry) => String(entry.number);
const COLUMNS: Column<Entry>[] = [
    {
        title: "Time",
        width: 62,
        className: "muted",
        wideOnly: true,
        cell: ({ time }) => <time title={formatDateTime(time)}>{formatClock(time)}</time>,
    },
    { title: "Type", width: 90, cell: ({ type }) => <Badge tone={TONES.get(type)}>{type}</Badge> },
    { title: "Entry", className: "mono", cell: ({ text }) => preview(text, 240) },
];

export function Entries() {
    const { room } = useRoom();
    const [filter, setFilter] = useParam("q");
    const [opened, open] = useState("");
    const [entries, setEntries] = useState<Entry[]>([]);
    const [isLive, setLive] = useState<boolean>();
    const missing = ["messaging.read", "messaging.broadcast"].find((scope) => !can(scope));
    useEffect(() => {
        if (missing) return;
        const unshown: Entry[] = [];
        const stop = followEntries(room, (entry) => unshown.push(entry), setLive);
        const timer = setInterval(() => {
            const added = unshown.splice(0);
            if (added.length > 0) setEntries((old) => [...old, ...added].slice(-MAX_ENTRIES));
        }, DRAW_MS);
        return () => {
            stop();
            clearInterval(timer);
        };
    }, [room, missing]);
    const wanted = filter.toLowerCase();
    const rows = wanted
        ? entries.filter(({ type, text }) => `${type} ${text}`.toLowerCase().includes(wanted))
        : entries;
    const empty = missing ? (
        <Failure error={Object.assign(new Error(`it needs the scope ${missing}`), { code: "PERMISSION_DENIED" })} />
    ) : isLive === undefined ? (
        <Loading />
    ) : !isLive ? (
        "The gateway does not send entries. This screen keeps trying."
    ) : entries.length > 0 ? (
        "No entry matches."
    ) : (
        <Empty icon={Radio} title="Waiting for entries" code={EXAMPLE}>
            Agents' entries and the output of services appear here as they are written. Entries are not stored.
        </Empty>
    );
    return (
        <Card
            fill
            title="Live entries"
            note={isLive === false ? <Badge tone="warn">Reconnecting</Badge> : isLive && "since you opened them"}
            actions={<Filter label="Type or text" value={filter} onChange={setFilter} />}
        >
            <Table
                follow
                label="Entries"
                rows={rows}
                keyOf={keyOf}
                columns={COLUMNS}
                selected={opened}
                onOpen={(row) => open(keyOf(row) === opened ? "" : keyOf(row))}
                detail={(row) => <ValueView title="Data" value={row.json} fileName="entry.json" />}
                empty={empty}
            />
        </Card>
    );
}
