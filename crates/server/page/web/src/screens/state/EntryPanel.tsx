// One entry with its changes.

import { EntryChange_Kind as Kind, type Excerpt, type ListedEvent, Topic } from "conclave-client/api";
import { ChevronDown, ChevronRight, Trash2 } from "lucide-react";
import { useState } from "react";

import {
    cli,
    formatDateTime,
    formatNumber,
    isOutage,
    operands,
    paths,
    plural,
    raw,
    useNextPage,
    usePages,
    useRead,
    useRoom,
} from "../../data";
import {
    Ago,
    Button,
    Change,
    Diff,
    ErrorNote,
    Facts,
    Link,
    Loaded,
    Panel,
    Section,
    ValueView,
    useHeldRows,
} from "../../ui";
import { EditEntry, conditionOf } from "./EditEntry";
import { readEntry } from "./entries";

const CHANGES_PER_PAGE = 10;

export function EntryPanel({ entryKey: key, onClose }: { entryKey: string; onClose(): void }) {
    const { room, parent, at } = useRoom();
    const read = useRead(["entry", parent, key, at], () => readEntry(parent, key, at), { live: at ? [] : ["state"] });
    const footer = read.data !== undefined && (
        <>
            <Change
                label="Delete…"
                icon={Trash2}
                disabled={!read.data}
                scope={`state=${key}`}
                loses={`The value of ${key} is lost once it leaves the room's history.`}
                command={cli("room", "state", "delete", `--if-revision=${read.data?.revision}`, operands(room, key))}
                record={read.data ?? undefined}
                read={async () => (await readEntry(parent, key)) ?? undefined}
                run={(seen) => raw.deleteEntry({ name: `${parent}/state/${key}`, condition: conditionOf(seen) })}
            />
            <EditEntry entryKey={key} entry={read.data ?? undefined} />
        </>
    );
    return (
        <Panel title={key} footer={footer} onClose={onClose}>
            <Loaded read={read}>
                {(entry) =>
                    entry ? (
                        <>
                            <ValueView value={entry.value} headers={entry.headers} fileName={key} />
                            <Facts
                                facts={{
                                    Written: `${formatDateTime(entry.updateTime)} by ${entry.writer}`,
                                    Revision: `${formatNumber(entry.revision)} · ${plural(entry.version, "write")}`,
                                    Expires: entry.expireTime ? <Ago time={entry.expireTime} /> : "Never",
                                }}
                            />
                        </>
                    ) : (
                        <p className="muted">This key has no entry.</p>
                    )
                }
            </Loaded>
            <Changes key={at} entryKey={key} />
        </Panel>
    );
}

function Changes({ entryKey }: { entryKey: string }) {
    const { parent, at } = useRoom();
    const request = { parent, topics: [Topic.STATE], subject: entryKey, maxRevision: at, pageSize: CHANGES_PER_PAGE };
    const changes = usePages("listEvents", request, (page) => page.events, { live: at ? [] : ["state"] });
    useNextPage(changes, changes.rows.length < CHANGES_PER_PAGE);
    const { shown, handlers } = useHeldRows(changes.rows, (event) => String(event.revision));
    return (
        <Section title="History" note={changes.data && shown.length === 0 && !changes.hasMore && "No change is kept."}>
            <ErrorNote error={!isOutage(changes.error) && changes.error} />
            <div className="section" {...handlers}>
                {shown.map((event, index) => (
                    <ChangeRow key={event.revision} event={event} isNewest={index === 0} />
                ))}
            </div>
            {changes.hasMore && (
                <Button small onClick={changes.loadMore}>
                    Older changes
                </Button>
            )}
        </Section>
    );
}

function ChangeRow({
    event: { kind, revision, participant, time },
    isNewest,
}: {
    event: ListedEvent;
    isNewest: boolean;
}) {
    const { room, parent } = useRoom();
    const [isOpen = isNewest, setOpen] = useState<boolean>();
    const change = kind.case === "entryChange" ? kind.value : undefined;
    const key = change?.key ?? "";
    const whole = async (excerpt: Excerpt | undefined, at: bigint) =>
        excerpt && excerpt.sizeBytes > excerpt.head.length ? (await readEntry(parent, key, at))?.value : excerpt?.head;
    const both = () => Promise.all([whole(change?.previousValue, revision - 1n), whole(change?.value, revision)]);
    const values = useRead(["change", parent, revision], both, { enabled: isOpen });
    if (!change) return null;
    const verb = change.created ? "Created" : change.kind === Kind.DELETED ? "Deleted" : "Changed";
    return (
        <>
            <div className="inline">
                <Button
                    variant="quiet"
                    small
                    icon={isOpen ? ChevronDown : ChevronRight}
                    label={`Diff of revision ${revision}`}
                    aria-expanded={isOpen}
                    onClick={() => setOpen(!isOpen)}
                />
                <span className="grow clip">
                    {change.kind === Kind.EXPIRED ? "Expired" : `${verb} by ${participant}`}{" "}
                    <span className="muted small">
                        · <Ago time={time} />
                    </span>
                </span>
                <Link
                    className="small"
                    title="View the room at this revision"
                    to={paths.room(room, "state", { key, at: revision })}
                >
                    rev {formatNumber(revision)}
                </Link>
            </div>
            {isOpen && <Loaded read={values}>{([before, after]) => <Diff before={before} after={after} />}</Loaded>}
            {isOpen && !change.created && !change.previousValue && (
                <span className="muted small">The value before is no longer kept.</span>
            )}
        </>
    );
}
