// Runs SQL over a room's tables, or in one database. Writing needs a confirmation.

import { Download, Pencil, Play } from "lucide-react";
import { useState } from "react";

import { cli, download, operands, plural, useKept, useParam, useRoom } from "../../data";
import { Action, Button, Code, CopyCommand, ErrorNote, TextArea, useWrite } from "../../ui";
import { Grid } from "./Grid";
import { type Result, csvOf, queryDatabase, queryTables } from "./results";

/** A longer statement stays out of the address. */
const MAX_LINKED_LENGTH = 2000;

export function Sql({ database, table, example }: { database?: string; table?: string; example: string }) {
    const namespace = table?.split("/").slice(0, -1).join("/") ?? "";
    const { room, parent } = useRoom();
    const [linked, setLinked] = useParam("sql", "", { replace: true });
    // A statement that has run is in the address, and needs no warning.
    const [kept, keep] = useKept("sql", parent, database ?? "", table ?? "");
    const [sql = kept || linked || example, setSql] = useState<string>();
    const type = (text: string) => {
        setSql(text);
        keep(text);
    };
    const [result, setResult] = useState<Result>();
    const [error, setError] = useState<unknown>();
    const query = useWrite(setError);
    const saving = useWrite(setError);
    const run = async ({ readOnly }: { readOnly: boolean }) => {
        setError(undefined);
        setResult(undefined);
        setSql(sql);
        setLinked(sql.length <= MAX_LINKED_LENGTH ? sql : "");
        if (sql.length <= MAX_LINKED_LENGTH) keep("");
        setResult(
            await (database
                ? queryDatabase(parent, database, sql, readOnly)
                : queryTables(parent, namespace, sql, readOnly)),
        );
    };
    const read = () => query.run(() => run({ readOnly: true }));
    const command = database
        ? cli("room", "sql", "run", operands(room, database, sql))
        : cli("room", "table", "query", namespace !== "" && `--namespace=${namespace}`, operands(room, sql));
    return (
        <>
            <div className="section tables-sql">
                <TextArea
                    bare
                    mono
                    label="SQL"
                    value={sql}
                    onChange={type}
                    onKeyDown={({ key, ctrlKey, metaKey }) => key === "Enter" && (ctrlKey || metaKey) && read()}
                />
                <ErrorNote error={error} />
                <div className="inline wrap">
                    <span className="muted grow" role="status">
                        {query.isRunning ? "Running…" : result ? summaryOf(result) : "Ctrl Enter runs a query."}
                    </span>
                    {result?.rows[0] && (
                        <Button
                            icon={Download}
                            disabled={saving.isRunning}
                            onClick={() => saving.run(() => save(result))}
                        >
                            {result.readAll ? "CSV of all rows" : result.isCut ? "CSV of these rows" : "CSV"}
                        </Button>
                    )}
                    <CopyCommand command={command} />
                    <Action
                        label="Run as write…"
                        icon={Pencil}
                        scope={database ? `sql=${database}` : "tables"}
                        command={command}
                        run={() => run({ readOnly: false })}
                        loses={
                            database
                                ? "Rows that the statement changes or deletes are lost."
                                : "A dropped table moves to the trash, unless the project has turned that off. Changed rows stay in the table's earlier versions."
                        }
                    >
                        <Code code={sql} />
                    </Action>
                    <Button variant="primary" icon={Play} disabled={query.isRunning} onClick={read}>
                        Run query
                    </Button>
                </div>
            </div>
            {result?.rows[0] && <Grid {...result} />}
        </>
    );
}

async function save(result: Result): Promise<void> {
    download("result.csv", csvOf((await result.readAll?.()) ?? result));
}

function summaryOf({ rows, changes, isCut }: Result): string {
    return changes === undefined
        ? `${isCut ? "The first " : ""}${plural(rows.length, "row")}`
        : `${plural(changes, "row")} changed`;
}
