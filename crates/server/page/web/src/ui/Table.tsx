// Tables and lists of any length. Only the rows in view are drawn.

import { useVirtualizer } from "@tanstack/react-virtual";
import {
    type ComponentProps,
    type ReactNode,
    type SyntheticEvent,
    useCallback,
    useEffect,
    useLayoutEffect,
    useRef,
} from "react";

import { type MaybePages, absentService, isOutage, plural, useNextPage } from "../data";
import { classes } from "./classes";
import { Checkbox } from "./Form";
import { releaseRows, useHeldRows } from "./heldRows";
import { arrowKeys, leaveRowsAtTab } from "./keys";
import { useMedia } from "./media";
import { ErrorNote, Failure, Loading } from "./States";

export interface Column<Row> {
    title: string;
    cell(row: Row): ReactNode;
    /** Pixels, or a share such as "2fr". Default: "1fr". */
    width?: number | string;
    align?: "right";
    /** Such as "muted" or "mono". */
    className?: string;
    /** Leaves the column out on a phone. */
    wideOnly?: boolean;
}

interface RowsProps<Row> {
    label: string;
    rows: readonly Row[];
    keyOf(row: Row): string;
    /** The read behind the rows. Gives the states "loading" and "failed", and further pages. */
    read?: MaybePages;
    empty?: ReactNode;
    /** Key of the highlighted row, which is scrolled into view. */
    selected?: string;
    /** Starts at the end, and stays there as rows arrive. Further pages then load at the top. */
    follow?: boolean;
    /** Estimate in pixels. Rows are measured. */
    rowHeight?: number;
}

interface TableProps<Row> extends RowsProps<Row> {
    columns: Column<Row>[];
    headless?: boolean;
    /** Called by a click or by Enter. */
    onOpen?: (row: Row) => void;
    /** Set if `onOpen` changes the rows, as in a tree or a folder. */
    unfolds?: boolean;
    /** Content below the selected row. */
    detail?: (row: Row) => ReactNode;
    /** Keys of the ticked rows. Adds a column of check boxes. */
    checked?: ReadonlySet<string>;
    onCheck?: (keys: Set<string>) => void;
}

const ROW_HEIGHT = 36;
const HEAD_HEIGHT = 32;
/** Distance from the last row at which the next page is loaded. */
const LOOKAHEAD_ROWS = 20;

export function Table<Row>(props: TableProps<Row>) {
    const { keyOf, selected, onOpen, detail } = props;
    const isPhone = useMedia("(max-width: 760px)");
    const columns = [...checkColumn(props), ...props.columns.filter(({ wideOnly }) => !(wideOnly && isPhone))];
    const style = { gridTemplateColumns: columns.map(({ width }) => trackOf(width)).join(" ") };
    const head = !props.headless && (
        <div role="row" className="table-row table-head" style={style}>
            {columns.map(({ title, align }, index) => (
                <div key={index} role={title ? "columnheader" : "cell"} className={align}>
                    {index === 0 && props.checked ? <CheckAll {...props} /> : title}
                </div>
            ))}
        </div>
    );
    const open = (row: Row, { target }: SyntheticEvent) => {
        if ((target as Element).closest("a, button, input, label, select, .menu")) return;
        if (props.unfolds) releaseRows();
        onOpen?.(row);
    };
    const draw = (row: Row) => {
        const isSelected = keyOf(row) === selected;
        const opened = isSelected && detail?.(row);
        return (
            <>
                <div
                    role="row"
                    className="table-row"
                    style={style}
                    aria-current={isSelected || undefined}
                    tabIndex={onOpen && 0}
                    onClick={(event) => open(row, event)}
                    onKeyDown={(event) => event.key === "Enter" && open(row, event)}
                >
                    {columns.map((column) => (
                        // A narrower window drops columns, which must not close a dialog that another cell has opened.
                        <div
                            key={props.columns.indexOf(column)}
                            role="cell"
                            className={classes(column.align, column.className)}
                        >
                            {column.cell(row)}
                        </div>
                    ))}
                </div>
                {opened && (
                    <div role="row">
                        <div role="cell" className="table-detail">
                            {opened}
                        </div>
                    </div>
                )}
            </>
        );
    };
    return <Rows {...props} role="table" head={head} hasFocusableRows={Boolean(onOpen)} draw={draw} />;
}

/** Rows of any shape and height, such as a chat. */
export function List<Row>({ children, ...props }: RowsProps<Row> & { children(row: Row): ReactNode }) {
    return <Rows {...props} role="list" draw={children} />;
}

type Drawing<Row> = RowsProps<Row> &
    Pick<ComponentProps<"div">, "role"> & { head?: ReactNode; hasFocusableRows?: boolean; draw(row: Row): ReactNode };

function Rows<Row>(props: Drawing<Row>) {
    const { rows, read, empty } = props;
    // With a filter, a page may be empty although more rows exist.
    useNextPage(read, rows.length === 0);
    if (rows.length > 0)
        return (
            <>
                {!isOutage(read?.error) && <ErrorNote error={read?.error} />}
                <Scroller {...props} />
            </>
        );
    // Above an earlier answer, a banner names the absent service.
    if (read?.error && !(read.data && absentService(read.error)))
        return <Failure error={read.error} retry={read.refetch} />;
    if (read?.isLoading || read?.hasMore) return <Loading />;
    return empty && typeof empty !== "string" ? (
        empty
    ) : (
        <div className="empty muted">{empty ?? "Nothing here yet."}</div>
    );
}

function Scroller<Row>({
    label,
    rows,
    keyOf,
    read,
    selected,
    follow,
    rowHeight = ROW_HEIGHT,
    role,
    head,
    hasFocusableRows,
    draw,
}: Drawing<Row>) {
    const scroller = useRef<HTMLDivElement>(null);
    const { shown, gone, waiting, release, handlers } = useHeldRows(rows, keyOf);
    const virtual = useVirtualizer({
        count: shown.length,
        getScrollElement: () => scroller.current,
        estimateSize: () => rowHeight,
        getItemKey: useCallback((index: number) => keyOf(shown[index]!), [shown]),
        scrollPaddingEnd: head ? HEAD_HEIGHT : 0,
        overscan: 8,
    });
    const items = virtual.getVirtualItems();
    const height = virtual.getTotalSize();
    const indexOf = (key: unknown) => shown.findIndex((row) => keyOf(row) === key);

    // Rows that arrive above the view must not push it away.
    const place = useRef<{ isAtEnd: boolean; top?: { key: unknown; start: number } }>({ isAtEnd: true });
    const notePlace = () => {
        const { scrollTop, scrollHeight, clientHeight } = scroller.current!;
        const top = scrollTop > 0 || follow ? virtual.getVirtualItemForOffset(scrollTop) : undefined;
        place.current = { top, isAtEnd: scrollHeight - scrollTop - clientHeight < rowHeight };
    };
    useLayoutEffect(() => {
        const { top } = place.current;
        const moved = top && virtual.measurementsCache[indexOf(top.key)];
        if (moved && moved.start !== top.start) scroller.current!.scrollTop += moved.start - top.start;
        place.current.top = moved;
    }, [shown]);
    useLayoutEffect(() => {
        const isHeld = shown !== rows;
        if (follow && place.current.isAtEnd && !isHeld) scroller.current!.scrollTop = scroller.current!.scrollHeight;
    }, [follow, height, shown]);
    useEffect(() => {
        const index = selected ? indexOf(selected) : -1;
        if (index >= 0) virtual.scrollToIndex(index);
    }, [selected]);
    useEffect(release, [read?.isPlaceholderData]);
    const rowsAhead = follow ? (items[0]?.index ?? Infinity) : shown.length - (items.at(-1)?.index ?? 0);
    const isSettled = !(follow && place.current.isAtEnd && shown.length > LOOKAHEAD_ROWS) && gone.size < shown.length;
    useNextPage(read, isSettled && rowsAhead < LOOKAHEAD_ROWS);

    return (
        <div className="rows">
            <div
                ref={scroller}
                className="rows-scroller"
                role={role}
                aria-label={label}
                tabIndex={0}
                onScroll={notePlace}
                onKeyDown={arrowKeys(".table-row[tabindex]")}
            >
                {head}
                <div
                    className="rows-body"
                    style={{ height, paddingTop: items[0]?.start }}
                    {...handlers}
                    onKeyDown={hasFocusableRows ? leaveRowsAtTab : undefined}
                >
                    {items.map(({ key, index }) => (
                        <div
                            key={key}
                            ref={virtual.measureElement}
                            data-index={index}
                            role={role === "list" ? "listitem" : "rowgroup"}
                            className={classes(key === selected && "selected", gone.has(key as string) && "gone")}
                        >
                            {draw(shown[index]!)}
                        </div>
                    ))}
                </div>
            </div>
            {waiting > 0 && (
                <span className="rows-waiting">Paused under the pointer · {plural(waiting, "new row")}</span>
            )}
        </div>
    );
}

function trackOf(width: number | string = "1fr"): string {
    if (typeof width === "number") return `${width}px`;
    return /^[\d.]+fr$/.test(width) ? `minmax(56px, ${width})` : width;
}

function checkColumn<Row>({ checked, onCheck, keyOf }: TableProps<Row>): Column<Row>[] {
    if (!checked) return [];
    const toggle = (key: string) => {
        const keys = new Set(checked);
        if (!keys.delete(key)) keys.add(key);
        onCheck?.(keys);
    };
    const cell = (row: Row) => (
        <Checkbox
            bare
            label={`Select ${keyOf(row)}`}
            value={checked.has(keyOf(row))}
            onChange={() => toggle(keyOf(row))}
        />
    );
    return [{ title: "", width: 17, cell }];
}

function CheckAll<Row>({ rows, keyOf, checked, onCheck }: TableProps<Row>) {
    const areAll = rows.every((row) => checked?.has(keyOf(row)));
    return (
        <Checkbox
            bare
            label="Select all"
            value={areAll}
            onChange={() => onCheck?.(new Set(areAll ? [] : rows.map(keyOf)))}
        />
    );
}
