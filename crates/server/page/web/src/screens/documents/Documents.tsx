// A room's documents: their list, or one of them beside the list.

import type { Document } from "conclave-client/api";
import { FileText, Plus } from "lucide-react";
import { useState } from "react";

import {
    cli,
    formatDate,
    formatNumber,
    operands,
    raw,
    setParams,
    shortName,
    useDebounced,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import { Action, Ago, Card, type Column, Empty, Filter, Icon, Split, Stack, Table, TextField } from "../../ui";
import { LiveDocument } from "./LiveDocument";
import { PastDocuments } from "./PastDocuments";
import { Versions } from "./Versions";
import "./documents.css";

const EMPTY_UPDATE = Uint8Array.of(0, 0);
const pathOf = (document: Document) => shortName(document.name);
const show = (path: string) => setParams({ path, version: "", create: "" });
const COLUMNS: Column<Document>[] = [
    {
        title: "Path",
        cell: (row) => (
            <span className="inline">
                <Icon icon={FileText} tone="violet" />
                <span className="clip">{pathOf(row)}</span>
            </span>
        ),
    },
    { title: "Updates", width: 90, align: "right", wideOnly: true, cell: (row) => formatNumber(row.updateCount) },
    {
        title: "Created",
        width: 120,
        align: "right",
        wideOnly: true,
        className: "muted",
        cell: (row) => formatDate(row.createTime),
    },
    {
        title: "Changed",
        width: 90,
        align: "right",
        className: "muted small",
        cell: (row) => <Ago time={row.updateTime} />,
    },
];

export default function Documents() {
    const { at } = useRoom();
    const [path] = useParam("path");
    if (at) return <PastDocuments at={at} />;
    if (!path) return <DocumentList selected="" />;
    return (
        <Split
            sideWidth="340px"
            side={
                <Stack>
                    <DocumentList selected={path} />
                    <Versions path={path} />
                </Stack>
            }
        >
            <LiveDocument path={path} />
        </Split>
    );
}

function DocumentList({ selected }: { selected: string }) {
    const { room, parent } = useRoom();
    const [filter, setFilter] = useParam("q");
    const [path, setPath] = useState("");
    const isAside = selected !== "";
    const prefix = useDebounced(isAside ? "" : filter);
    const documents = usePages("listDocuments", { parent, prefix }, (page) => page.documents, {
        live: ["documents"],
        keep: true,
    });
    const create = () =>
        raw
            .pushUpdate({ name: `${parent}/documents/${path}`, update: EMPTY_UPDATE, create: true })
            .then(() => show(path));
    const actions = (
        <>
            {!isAside && <Filter label="Start of a path" value={filter} onChange={setFilter} />}
            <Action
                label="New document"
                submit="Create"
                icon={Plus}
                small={isAside}
                variant={isAside ? undefined : "primary"}
                scope="sync"
                onOpen={() => setPath("")}
                command={cli("room", "documents", "create", operands(room, path))}
                run={create}
            >
                <TextField required label="Path" placeholder="notes" value={path} onChange={setPath} />
            </Action>
        </>
    );
    const empty =
        prefix || isAside ? (
            "No document matches."
        ) : (
            <Empty
                icon={FileText}
                title="No documents yet"
                code={cli("room", "documents", "insert", room, "notes", "Hello")}
            >
                People and programs edit a document at the same time.
            </Empty>
        );
    return (
        <Card fill title="Documents" actions={actions}>
            <Table
                label="Documents"
                headless={isAside}
                read={documents}
                rows={documents.rows}
                keyOf={pathOf}
                columns={COLUMNS.filter(({ wideOnly }) => !(isAside && wideOnly))}
                selected={selected}
                onOpen={(row) => show(pathOf(row))}
                empty={empty}
            />
        </Card>
    );
}
