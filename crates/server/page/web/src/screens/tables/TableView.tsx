// One table: its rows at any version, its columns, and SQL.

import { pages } from "conclave-client";
import { type TableColumn, type TableVersion, TrashKind } from "conclave-client/api";
import { RotateCcw } from "lucide-react";
import { useEffect } from "react";

import {
    cli,
    formatDateTime,
    formatNumber,
    operands,
    raw,
    refresh,
    setParams,
    useCall,
    useParam,
    useRead,
    useRoom,
} from "../../data";
import { Badge, Button, Card, Change, type Column, Table, Tabs } from "../../ui";
import { Delete } from "../trash/Delete";
import { PagedGrid } from "./Grid";
import { FROM_TABLES, quoted, readTable } from "./results";
import { Sql } from "./Sql";

const COLUMNS: Column<TableColumn>[] = [
    { title: "Column", className: "mono", cell: (column) => column.name },
    { title: "Type", className: "mono muted", cell: (column) => column.dataType },
    { title: "Nulls", width: 90, className: "muted", cell: (column) => (column.required ? "Not allowed" : "Allowed") },
];
const VERSIONS: Column<TableVersion>[] = [
    { title: "Version", width: 60, cell: (row) => formatNumber(row.version) },
    { title: "Operation", cell: (row) => <Badge>{row.operation}</Badge> },
    { title: "Writer", cell: (row) => row.writer },
    { title: "Rows", width: 70, align: "right", cell: (row) => formatNumber(row.rowCount) },
    {
        title: "Time",
        width: 160,
        align: "right",
        className: "muted",
        wideOnly: true,
        cell: (row) => formatDateTime(row.createTime),
    },
];

export function TableView({ table }: { table: string }) {
    const { room, parent } = useRoom();
    const name = `${parent}/tables/${table}`;
    const [view] = useParam("view", "rows");
    const [chosen, choose] = useParam("version");
    const version = /^\d{1,18}$/.test(chosen) ? BigInt(chosen) : 0n;
    // Tables cause no events in the room. The rows are read again only after a change.
    const described = useCall("getTable", { name, version }, { ...FROM_TABLES, everyMs: 1000 });
    const found = described.data?.table;
    useEffect(() => void refresh("rows", name), [found?.uid, found?.version]);
    const tabs = [
        { id: "rows", label: "Rows", count: found?.rowCount },
        { id: "sql", label: "SQL" },
        { id: "columns", label: "Columns", count: found?.columns.length },
        { id: "versions", label: "Versions" },
    ];
    const scope = `tables=${table}`;
    const readNewest = async () => (await raw.getTable({ name })).table;
    const drop = (
        <Delete
            small
            label="Drop table…"
            kind={TrashKind.TABLE}
            path={table}
            content="with all its rows and versions"
            confirmName={table}
            command={(flag) => cli("room", "table", "drop", flag, operands(room, table))}
            read={readNewest}
            remove={(purge, { etag }) => raw.deleteTable({ name, etag, purge })}
            onDeleted={() => setParams({ table: "", version: "" })}
        />
    );
    const footer = version > 0n && (
        <>
            <span className="grow">
                <b>Version {formatNumber(version)}</b> <span className="muted">Restoring it adds a new version.</span>
            </span>
            <Button onClick={() => choose("")}>Show newest</Button>
            <Change
                variant="primary"
                label="Restore…"
                icon={RotateCcw}
                scope={scope}
                done="Restored"
                command={cli("room", "table", "restore", operands(room, table, version))}
                read={readNewest}
                run={({ etag }) => raw.restoreTable({ name, version, etag }).then(() => choose(""))}
            >
                The table gets the rows and columns of version {formatNumber(version)}. Its newest version is kept.
            </Change>
        </>
    );
    const segments = table.split("/");
    return (
        <Card
            fill
            tabs={
                <Tabs label={table} tabs={tabs} value={view} onChange={(id) => setParams({ view: id, version: "" })} />
            }
            actions={drop}
            footer={footer}
        >
            {view === "rows" && (
                <PagedGrid source={[name, version]} readPage={(offset) => readTable(parent, table, version, offset)} />
            )}
            {view === "sql" && <Sql table={table} example={`SELECT * FROM ${quoted(segments.at(-1)!)} LIMIT 100`} />}
            {view === "columns" && (
                <Table
                    label="Columns"
                    read={described}
                    rows={found?.columns ?? []}
                    keyOf={(column) => column.name}
                    columns={COLUMNS}
                />
            )}
            {view === "versions" && <Versions name={name} />}
        </Card>
    );
}

function Versions({ name }: { name: string }) {
    const read = useRead(
        ["rows", name, "versions"],
        async (signal) => {
            const versions = [];
            for await (const page of pages(raw.listTableVersions, { name, pageSize: 1000 }, { signal }))
                versions.push(...page.versions);
            return versions.reverse();
        },
        FROM_TABLES,
    );
    return (
        <Table
            label="Versions"
            read={read}
            rows={read.data ?? []}
            keyOf={(row) => String(row.version)}
            columns={VERSIONS}
            onOpen={({ version }) => setParams({ version, view: "" })}
        />
    );
}
