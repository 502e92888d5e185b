// A document's content, read-only: as a text, or as a tree of any Yjs types.

import { pages } from "conclave-client";
import type { DocumentVersion } from "conclave-client/api";
import { ChevronDown, ChevronRight, Dot } from "lucide-react";
import { useMemo, useState } from "react";

import { type Read, formatDateTime, plural, preview, raw, useRead, useRoom } from "../../data";
import { Badge, type Column, Icon, Loaded, Table, ValueView } from "../../ui";

type Tree = Record<string, unknown>;

export interface Snapshot {
    json: string;
    roots: Tree;
    /** Set if the document is only a text. */
    text?: string;
    /** The version that stands in for a revision. */
    nearest?: DocumentVersion;
    /** The revision of the document's last change, when the read began. */
    revision?: bigint;
}

interface TreeRow {
    id: string;
    name: string;
    depth: number;
    value: unknown;
    isOpen?: boolean;
}

const PAGE_BYTES = 1 << 20;
const OPEN_DEPTH = 3;
const COLUMNS: Column<TreeRow>[] = [
    {
        title: "Name",
        cell: ({ name, depth, isOpen }) => (
            <span className="inline mono" style={{ paddingLeft: Math.min(depth, 8) * 20 }}>
                <Icon icon={isOpen === undefined ? Dot : isOpen ? ChevronDown : ChevronRight} />
                <span className="clip">{name}</span>
            </span>
        ),
    },
    {
        title: "Value",
        width: "2fr",
        cell: ({ value }) =>
            isTree(value) ? (
                <Badge>{plural(Object.keys(value).length, Array.isArray(value) ? "item" : "key")}</Badge>
            ) : (
                <span className={`mono toned tone-${typeof value === "string" ? "teal" : "violet"}`}>
                    {preview(typeof value === "string" ? `"${value}"` : String(value))}
                </span>
            ),
    },
];

/** Reads a version, or else the document at the revision that the room shows. */
export function useSnapshot(name: string, version?: bigint): Read<Snapshot> {
    const { at } = useRoom();
    const read = async (signal: AbortSignal) => {
        const request = { name, pageBytes: PAGE_BYTES };
        const all =
            at && !version
                ? pages(raw.describePastDocument, { ...request, atRevision: at }, { signal })
                : pages(raw.describeDocument, { ...request, version }, { signal });
        let json = "";
        let nearest, revision;
        for await (const page of all) {
            json += page.json;
            if ("version" in page) nearest = page.version;
            if ("document" in page) revision ??= page.document?.revision;
        }
        const roots: Tree = JSON.parse(json, exactInteger);
        const [first = "", ...others] = Object.values(roots);
        const text = typeof first === "string" && others.length === 0 ? first : undefined;
        return { json, roots, nearest, revision, text };
    };
    return useRead(["document", name, version, at], read, { live: at || version ? [] : ["documents"] });
}

export function Content({ name }: { name: string }) {
    return (
        <Loaded read={useSnapshot(name)}>
            {({ roots, text, nearest }) => (
                <>
                    {nearest && (
                        <div className="note tone-warn">
                            <Icon tone="warn" />
                            This is the nearest earlier version, from {formatDateTime(nearest.changeTime)}.
                        </div>
                    )}
                    {text === undefined ? <Roots roots={roots} /> : <div className="documents-text">{text}</div>}
                </>
            )}
        </Loaded>
    );
}

function Roots({ roots }: { roots: Tree }) {
    const [toggled, setToggled] = useState(new Map<string, boolean>());
    const [selected, select] = useState("");
    const rows = useMemo(() => [...rowsOf(roots, toggled)], [roots, toggled]);
    const open = ({ id, isOpen }: TreeRow) =>
        isOpen === undefined ? select(id === selected ? "" : id) : setToggled(new Map(toggled).set(id, !isOpen));
    return (
        <Table
            label="Content"
            unfolds
            rows={rows}
            keyOf={(row) => row.id}
            columns={COLUMNS}
            selected={selected}
            onOpen={open}
            detail={({ value }) => !isTree(value) && <ValueView value={String(value)} />}
        />
    );
}

function* rowsOf(tree: Tree, toggled: Map<string, boolean>, parent = "", depth = 0): Generator<TreeRow> {
    for (const [name, value] of Object.entries(tree)) {
        const id = parent + JSON.stringify(name);
        const isOpen = isTree(value) ? (toggled.get(id) ?? depth < OPEN_DEPTH) : undefined;
        yield { id, name, depth, value, isOpen };
        if (isOpen) yield* rowsOf(value as Tree, toggled, id, depth + 1);
    }
}

function isTree(value: unknown): value is Tree {
    return typeof value === "object" && value !== null;
}

function exactInteger(_: string, value: unknown, { source = "" } = {}): unknown {
    return /^-?\d{16,}$/.test(source) ? BigInt(source) : value;
}
