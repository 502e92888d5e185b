// A room's tables and SQL databases, beside the open one.

import { Database, type LucideIcon, Plus, Table2 } from "lucide-react";
import { useState } from "react";

import {
    type Params,
    absentService,
    can,
    cli,
    formatBytes,
    operands,
    raw,
    setParams,
    shortName,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import {
    Action,
    Card,
    type Column,
    Columns,
    Empty,
    Failure,
    Icon,
    Loading,
    Stack,
    Table,
    TextArea,
    TextField,
} from "../../ui";
import { DatabaseView } from "./DatabaseView";
import { useFirstChoice } from "./firstChoice";
import { FROM_TABLES } from "./results";
import { TableView } from "./TableView";
import "./tables.css";

type Listed = { name: string; sizeBytes: bigint };

const EVERY_MS = 2000;
const EXAMPLE = "CREATE TABLE orders AS SELECT 1 AS id, 1200 AS cents";
const keyOf = (row?: Listed) => shortName(row?.name ?? "");
const show = (choice: Params) => setParams({ table: "", database: "", view: "", version: "", sql: "", ...choice });
const columnsWith = (icon: LucideIcon): Column<Listed>[] => [
    {
        title: "Name",
        cell: (row) => (
            <span className="inline">
                <Icon icon={icon} tone="accent" />
                <span className="clip">{keyOf(row)}</span>
            </span>
        ),
    },
    { title: "Size", width: 64, align: "right", className: "muted small", cell: (row) => formatBytes(row.sizeBytes) },
];

export default function Tables() {
    const { room, parent } = useRoom();
    const tables = usePages("listTables", { parent }, (page) => page.tables, {
        ...FROM_TABLES,
        everyMs: EVERY_MS,
        enabled: can("tables.read"),
    });
    const databases = usePages("listDatabases", { parent }, (page) => page.databases, {
        ...FROM_TABLES,
        everyMs: EVERY_MS,
        enabled: can("sql.read"),
    });
    const [table] = useParam("table");
    const [database] = useParam("database");
    const first = tables.rows[0] ? { table: keyOf(tables.rows[0]) } : { database: keyOf(databases.rows[0]) };
    const isRead = !tables.isFetching && !databases.isFetching;
    useFirstChoice(Boolean(table || database), isRead && first, "listTables", "listDatabases");
    const error = tables.error ?? databases.error;
    if (absentService(error) && !tables.data && !databases.data)
        return (
            <Card fill>
                <Failure error={error} />
            </Card>
        );
    const lists = (
        <Stack>
            <Card title="Tables" actions={<NewTable />}>
                <Table
                    headless
                    label="Tables"
                    read={tables}
                    rows={tables.rows}
                    keyOf={keyOf}
                    columns={columnsWith(Table2)}
                    selected={database ? "" : table}
                    onOpen={(row) => show({ table: keyOf(row) })}
                    empty={can("tables.read") ? "None yet." : "Needs the scope tables."}
                />
            </Card>
            <Card title="SQL databases" actions={<NewDatabase />}>
                <Table
                    headless
                    label="SQL databases"
                    read={databases}
                    rows={databases.rows}
                    keyOf={keyOf}
                    columns={columnsWith(Database)}
                    selected={database}
                    onOpen={(row) => show({ database: keyOf(row) })}
                    empty={can("sql.read") ? "None yet." : "Needs the scope sql."}
                />
            </Card>
        </Stack>
    );
    const empty = error ? (
        <Failure error={error} />
    ) : tables.isLoading || databases.isLoading ? (
        <Loading />
    ) : (
        <Empty icon={Table2} title="No tables yet" code={cli("room", "table", "query", room, EXAMPLE)}>
            Tables have versions, SQL, and search by words or vectors.
        </Empty>
    );
    return (
        <Columns fill widths="260px 1fr">
            {lists}
            <Stack>
                {database ? (
                    <DatabaseView key={database} database={database} />
                ) : table ? (
                    <TableView key={table} table={table} />
                ) : (
                    <Card fill>{empty}</Card>
                )}
            </Stack>
        </Columns>
    );
}

function NewTable() {
    const { room, parent } = useRoom();
    const [sql, setSql] = useState(EXAMPLE);
    return (
        <Action
            small
            iconOnly
            label="New table"
            submit="Create"
            icon={Plus}
            scope="tables"
            command={cli("room", "table", "query", operands(room, sql))}
            run={() => raw.queryTables({ parent, sql })}
        >
            <TextArea mono required label="Statement" value={sql} onChange={setSql} />
        </Action>
    );
}

function NewDatabase() {
    const { room, parent } = useRoom();
    const [database, setDatabase] = useState("");
    return (
        <Action
            small
            iconOnly
            label="New database"
            submit="Create"
            icon={Plus}
            scope="sql"
            command={cli("room", "sql", "create", operands(room, database))}
            run={() =>
                raw
                    .createDatabase({ name: `${parent}/databases/${database}` })
                    .then(() => show({ database, view: "sql" }))
            }
        >
            <TextField required label="Name" value={database} onChange={setDatabase} />
        </Action>
    );
}
