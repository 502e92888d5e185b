// The room's events as sentences. A row opens to show its writes.

import { ArrowUp, GitCommitHorizontal, History, Link2, Terminal } from "lucide-react";
import { memo, useMemo } from "react";

import {
    can,
    cli,
    formatClock,
    formatDate,
    formatDateTime,
    formatNumber,
    paths,
    plural,
    raw,
    useCall,
    useParam,
    useRead,
    useRoom,
} from "../../data";
import {
    Button,
    Card,
    type Column,
    CopyButton,
    Diff,
    Empty,
    Filter,
    Icon,
    Link,
    Loaded,
    TOPIC_LOOKS,
    Table,
    Who,
    useMedia,
} from "../../ui";
import { useKey } from "../../ui/keys";
import { type EventRow, isHeartbeat, type useFeed } from "./feed";
import { formatDay, wordingOf } from "./wording";

interface EventsProps {
    feed: ReturnType<typeof useFeed>;
    /** The time at which the list begins; `undefined` while it follows the room. */
    around: number | undefined;
    roles: ReadonlyMap<string, string>;
    hasUsedQueues: boolean | undefined;
    onNow(): void;
}

/** Size of a value above which an open row also compares the whole values. */
const LONG_VALUE_BYTES = 32;
/** Number of hidden heartbeats above which older events load only on request. */
const MAX_FOLDED = 5000;

export function Events({ feed, around, roles, hasUsedQueues, onNow }: EventsProps) {
    const { room, parent } = useRoom();
    const described = useCall("getRoom", { name: parent, withSummary: true }, { enabled: can("rooms.read") });
    const { documentCount, entryCount, messageCount, fileCount } = described.data?.room?.summary ?? {};
    // The list also lacks the events that the caller may not read.
    const counts = { sync: documentCount, state: entryCount, messaging: messageCount, files: fileCount };
    const hasContent = hasUsedQueues || Object.entries(counts).some(([name, count]) => count && can(`${name}.read`));
    const [search, setSearch] = useParam("q");
    const [opened, open] = useParam("event");
    const [heartbeats, setHeartbeats] = useParam("heartbeats");
    // A link may name a heartbeat.
    const others = useMemo(
        () => feed.rows.filter((row) => row.key === opened || !isHeartbeat(row)),
        [feed.rows, opened],
    );
    const folded = feed.rows.length - others.length;
    const rows = heartbeats || folded === 0 ? feed.rows : others;
    // A long run of heartbeats must not pull the whole history into the browser unasked.
    const isHeldBack = !heartbeats && feed.hasMore && folded > MAX_FOLDED;
    const isPhone = useMedia("(max-width: 760px)");
    useKey("Escape", () => open(undefined));
    const who = ({ newest: { participant } }: EventRow) =>
        participant ? (
            <Who name={participant} role={roles.get(participant)} />
        ) : (
            <span className="muted clip">the room</span>
        );
    const columns: Column<EventRow>[] = [
        { title: "Time", width: 62, className: "muted", cell: ({ newest }) => <When time={newest.time} /> },
        { title: "Participant", width: isPhone ? 22 : 104, cell: who },
        { title: "Event", cell: (row) => <Sentence row={row} isOpen={row.key === opened} /> },
        {
            title: "Revision",
            width: "max-content",
            align: "right",
            className: "muted small",
            wideOnly: true,
            cell: (row) => `rev ${formatNumber(row.revision)}`,
        },
    ];
    const actions = (
        <>
            {isHeldBack && (
                <Button variant="quiet" onClick={feed.loadMore}>
                    Load older
                </Button>
            )}
            {folded > 0 && (
                <Button variant="quiet" onClick={() => setHeartbeats(heartbeats ? "" : "shown")}>
                    {heartbeats ? "Hide" : "Show"} {plural(folded, "heartbeat")}
                </Button>
            )}
            <Filter label="Participant, key or queue" value={search} onChange={setSearch} />
            {around !== undefined && (
                <Button icon={ArrowUp} onClick={onNow}>
                    Back to now
                </Button>
            )}
        </>
    );
    const code = [
        cli("room", "state", "put", room, "greeting", "hello"),
        cli("room", "messaging", "post", room, "--type", "chat", "--text", "Good morning"),
    ];
    const unused = hasContent ? (
        <Empty icon={History} title="The room’s earlier events are not kept">
            Writes to queues are listed only until their host restarts, and a copy of a room has no past. New events
            appear here as they happen.
        </Empty>
    ) : (
        <Empty icon={History} title="No events yet" code={code.join("\n")}>
            Writes to the room's documents, queues, state, messages and files appear here as they happen.
        </Empty>
    );
    const empty =
        folded > 0
            ? "Only heartbeats of parc's agents."
            : search
              ? "No event matches the filter."
              : around === undefined
                ? unused
                : "The room keeps no event from before this point.";
    return (
        <Card
            fill
            title="Events"
            note={around ? `around ${formatClock(around)}` : "newest first"}
            actions={actions}
            className="overview-events"
        >
            <Table
                key={feed.start}
                headless
                label="Events"
                read={{ ...feed, hasMore: feed.hasMore && !isHeldBack }}
                rows={rows}
                keyOf={keyOf}
                columns={columns}
                empty={empty}
                selected={opened}
                onOpen={({ key }) => open(key === opened ? undefined : key)}
                detail={(row) => <Detail row={row} />}
            />
        </Card>
    );
}

const keyOf = (row: EventRow) => row.key;

const When = memo(function When({ time }: { time: EventRow["newest"]["time"] }) {
    const isToday = formatDate(time) === formatDate(Date.now());
    return <time title={formatDateTime(time)}>{isToday ? formatClock(time) : formatDay(time)}</time>;
});

// Scrolling draws the table again in each frame.
const Sentence = memo(function Sentence({ row, isOpen }: { row: EventRow; isOpen: boolean }) {
    const { topic, verb, subject, note, sentence } = wordingOf(row.writes[0]!, useRoom().room, row.edits);
    const aside = (text: typeof note) => text && <span className="muted"> · {text}</span>;
    const committed = `Committed ${plural(row.writes.length, "write")}`;
    return row.writes.length > 1 ? (
        <span className="inline">
            <GitCommitHorizontal />
            <span className="clip">
                {isOpen ? <b>{committed}</b> : committed}
                {aside(isOpen ? "all or nothing" : subject)}
            </span>
        </span>
    ) : (
        <span className="inline">
            <Icon {...TOPIC_LOOKS[topic]} />
            <span className="clip">
                {sentence || (
                    <>
                        {verb} <b>{subject}</b>
                        {aside(note)}
                    </>
                )}
            </span>
        </span>
    );
});

function Detail({ row: { writes, edits, revision, newest } }: { row: EventRow }) {
    const { room } = useRoom();
    const wordings = writes.map((write) => wordingOf(write, room, edits));
    // Only documents and state can be read in the past.
    const shown = wordings.find(({ topic }) => topic === "state" || topic === "documents");
    const change = writes.length === 1 && newest.kind.case === "entryChange" ? newest.kind.value : undefined;
    const isLong = [change?.value, change?.previousValue].some((value) => value && value.sizeBytes > LONG_VALUE_BYTES);
    return (
        <div className="overview-detail">
            <ul className="overview-writes" aria-label="Writes">
                {wordings.map(({ topic, verb, subject, to, note }, index) => (
                    <li key={index}>
                        <Icon {...TOPIC_LOOKS[topic]} />
                        <span className="muted overview-verb">{verb}</span>
                        <Link to={to} className="mono clip">
                            {subject}
                        </Link>
                        <span className="muted overview-note">{note}</span>
                    </li>
                ))}
            </ul>
            {change && isLong && <WholeChange entryKey={change.key} revision={newest.revision} />}
            <div className="inline wrap">
                <Button
                    variant="primary"
                    icon={History}
                    to={shown ? `${shown.to}&at=${revision}` : paths.room(room, "state", { at: revision })}
                >
                    View room at this revision
                </Button>
                <CopyButton icon={Link2} text={() => location.href}>
                    Copy link
                </CopyButton>
                <CopyButton
                    icon={Terminal}
                    text={cli("room", "history", "events", room, "--at", revision, "--limit", edits)}
                >
                    Copy as command
                </CopyButton>
            </div>
        </div>
    );
}

function WholeChange({ entryKey: key, revision }: { entryKey: string; revision: bigint }) {
    const { parent } = useRoom();
    const values = useRead(["change", parent, key, revision], (signal) =>
        Promise.all(
            [revision - 1n, revision].map(
                async (atRevision) =>
                    (await raw.listPastEntries({ parent, key, atRevision }, { signal })).entries[0]?.value,
            ),
        ),
    );
    return <Loaded read={values}>{([before, after]) => <Diff before={before} after={after} />}</Loaded>;
}
