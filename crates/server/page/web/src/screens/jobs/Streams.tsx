// A room's streams. Appends are no events of the room, so the screen polls.

import { type Stream, StreamState } from "conclave-client/api";
import { AudioLines, CircleStop, Download, Trash2 } from "lucide-react";

import {
    cli,
    download,
    formatBytes,
    formatDateTime,
    formatDuration,
    operands,
    raw,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import {
    Action,
    Ago,
    Button,
    Card,
    Change,
    type Column,
    Empty,
    Facts,
    Filter,
    Loaded,
    Menu,
    Panel,
    Split,
    Table,
    ValueView,
    useWrite,
} from "../../ui";
import { JobLink } from "./JobLink";
import { CancelJob } from "./JobPanel";
import { StateBadge } from "./StateBadge";
import { useStreamEnd } from "./streamEnd";

const sizeOf = (stream: Stream) => formatBytes(stream.endOffset - stream.startOffset);
const COLUMNS: Column<Stream>[] = [
    { title: "Path", className: "mono", cell: ({ path }) => path },
    { title: "State", width: 100, cell: ({ state }) => <StateBadge state={StreamState[state]} /> },
    { title: "Size", width: 80, align: "right", cell: sizeOf },
    {
        title: "Changed",
        width: 100,
        align: "right",
        className: "muted",
        wideOnly: true,
        cell: ({ updateTime }) => <Ago time={updateTime} />,
    },
];

export default function Streams() {
    const { room, parent } = useRoom();
    const [path, setPath] = useParam("path");
    const [prefix, setPrefix] = useParam("q");
    const listed = usePages("listStreams", { parent, prefix }, (page) => page.streams, { everyMs: 2000, keep: true });
    const none = (
        <Empty
            icon={AudioLines}
            title="No streams yet"
            code={cli("room", "streams", "append", room, "greeting", "Hello")}
        >
            Readers follow a stream, such as a model's answer, while it is written.
        </Empty>
    );
    return (
        <Split sideWidth="480px" side={path && <StreamPanel key={path} path={path} onClose={() => setPath("")} />}>
            <Card fill title="Streams" actions={<Filter label="Start of a path" value={prefix} onChange={setPrefix} />}>
                <Table
                    label="Streams"
                    read={listed}
                    rows={listed.rows}
                    keyOf={(row) => row.path}
                    columns={COLUMNS}
                    selected={path}
                    onOpen={(row) => setPath(row.path)}
                    empty={prefix ? "No stream matches." : none}
                />
            </Card>
        </Split>
    );
}

function StreamPanel({ path, onClose }: { path: string; onClose(): void }) {
    const { room, parent, session } = useRoom();
    const name = `${parent}/streams/${path}`;
    const read = useStreamEnd(name);
    const write = useWrite();
    const { state, writer } = read.data?.stream ?? {};
    const action = (verb: string) => ({
        scope: `streams=${path}`,
        command: cli("room", "streams", verb, operands(room, path)),
    });
    const save = async () => download(path.split("/").at(-1)!, (await session!.stream(path).read()).data);
    const end = writer ? (
        <CancelJob id={writer.job} />
    ) : (
        <Action
            label="End…"
            icon={CircleStop}
            {...action("close")}
            loses="Nothing more can be appended."
            run={() => raw.closeStream({ name })}
        />
    );
    const footer = session && (
        <>
            <Menu label="Stream actions">
                {state === StreamState.OPEN && end}
                <Change
                    label="Delete…"
                    icon={Trash2}
                    {...action("delete")}
                    loses={`The data of ${path} is lost.`}
                    read={async () => (await raw.readStream({ name })).stream}
                    run={({ etag }) => raw.deleteStream({ name, etag }).then(onClose)}
                />
            </Menu>
            <Button icon={Download} onClick={() => write.run(save)}>
                Download all
            </Button>
        </>
    );
    return (
        <Panel title={path} footer={footer} onClose={onClose}>
            <Loaded read={read}>
                {({ stream, data, isCut }) => (
                    <>
                        <ValueView follow title={isCut ? "End of the data" : "Data"} value={data} />
                        <Facts
                            facts={{
                                State: <StateBadge state={StreamState[stream.state]} />,
                                Error: stream.error,
                                Size: sizeOf(stream),
                                "Media type": stream.contentType,
                                Job: writer && (
                                    <>
                                        <JobLink id={writer.job} />, attempt {writer.attempt}
                                    </>
                                ),
                                Created: formatDateTime(stream.createTime),
                                Expires: stream.ttl && `${formatDuration(stream.ttl)} after the last change`,
                            }}
                        />
                    </>
                )}
            </Loaded>
        </Panel>
    );
}
