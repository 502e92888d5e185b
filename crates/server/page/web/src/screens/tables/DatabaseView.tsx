// One SQLite database: the rows of its tables, its schema, and SQL.

import { TrashKind } from "conclave-client/api";
import { Database } from "lucide-react";

import { cli, operands, raw, setParams, useParam, useRead, useRoom } from "../../data";
import { Card, Code, Empty, Loaded, Select, Tabs } from "../../ui";
import { Delete } from "../trash/Delete";
import { PagedGrid } from "./Grid";
import { FROM_TABLES, PAGE_ROWS, queryDatabase, quoted } from "./results";
import { Sql } from "./Sql";

const EVERY_MS = 2000;
const SCHEMA = "SELECT name, type, sql FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' ORDER BY name";
const CREATE = "CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)";
const TABS = [
    { id: "rows", label: "Rows" },
    { id: "sql", label: "SQL" },
    { id: "schema", label: "Schema" },
];

export function DatabaseView({ database }: { database: string }) {
    const { room, parent } = useRoom();
    const name = `${parent}/databases/${database}`;
    const [view, setView] = useParam("view", "rows");
    const [chosen, choose] = useParam("table");
    const schema = useRead(["schema", name], () => queryDatabase(parent, database, SCHEMA), {
        ...FROM_TABLES,
        everyMs: EVERY_MS,
    });
    const tables =
        schema.data?.rows.flatMap(([table, type]) => (["table", "view"].includes(type!.text!) ? table!.text! : [])) ??
        [];
    const table = tables.includes(chosen) ? chosen : tables[0];
    const select = `SELECT * FROM ${quoted(table ?? "")} LIMIT ${PAGE_ROWS}`;
    const actions = (
        <>
            {view === "rows" && table && <Select bare label="Table" options={tables} value={table} onChange={choose} />}
            <Delete
                small
                label="Delete database…"
                kind={TrashKind.DATABASE}
                path={database}
                content="with all its tables"
                confirmName={database}
                command={(flag) => cli("room", "sql", "delete", flag, operands(room, database))}
                read={async () => (await raw.getDatabase({ name })).database}
                remove={(purge, { etag }) => raw.deleteDatabase({ name, etag, purge })}
                onDeleted={() => setParams({ database: "", table: "" })}
            />
        </>
    );
    return (
        <Card fill tabs={<Tabs label={database} tabs={TABS} value={view} onChange={setView} />} actions={actions}>
            <Loaded read={schema}>
                {({ rows }) => {
                    if (view === "sql") return <Sql database={database} example={table ? select : CREATE} />;
                    if (!table)
                        return (
                            <Empty
                                icon={Database}
                                title="This database has no tables"
                                code={cli("room", "sql", "run", operands(room, database, CREATE))}
                            />
                        );
                    if (view === "schema")
                        return (
                            <div className="tables-sql">
                                <Code code={rows.map((row) => `${row[2]?.text};`).join("\n")} />
                            </div>
                        );
                    return (
                        <PagedGrid
                            source={[name, table]}
                            everyMs={EVERY_MS}
                            readPage={(offset) => queryDatabase(parent, database, `${select} OFFSET ${offset}`)}
                        />
                    );
                }}
            </Loaded>
        </Card>
    );
}
