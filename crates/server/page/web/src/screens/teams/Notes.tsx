// The scratchpad, which the team shares, and the memory of each agent.

import { Brain, NotebookPen, Pencil, Plus, Trash2 } from "lucide-react";

import { bytesOf, formatBytes, useParam, useRead } from "../../data";
import {
    ABSENT,
    Ago,
    Card,
    Change,
    type Column,
    Diff,
    Edit,
    Empty,
    Facts,
    Filter,
    Loaded,
    Panel,
    Section,
    Select,
    Split,
    Table,
    TextArea,
    TextField,
    ValueView,
} from "../../ui";
import { mesh } from "./commands";
import { Member, matches } from "./marks";
import { useTeam } from "./openTeam";

interface Note {
    key: string;
    value?: string;
    etag?: string;
    version?: number;
    by?: string;
    time?: string;
}

/** One of the two places that hold texts by key. */
interface Shelf {
    noun: string;
    maxBytes: number;
    /** The verb of `conclave mesh`, and the words that precede a key. */
    verb: string;
    words: string[];
    /** Changes with every write. */
    revision: number;
    read(key: string): Promise<Omit<Note, "key"> | undefined>;
    write(key: string, value: string, ifEtag: string): Promise<unknown>;
    delete(key: string, ifEtag: string): Promise<void>;
}

const KEY: Column<Note> = { title: "Key", className: "mono", cell: ({ key }) => key };
const PAD_COLUMNS: Column<Note>[] = [
    KEY,
    { title: "Version", width: 60, align: "right", cell: ({ version }) => version },
    { title: "Changed", width: 100, align: "right", className: "muted", cell: ({ time }) => <Ago time={time} /> },
];
const MEMORY_COLUMNS: Column<Note>[] = [
    KEY,
    { title: "Note", width: "3fr", className: "muted", cell: ({ value }) => value?.slice(0, 300) ?? "…" },
];

export function Scratchpad() {
    const { api, name, view } = useTeam();
    const [key, setKey] = useParam("key");
    const [filter, setFilter] = useParam("q");
    const shelf: Shelf = {
        noun: "entry",
        maxBytes: 64 << 10,
        verb: "scratchpad",
        words: [name],
        revision: view.revisionOf("pad"),
        read: (key) => api.padEntry(key),
        write: (key, value, ifEtag) => api.setPadEntry(key, value, { ifEtag }),
        delete: (key, ifEtag) => api.deletePadEntry(key, { ifEtag }),
    };
    const read = useRead(["team-pad", name, shelf.revision], () => api.padKeys(), { keep: true });
    const empty = (
        <Empty
            icon={NotebookPen}
            title="The scratchpad is empty"
            code={mesh("scratchpad", [name, "plan", "Orders first"])}
        >
            All members read and write it.
        </Empty>
    );
    return (
        <Split
            sideWidth="1fr"
            side={key && <NotePanel key={key} name={key} shelf={shelf} onClose={() => setKey("")} />}
        >
            <Card
                fill
                title="Scratchpad"
                note={`${read.data?.length ?? 0} of 1,000 entries`}
                actions={
                    <>
                        <Filter label="Filter keys" value={filter} onChange={setFilter} />
                        <Write shelf={shelf} />
                    </>
                }
            >
                <Table
                    label="Entries"
                    read={read}
                    rows={read.data?.filter(({ key }) => matches(filter, key)) ?? []}
                    keyOf={({ key }) => key}
                    columns={PAD_COLUMNS}
                    selected={key}
                    onOpen={({ key }) => setKey(key)}
                    empty={filter ? "No key matches." : empty}
                />
            </Card>
        </Split>
    );
}

export function Memory() {
    const { api, name, view, agents } = useTeam();
    const [agent, setAgent] = useParam("of", agents[0]?.name);
    const [key, setKey] = useParam("key");
    const shelf: Shelf = {
        noun: "note",
        maxBytes: 10 << 10,
        verb: "memory",
        words: [name, agent],
        revision: view.revisionOf("memory"),
        read: (key) => api.noteEntry(agent, key),
        write: (key, value, ifEtag) => api.setNote(agent, key, value, { ifEtag }),
        delete: (key, ifEtag) => api.deleteNote(agent, key, { ifEtag }),
    };
    const read = useRead(["team-notes", name, agent, shelf.revision], () => api.notes(agent), {
        keep: true,
        enabled: Boolean(agent),
    });
    const actions = agent && (
        <>
            <Select bare label="Agent" options={agents.map(({ name }) => name)} value={agent} onChange={setAgent} />
            <Write shelf={shelf} />
        </>
    );
    const empty = (
        <Empty
            icon={Brain}
            title={agent ? `${agent} has no notes` : "Add an agent first"}
            code={mesh("memory", [name, agent || "backend", "style", "Small commits"])}
        >
            An agent reads its notes each time it starts.
        </Empty>
    );
    return (
        <Split
            sideWidth="1fr"
            side={key && <NotePanel key={`${agent}/${key}`} name={key} shelf={shelf} onClose={() => setKey("")} />}
        >
            <Card fill title="Memory" note={`${read.data?.length ?? 0} of 100 notes`} actions={actions}>
                <Table
                    label="Notes"
                    read={read}
                    rows={read.data ?? []}
                    keyOf={({ key }) => key}
                    columns={MEMORY_COLUMNS}
                    selected={key}
                    onOpen={({ key }) => setKey(key)}
                    empty={empty}
                />
            </Card>
        </Split>
    );
}

function NotePanel({ name: key, shelf, onClose }: { name: string; shelf: Shelf; onClose(): void }) {
    const { noun, verb, words } = shelf;
    const read = useRead<Note>(
        ["team-note", words, key, shelf.revision],
        async () => ({ key, ...(await shelf.read(key)) }),
        { keep: true },
    );
    const footer = read.data && (
        <>
            <Write shelf={shelf} current={read.data} />
            <Change
                label={`Delete ${noun}`}
                record={textOf(read.data)}
                read={async () => textOf(await shelf.read(key))}
                icon={Trash2}
                loses={`The text of ${key} is lost.`}
                command={mesh(verb, [...words, key], { delete: true })}
                run={({ etag }) => shelf.delete(key, etag).then(onClose)}
            />
        </>
    );
    return (
        <Panel title={key} footer={footer} onClose={onClose}>
            <Loaded read={read}>
                {({ value, version, by, time }) =>
                    value === undefined ? (
                        <Empty title={`There is no such ${noun}`} />
                    ) : (
                        <>
                            {time && (
                                <Facts
                                    facts={{
                                        Author: by && <Member name={by} />,
                                        Version: version,
                                        Changed: <Ago time={time} />,
                                    }}
                                />
                            )}
                            <ValueView title="Text" value={value} fileName={key} />
                        </>
                    )
                }
            </Loaded>
        </Panel>
    );
}

/** Returns `undefined` for a key without a text. */
function textOf({ value, version, etag = "" }: Omit<Note, "key"> = {}) {
    return value === undefined ? undefined : { value, version, etag };
}

/** Adds a text, or edits `current`. */
function Write({ shelf, current }: { shelf: Shelf; current?: Note }) {
    return (
        <Edit
            wide
            creates
            label={`${current ? "Edit" : "Add"} ${shelf.noun}`}
            icon={current ? Pencil : Plus}
            record={textOf(current)}
            draftOf={(text) => ({ key: current?.key ?? "", value: text?.value ?? "" })}
            read={async ({ key }) => textOf(await shelf.read(key))}
            command={({ draft }) => mesh(shelf.verb, [...shelf.words, draft.key, draft.value])}
            save={({ seen, draft }) => shelf.write(draft.key, draft.value, seen?.etag ?? ABSENT)}
        >
            {({ draft, bind, conflict }) => (
                <>
                    <TextField mono required label="Key" maxLength={128} disabled={Boolean(current)} {...bind("key")} />
                    <TextArea
                        mono
                        label="Text"
                        rows={10}
                        hint={`${formatBytes(bytesOf(draft.value).length)} of ${formatBytes(shelf.maxBytes)}`}
                        {...bind("value")}
                    />
                    {conflict && (
                        <Section title="Overwriting would change" note="− theirs, + yours">
                            <Diff before={conflict.seen?.value} after={conflict.draft.value} />
                        </Section>
                    )}
                </>
            )}
        </Edit>
    );
}
