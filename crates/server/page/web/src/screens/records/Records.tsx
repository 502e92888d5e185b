// The parts that the screens of webhooks, mailboxes, routes and tools share.

import { type LucideIcon, Pause, Play, Trash2 } from "lucide-react";
import { type ReactNode, useMemo, useState } from "react";

import { type Pages, type Time, formatDateTime, setParams, useNextPage, useParam } from "../../data";
import {
    Ago,
    Badge,
    Button,
    Card,
    Change,
    Code,
    type Column,
    Dialog,
    Facts,
    Filter,
    Icon,
    Menu,
    Section,
    Split,
    Table,
} from "../../ui";

/** These records cause no events in the room. */
export const CURRENT = { everyMs: 2000 };

interface RecordsProps<Row> {
    title: string;
    /** `Tabs` in place of the title. */
    tabs?: ReactNode;
    /** The parameter of the query that names the open row. */
    param: string;
    read: Pages<unknown>;
    rows: Row[];
    idOf(row: Row): string;
    columns: Column<Row>[];
    create?: ReactNode;
    empty: ReactNode;
    /** Stands above the list. */
    notice?: ReactNode;
    panel(row: Row, onClose: () => void): ReactNode;
}

/** A list with a filter, beside the panel of its open row. */
export function Records<Row>({ title, read, rows, idOf, ...props }: RecordsProps<Row>) {
    const [id] = useParam(props.param);
    const setId = (id: string) => setParams({ [props.param]: id, row: "" });
    const [filter, setFilter] = useParam("q");
    const shown = useMemo(
        () => rows.filter((row) => idOf(row).toLowerCase().includes(filter.toLowerCase())),
        [rows, filter],
    );
    const open = rows.find((row) => idOf(row) === id);
    // A link may name a row of a later page.
    useNextPage(read, id !== "" && !open);
    const actions = (
        <>
            <Filter label="Filter by name" value={filter} onChange={setFilter} />
            {props.create}
        </>
    );
    return (
        <Split sideWidth="520px" side={open && props.panel(open, () => setId(""))}>
            {props.notice}
            <Card fill title={props.tabs ? undefined : title} tabs={props.tabs} actions={actions}>
                <Table
                    label={title}
                    read={read}
                    rows={shown}
                    keyOf={idOf}
                    columns={props.columns}
                    selected={id}
                    onOpen={(row) => setId(idOf(row))}
                    empty={filter ? "No name matches." : props.empty}
                />
            </Card>
        </Split>
    );
}

interface HistoryProps<Row> {
    title: string;
    read: Pages<Row>;
    idOf(row: Row): string;
    columns: Column<Row>[];
    actions?: ReactNode;
    empty: string;
    detail(row: Row): ReactNode;
}

/** The past work of a record, within its panel. A row opens in place. */
export function History<Row>({ title, read, idOf, columns, actions, empty, detail }: HistoryProps<Row>) {
    const [id, setId] = useParam("row");
    return (
        <Card title={title} actions={actions}>
            <Table
                label={title}
                read={read}
                rows={read.rows}
                keyOf={idOf}
                columns={columns}
                selected={id}
                onOpen={(row) => setId(idOf(row) === id ? "" : idOf(row))}
                detail={(row) => <div className="stack">{detail(row)}</div>}
                empty={empty}
            />
        </Card>
    );
}

interface RecordMenuProps<T> {
    label: string;
    record: T;
    read(): Promise<T | undefined>;
    scope: string;
    paused: boolean;
    command(verb: string): string;
    pause(paused: boolean, etag: string): Promise<unknown>;
    /** Says what the deletion loses. */
    loses: string;
    remove(etag: string): Promise<unknown>;
    /** Further actions, which come first. */
    children?: ReactNode;
}

export function RecordMenu<T extends { etag: string }>(props: RecordMenuProps<T>) {
    const { label, paused, command, pause, loses, remove, children, ...shared } = props;
    return (
        <span className="grow">
            <Menu label={label}>
                {children}
                <Change
                    label={paused ? "Resume" : "Pause"}
                    icon={paused ? Play : Pause}
                    {...shared}
                    command={command(paused ? "resume" : "pause")}
                    run={({ etag }) => pause(!paused, etag)}
                />
                <Change
                    label="Delete…"
                    icon={Trash2}
                    {...shared}
                    command={command("delete")}
                    loses={loses}
                    run={({ etag }) => remove(etag)}
                />
            </Menu>
        </span>
    );
}

export function Named({ icon, name, children }: { icon: LucideIcon; name: string; children?: ReactNode }) {
    return (
        <span className="inline">
            <Icon icon={icon} tone="accent" />
            <span className="clip">{name}</span>
            {children}
        </span>
    );
}

export function Status({ paused, isFailing }: { paused?: boolean; isFailing?: boolean }) {
    if (paused) return <Badge icon={Pause}>Paused</Badge>;
    return (
        <Badge tone={isFailing ? "bad" : "good"} dot>
            {isFailing ? "Failing" : "Active"}
        </Badge>
    );
}

export function timeColumn<Row>(title: string, timeOf: (row: Row) => Time): Column<Row> {
    return { title, width: 78, align: "right", className: "muted", cell: (row) => <Ago time={timeOf(row)} /> };
}

/** "2030-01-31 14:21:18 by Ada". */
export function creation({ createTime, creator }: { createTime?: Time; creator: string }): string {
    return formatDateTime(createTime) + (creator && ` by ${creator}`);
}

export function Annotations({ annotations = {} }: { annotations?: Record<string, string> }) {
    const facts = Object.fromEntries(Object.entries(annotations).map(([key, value]) => [key, value || "–"]));
    return (
        Object.keys(facts).length > 0 && (
            <Section title="Annotations">
                <Facts facts={facts} />
            </Section>
        )
    );
}

/** Returns the dialog that shows a new secret once, and the function that opens it. */
export function useNewSecret(advice: string): [ReactNode, (secret: string) => void] {
    const [secret, show] = useState("");
    const close = () => show("");
    const done = (
        <Button variant="primary" onClick={close}>
            Done
        </Button>
    );
    const dialog = secret && (
        <Dialog title="The new secret" footer={done} onClose={close}>
            <div>Copy it now. It is not shown again. {advice}</div>
            <Code code={secret} />
        </Dialog>
    );
    return [dialog, show];
}
