// Follows, filters and extends a room's log.

import type { ListedMessage, Participant } from "conclave-client/api";
import { MessageSquare, SendHorizontal } from "lucide-react";
import { createContext, useContext, useDeferredValue, useMemo, useState } from "react";

import {
    bytesOf,
    can,
    cli,
    displayName,
    formatClock,
    formatDateTime,
    formatNumber,
    isJson,
    preview,
    raw,
    textOf,
    useCall,
    useKept,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import {
    Badge,
    Button,
    Card,
    type Column,
    CopyCommand,
    Empty,
    Facts,
    Filter,
    Loaded,
    Panel,
    Split,
    Table,
    TextField,
    ValueView,
    Who,
    useObstacle,
    useWrite,
} from "../../ui";
import "./messages.css";

const Present = createContext<Participant[]>([]);
const keyOf = (row: ListedMessage) => String(row.revision);
const COLUMNS: Column<ListedMessage>[] = [
    {
        title: "Time",
        width: 62,
        className: "muted",
        wideOnly: true,
        cell: ({ time }) => <time title={formatDateTime(time)}>{formatClock(time)}</time>,
    },
    { title: "Sender", width: 110, cell: ({ sender }) => <Sender name={sender} /> },
    { title: "Message", cell: ({ message }) => <Body start={preview(message!.body, 240)} /> },
    {
        title: "Type",
        width: 120,
        wideOnly: true,
        cell: ({ message }) => message!.type && <Badge>{message!.type}</Badge>,
    },
    {
        title: "Revision",
        width: 80,
        align: "right",
        className: "muted small",
        wideOnly: true,
        cell: ({ revision }) => formatNumber(revision),
    },
];

export default function Messages() {
    const { room, parent, at } = useRoom();
    const [filter, setFilter] = useParam("q");
    const [selected, select] = useParam("message");
    const request = { parent, newestFirst: true, pageSize: 200, beforeRevision: at && at + 1n };
    const log = usePages("listMessages", request, (page) => page.messages, { live: at ? [] : ["messages"] });
    const present = useCall("listParticipants", { parent }, { live: ["participants"], enabled: can("messaging.list") });
    const wanted = useDeferredValue(filter.toLowerCase());
    const rows = useMemo(
        () => log.rows.filter((row) => !wanted || searchText(row).includes(wanted)).reverse(),
        [log.rows, wanted],
    );
    const stored = log.data?.[0]?.storedCount;
    const note = wanted
        ? `${formatNumber(rows.length)} of the newest ${formatNumber(log.rows.length)}`
        : !at && stored !== undefined && `${formatNumber(stored)} kept`;
    const code = {
        Shell: cli("room", "messaging", "post", room, "--text", "Hello"),
        "Python or TypeScript": `await room.messages.post("Hello")`,
    };
    const empty = filter ? (
        "No message matches."
    ) : (
        <Empty icon={MessageSquare} title="No messages yet" code={code}>
            The room keeps its messages in order, for any reader to replay.
        </Empty>
    );
    // A rare word must not pull a million messages into the browser unasked.
    const older = wanted && log.hasMore && (
        <Button disabled={log.isFetching} onClick={log.loadMore}>
            Search older
        </Button>
    );
    return (
        <Split
            side={
                /^[1-9]\d{0,18}$/.test(selected) && (
                    <MessagePanel revision={BigInt(selected)} onClose={() => select("")} />
                )
            }
        >
            <Card
                fill
                title="Messages"
                note={note}
                actions={
                    <>
                        {older}
                        <Filter label="Sender, type or text" value={filter} onChange={setFilter} />
                    </>
                }
                footer={<Composer />}
            >
                <Present value={present.data?.participants ?? []}>
                    <Table
                        follow
                        label="Messages"
                        read={{ ...log, hasMore: log.hasMore && !wanted }}
                        rows={rows}
                        keyOf={keyOf}
                        columns={COLUMNS}
                        selected={selected}
                        onOpen={(row) => select(keyOf(row))}
                        empty={empty}
                    />
                </Present>
            </Card>
        </Split>
    );
}

function searchText({ sender, message }: ListedMessage): string {
    return [sender, message!.type, textOf(message!.body)].join("\n").toLowerCase();
}

/** A message does not record its sender's role, so only people who are present are circles. */
function Sender({ name }: { name: string }) {
    return <Who name={name} role={useContext(Present).find(({ identity }) => identity === name)?.role} />;
}

function Body({ start }: { start: string }) {
    return <span className={/^[{[]/.test(start) ? "mono muted" : undefined}>{start}</span>;
}

function MessagePanel({ revision, onClose }: { revision: bigint; onClose(): void }) {
    const read = useCall("listMessages", {
        parent: useRoom().parent,
        afterRevision: revision - 1n,
        beforeRevision: revision + 1n,
    });
    return (
        <Panel title="Message" note={`rev ${formatNumber(revision)}`} onClose={onClose}>
            <Loaded read={read}>
                {({ messages: [row] }) =>
                    row?.message ? (
                        <>
                            <ValueView
                                title="Body"
                                value={row.message.body}
                                headers={row.message.headers}
                                fileName={`message-${row.number}`}
                            />
                            <Facts
                                facts={{
                                    Sender: row.sender,
                                    Posted: formatDateTime(row.time),
                                    Type: row.message.type,
                                    "Media type": row.message.contentType,
                                    Number: formatNumber(row.number),
                                }}
                            />
                        </>
                    ) : (
                        <p className="muted">The room does not have this message.</p>
                    )
                }
            </Loaded>
        </Panel>
    );
}

function Composer() {
    const { room, parent } = useRoom();
    const [text, setText] = useKept("message", parent);
    const [givenType, setType] = useState("");
    const type = givenType || "message";
    const [hint, setHint] = useState(`Write text or JSON as ${displayName()}`);
    const obstacle = useObstacle("messaging.broadcast");
    const write = useWrite();
    const isData = /^\s*[{[]/.test(text) && isJson(text);
    const post = async () => {
        const message = {
            type,
            body: bytesOf(text),
            contentType: isData ? "application/json" : "text/plain; charset=utf-8",
        };
        const { revision } = await raw.postMessage({ parent, message });
        // The person may have typed on.
        setText((typed) => (typed.startsWith(text) ? typed.slice(text.length) : typed));
        setHint(`Posted at revision ${formatNumber(revision)}`);
    };
    if (obstacle) return <span className="muted grow">{obstacle}</span>;
    return (
        <form
            className="inline grow messages-composer"
            onSubmit={(event) => {
                event.preventDefault();
                void write.run(post);
            }}
        >
            <TextField bare label="Type" placeholder="Type (optional)" value={givenType} onChange={setType} />
            <TextField bare label="Message" placeholder={hint} value={text} onChange={setText} />
            <CopyCommand
                iconOnly
                command={cli(
                    "room",
                    "messaging",
                    "post",
                    room,
                    `--type=${type}`,
                    `--${isData ? "json" : "text"}=${text}`,
                )}
            />
            <Button
                type="submit"
                variant="primary"
                icon={SendHorizontal}
                data-writes="typed"
                disabled={!text || write.isRunning}
            >
                Post
            </Button>
        </form>
    );
}
