// The entries of a room's or a project's trash, with the actions on several of them.

import { type TrashEntry, TrashKind } from "conclave-client/api";
import { ArchiveRestore, Flame, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";

import {
    cli,
    formatBytes,
    plural,
    preview,
    shortName,
    useDebounced,
    useNextPage,
    usePages,
    useParam,
} from "../../data";
import { Action, Ago, Card, type Column, Empty, Filter, Select, Split, Table } from "../../ui";
import { Named } from "../records/Records";
import { ForkProgress } from "../settings/Copies";
import { EntryPanel } from "./EntryPanel";
import { KINDS, commandOf, keyOf, nameOf, purge, restore, restoreAll, scopeOf, wordOf } from "./calls";

/** Expiry and the deletion of tables cause no events. */
const EVERY_MS = 3000;
const PAGE_SIZE = 500;
const NAMED_IN_DIALOG = 3;
const KIND_OPTIONS = [
    { id: "", label: "All kinds" },
    ...Array.from(KINDS, ([kind, { label }]) => ({ id: wordOf(kind), label })),
];
const NAME: Column<TrashEntry> = {
    title: "Name",
    width: "2fr",
    cell: (entry) => <Named icon={KINDS.get(entry.kind)?.icon ?? Trash2} name={nameOf(entry)} />,
};
const KIND: Column<TrashEntry> = { title: "Kind", width: 72, cell: ({ kind }) => KINDS.get(kind)?.label };
const ROOM: Column<TrashEntry> = { title: "Room", cell: ({ room, path }) => path && shortName(room) };
/** A phone has space for one of the two. Only the room tells equal paths apart, and the icon shows the kind. */
const KIND_AND_ROOM = [{ ...KIND, wideOnly: true }, ROOM];
const DETAILS: Column<TrashEntry>[] = [
    { title: "Deleted by", wideOnly: true, cell: ({ deleter }) => deleter },
    { title: "Size", width: 76, align: "right", wideOnly: true, cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
    { title: "Expires", width: 72, align: "right", wideOnly: true, cell: (entry) => <Ago time={entry.expireTime} /> },
];
const DELETED: Column<TrashEntry> = {
    title: "Deleted",
    width: 78,
    align: "right",
    className: "muted",
    cell: ({ deleteTime }) => <Ago time={deleteTime} />,
};

/** Without `room`, lists all rooms that the credential covers. */
export function Entries({ room, notice, actions }: { room?: string; notice?: ReactNode; actions?: ReactNode }) {
    const [typed, setTyped] = useParam("q");
    const [word, setWord] = useParam("kind");
    const [key, setKey] = useParam("entry");
    const [checked, setChecked] = useState<ReadonlySet<string>>(new Set());
    const parent = `rooms/${room ?? "-"}`;
    const kind = [...KINDS.keys()].find((kind) => wordOf(kind) === word) ?? TrashKind.UNSPECIFIED;
    const filter = { pathPrefix: useDebounced(typed), kind };
    const read = usePages("listTrash", { parent, filter, pageSize: PAGE_SIZE }, (page) => page.entries, {
        live: ["documents", "files"],
        everyMs: EVERY_MS,
        keep: true,
    });
    const open = read.rows.find((entry) => keyOf(entry) === key);
    useNextPage(read, key !== "" && !open);
    const ticked = read.rows.filter((entry) => checked.has(keyOf(entry)));
    const tools = (
        <>
            <Select bare label="Kind" options={KIND_OPTIONS} value={word} onChange={setWord} />
            <Filter label="Start of a path" value={typed} onChange={setTyped} />
            {actions}
        </>
    );
    const all = room && filter.pathPrefix && (
        <Action
            label="Bring back all that match…"
            submit="Bring back"
            icon={ArchiveRestore}
            done="Brought back"
            disabled={read.rows.length === 0}
            command={cli("trash", "restore", room, `--prefix=${filter.pathPrefix}`, kind > 0 && `--kind=${word}`)}
            run={() => restoreAll(parent, filter)}
        >
            For each path that starts with “{filter.pathPrefix}”, the newest entry comes back. Nothing is replaced.
        </Action>
    );
    const count = `${read.hasMore ? "The newest " : ""}${plural(read.rows.length, "entry", "entries")}`;
    const footer = (
        <>
            <span className="grow muted">{ticked.length > 0 ? `${ticked.length} selected` : count}</span>
            {all}
            <Selection ticked={ticked} />
        </>
    );
    const none = (
        <Empty icon={Trash2} title="The trash is empty" code={cli("trash", "list", room)}>
            Deleted {!room && "rooms, "}documents, files, databases, tables and memories wait here, and can be brought
            back.
        </Empty>
    );
    return (
        <Split side={open && <EntryPanel key={key} entry={open} onClose={() => setKey("")} />}>
            {notice}
            <Card fill title="Trash" actions={tools} footer={read.rows.length > 0 && footer}>
                <Table
                    label="Trash"
                    read={read}
                    rows={read.rows}
                    keyOf={keyOf}
                    columns={[NAME, ...(room ? [KIND] : KIND_AND_ROOM), ...(open ? [] : DETAILS), DELETED]}
                    selected={key}
                    onOpen={(entry) => setKey(keyOf(entry))}
                    checked={checked}
                    onCheck={setChecked}
                    empty={filter.pathPrefix || kind ? "No entry matches." : none}
                />
            </Card>
            <ForkProgress />
        </Split>
    );
}

/** Acts on the entries that were ticked when the dialog opened. */
function Selection({ ticked }: { ticked: TrashEntry[] }) {
    const [seen, setSeen] = useState(ticked);
    const shared = { disabled: ticked.length === 0, onOpen: () => setSeen(ticked) };
    const scopes = [...new Set(ticked.map(scopeOf))];
    const names = seen.slice(0, NAMED_IN_DIALOG).map((entry) => preview(nameOf(entry), 80));
    const list = names.join(", ") + (seen.length > names.length ? ` and ${seen.length - names.length} more` : "");
    const count = plural(seen.length, "entry", "entries");
    return (
        <>
            <Action
                {...shared}
                label="Purge selected…"
                submit={`Purge ${count}`}
                icon={Flame}
                scope={["purge", ...scopes]}
                done="Purged"
                loses={`This erases ${list} for good.`}
                command={() => commandOf("purge", seen, "--yes")}
                run={() => purge(seen)}
            />
            <Action
                {...shared}
                label="Bring back selected…"
                submit={`Bring back ${count}`}
                icon={ArchiveRestore}
                scope={scopes}
                done="Brought back"
                command={() => commandOf("restore", seen)}
                run={() => restore(seen)}
            >
                This brings back {list}. Nothing is replaced.
            </Action>
        </>
    );
}
