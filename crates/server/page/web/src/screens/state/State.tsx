// A room's state, as a tree of keys.

import { Braces, ChevronDown, ChevronRight, Download, Timer } from "lucide-react";
import { useDeferredValue, useEffect, useMemo, useState } from "react";

import { cli, download, formatNumber, operands, plural, useDebounced, useParam, useRoom } from "../../data";
import {
    Ago,
    Badge,
    Banner,
    Card,
    type Column,
    Empty,
    Filter,
    Icon,
    Menu,
    MenuItem,
    Split,
    Table,
    TextField,
    copy,
    useWrite,
} from "../../ui";
import { EditEntry } from "./EditEntry";
import { MAX_KEYS, exportEntries, useIndex } from "./entries";
import { EntryPanel } from "./EntryPanel";
import { type TreeRow, treeOf } from "./tree";

/** A folder with more keys starts closed. */
const MAX_OPEN_KEYS = 8;
const COLUMNS: Column<TreeRow>[] = [
    { title: "Key", cell: (row) => <KeyCell {...row} /> },
    { title: "Value", cell: (row) => <ValueCell {...row} /> },
    { title: "Writer", width: 110, wideOnly: true, cell: ({ entry }) => entry?.writer },
    {
        title: "Changed",
        width: 80,
        align: "right",
        className: "muted",
        wideOnly: true,
        cell: ({ entry }) => entry?.updateTime && <Ago time={entry.updateTime} />,
    },
];

export default function State() {
    const { room } = useRoom();
    const [key, setKey] = useParam("key");
    const [filter, setFilter] = useParam("q");
    const [prefix, setPrefix] = useParam("prefix", "", { replace: true });
    const [toggled, setToggled] = useState(new Map<string, boolean>());
    const index = useIndex(useDebounced(prefix));
    const all = index.data;
    const wanted = useDeferredValue(filter.toLowerCase());
    const found = useMemo(
        () => (wanted ? all?.filter((entry) => entry.key.toLowerCase().includes(wanted)) : all) ?? [],
        [all, wanted],
    );
    const rows = useMemo(
        () =>
            treeOf(
                found,
                (path, count) => toggled.get(path) ?? (wanted !== "" || count <= MAX_OPEN_KEYS || key.startsWith(path)),
            ),
        [found, toggled, wanted, key],
    );
    useEffect(() => setToggled(new Map()), [wanted]);
    const open = ({ path, folder }: TreeRow) =>
        folder ? setToggled(new Map(toggled).set(path, !folder.isOpen)) : setKey(path);
    const isCut = (all?.length ?? 0) >= MAX_KEYS;
    const actions = (
        <>
            <Filter label="Filter keys" value={filter} onChange={setFilter} />
            <Export prefix={prefix} />
            <EditEntry />
        </>
    );
    const code = {
        Shell: cli("room", "state", "put", room, "config/greeting", "hello"),
        "Python or TypeScript": `await room.state.put("config/greeting", "hello")`,
    };
    const empty =
        filter || prefix ? (
            "No key matches."
        ) : (
            <Empty icon={Braces} title="No entries yet" code={code}>
                State holds values, counters and locks by key.
            </Empty>
        );
    return (
        <Split sideWidth="420px" side={key && <EntryPanel key={key} entryKey={key} onClose={() => setKey("")} />}>
            {(isCut || prefix) && (
                <Banner
                    title={isCut ? `These are the first ${plural(MAX_KEYS, "key")}.` : "These keys share a prefix."}
                    actions={
                        <TextField bare mono label="Prefix" placeholder="Prefix" value={prefix} onChange={setPrefix} />
                    }
                />
            )}
            <Card fill title="State" note={all && plural(found.length, "entry", "entries")} actions={actions}>
                <Table
                    label="Entries"
                    unfolds
                    read={index}
                    rows={rows}
                    keyOf={rowKey}
                    columns={COLUMNS}
                    selected={key}
                    onOpen={open}
                    empty={empty}
                />
            </Card>
        </Split>
    );
}

/** A key may end in a slash too, but has no control characters. */
function rowKey({ path, folder }: TreeRow): string {
    return folder ? `${path}\n` : path;
}

function KeyCell({ path, label, depth, folder }: TreeRow) {
    return (
        <span className="inline" title={path} style={{ paddingLeft: Math.min(depth, 6) * 20 }}>
            {folder ? (
                <Icon
                    icon={folder.isOpen ? ChevronDown : ChevronRight}
                    label={folder.isOpen ? "Open folder" : "Closed folder"}
                />
            ) : (
                <Icon icon={Braces} tone="teal" />
            )}
            <span className="mono clip">{label}</span>
        </span>
    );
}

function ValueCell({ entry, folder }: TreeRow) {
    if (folder) return <Badge>{plural(folder.count, "key")}</Badge>;
    return (
        <span className="inline muted">
            <span className="mono clip">{entry?.start ?? "no longer kept"}</span>
            {entry?.expireTime && (
                <Badge tone="warn" icon={Timer} title="Expires">
                    <Ago time={entry.expireTime} />
                </Badge>
            )}
        </span>
    );
}

function Export({ prefix }: { prefix: string }) {
    const { room, parent, at } = useRoom();
    const [count, setCount] = useState(0);
    const { run, isRunning } = useWrite();
    const save = async () => download(`${room}-state.json`, await exportEntries(parent, prefix, at, setCount));
    const command = cli(
        "room",
        at ? ["history", "state", `--at=${at}`] : ["state", "list"],
        "--output=json",
        operands(room, prefix || undefined),
    );
    return (
        <Menu
            label="Export"
            icon={Download}
            disabled={isRunning}
            trigger={isRunning ? `Exported ${formatNumber(count)}…` : "Export"}
        >
            <MenuItem onClick={() => run(save)}>Download all as JSON</MenuItem>
            <MenuItem onClick={() => copy(command)}>Copy as command</MenuItem>
        </Menu>
    );
}
