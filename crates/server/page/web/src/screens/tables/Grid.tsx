// Rows with any columns. A row opens to show its whole values.
import { useMemo, useState } from "react";

import { type Read, preview, usePagedRead } from "../../data";
import { type Column, Dialog, Section, Table, ValueView } from "../../ui";
import { type Cell, FROM_TABLES, PAGE_ROWS, type Result } from "./results";

/** Bounds of a column's width, in characters, and the pixels that one takes. */
const MIN_CHARACTERS = 6;
const MAX_CHARACTERS = 60;
const CHARACTER_WIDTH = 7.3;
/** The gap between two columns, and the padding of a row's two ends. */
const GAP = 14;
const PADDING = 32;

export function Grid({ columns, rows, read }: Result & { read?: Read<unknown> }) {
    const [opened, setOpened] = useState<Cell[]>();
    const indexes = useMemo(() => [...rows.keys()], [rows]);
    const widths = useMemo(() => columns.map((title, column) => widthOf(title, rows, column)), [columns, rows]);
    const drawn = columns.map((title, column): Column<number> => ({
        title,
        width: `minmax(${widths[column]}px, ${widths[column]}fr)`,
        className: "mono",
        cell: (index) => <CellText cell={rows[index]?.[column]} />,
    }));
    return (
        <div className="tables-grid" style={{ minWidth: widths.reduce((sum, width) => sum + width + GAP, PADDING) }}>
            <Table
                label="Rows"
                read={read}
                rows={indexes}
                keyOf={String}
                columns={drawn}
                onOpen={(index) => setOpened(rows[index])}
                empty="No rows."
            />
            {opened && (
                <Dialog wide title="Row" onClose={() => setOpened(undefined)}>
                    {opened.map(({ text, bytes }, index) =>
                        text === null ? (
                            <Section key={index} title={columns[index]} note="NULL" />
                        ) : (
                            <ValueView key={index} title={columns[index]} value={bytes ?? text} />
                        ),
                    )}
                </Dialog>
            )}
        </div>
    );
}

/** Loads pages as the grid scrolls. `source` names all inputs of `readPage`. */
export function PagedGrid({
    source,
    readPage,
    everyMs,
}: {
    source: unknown[];
    readPage(offset: number): Promise<Result>;
    everyMs?: number;
}) {
    const readAt = async (token: string) => {
        const page = await readPage(Number(token));
        return { ...page, nextPageToken: page.rows.length < PAGE_ROWS ? "" : String(Number(token) + PAGE_ROWS) };
    };
    const read = usePagedRead(["rows", ...source], readAt, (page) => page.rows, { ...FROM_TABLES, everyMs });
    return <Grid columns={read.data?.[0]?.columns ?? []} rows={read.rows} read={read} />;
}

function widthOf(title: string, rows: Cell[][], column: number): number {
    const least = Math.max(MIN_CHARACTERS, title.length + 1);
    const longest = rows.reduce((longest, row) => Math.max(longest, row[column]?.text?.length ?? 0), least);
    return Math.ceil(CHARACTER_WIDTH * Math.min(MAX_CHARACTERS, longest));
}

function CellText({ cell }: { cell?: Cell }) {
    if (!cell || cell.text === null) return <i className="muted">NULL</i>;
    return <span className={cell.isNumber ? "toned tone-violet" : undefined}>{preview(cell.text)}</span>;
}
