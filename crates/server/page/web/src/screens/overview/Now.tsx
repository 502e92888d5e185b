// The cards that show the room's present beside its events.

import { pages } from "conclave-client";
import { type Document, type Participant, type QueueConsumer, Topic } from "conclave-client/api";
import { type ReactNode, useMemo } from "react";

import {
    type Read,
    caller,
    can,
    formatAgo,
    formatNumber,
    paths,
    plural,
    raw,
    shortName,
    toMs,
    useRead,
    useRoom,
} from "../../data";
import {
    Ago,
    Badge,
    Button,
    Card,
    Icon,
    Loaded,
    Row,
    Sparkline,
    Stack,
    TOPIC_LOOKS,
    Who,
    useHeldRows,
    useNow,
} from "../../ui";
import { useOwnDeadCount } from "../queues/Causes";
import { type QueueLine, deadLetterQueueOf, type useQueues } from "./queues";

interface NowProps {
    queues: ReturnType<typeof useQueues>;
    people: Read<{ participants: Participant[] }>;
}

type EditedDocument = Document & { editor: string };

const SHOWN_DOCUMENTS = 3;
const SHOWN_PEOPLE = 4;
/** Time after an edit during which its author counts as typing. */
const TYPING_MS = 5000;

export function Now({ queues, people }: NowProps) {
    const { room, parent } = useRoom();
    const documents = useRead(["overviewDocuments", parent], (signal) => readDocuments(parent, signal), {
        live: ["documents"],
        enabled: can("sync.read"),
    });
    const edited = documents.data?.newest ?? [];
    const here = useMemo(() => distinct(people.data?.participants ?? []), [people.data]);
    const now = useNow();
    const typed = edited.filter(({ editor, updateTime }) => editor && now - toMs(updateTime) < TYPING_MS);
    const all = (tab: string, count: number) => (
        <Button variant="link" small to={paths.room(room, tab)}>
            All {formatNumber(count)}
        </Button>
    );
    const heads = (
        <span className="overview-counts muted small">
            <span>Ready</span>
            <span>Dead</span>
        </span>
    );
    return (
        <Stack>
            <Card
                title="Queues now"
                note={queues.all.length > queues.shown.length && all("queues", queues.all.length)}
                actions={queues.all.length > 0 && heads}
            >
                <Lines read={queues.read} scope="queues.list" rows={queues.shown} empty="No queues yet.">
                    {({ name, queue, ...line }) => (
                        <Row key={name} to={paths.queue(room, name)}>
                            <span className="clip grow">{name}</span>
                            <Sparkline
                                values={[...(queues.series?.get(queue.name) ?? []), queue, queue].map(
                                    ({ readyCount }) => Number(readyCount),
                                )}
                            />
                            <span className="overview-counts">
                                <span>{formatNumber(queue.readyCount)}</span>
                                <span className="muted">
                                    <DeadCount {...{ name, queue, ...line }} />
                                </span>
                            </span>
                        </Row>
                    )}
                </Lines>
            </Card>
            <Card
                title="Documents now"
                actions={
                    documents.data && documents.data.count > edited.length && all("documents", documents.data.count)
                }
            >
                <Lines read={documents} scope="sync.read" rows={edited} empty="No documents yet.">
                    {({ name, editor, updateTime }) => (
                        <Row
                            key={name}
                            to={paths.room(room, "documents", { path: shortName(name) })}
                            end={
                                typed.some((other) => other.name === name) ? (
                                    `${editor} is typing`
                                ) : (
                                    <span>
                                        {editor && `${editor}, `}
                                        <Ago time={updateTime} />
                                    </span>
                                )
                            }
                        >
                            <Icon {...TOPIC_LOOKS.documents} />
                            <span className="clip">{shortName(name)}</span>
                        </Row>
                    )}
                </Lines>
            </Card>
            <Card className="overview-here" title="Here now" actions={here.length > 0 && all("people", here.length)}>
                <Lines read={people} scope="messaging.list" rows={here.slice(0, SHOWN_PEOPLE)} empty="No one is here.">
                    {(person) => (
                        <Row key={person.name} end={doing(person, typed, queues.consumers)}>
                            <Who
                                name={person.identity}
                                role={person.role}
                                note={
                                    person.identity === caller.participant
                                        ? "you"
                                        : person.role.replace(/^user$/, "person")
                                }
                            />
                        </Row>
                    )}
                </Lines>
            </Card>
        </Stack>
    );
}

function DeadCount({ name, queue, dead, isShared }: QueueLine): ReactNode {
    const holder = `${useRoom().parent}/queues/${deadLetterQueueOf(queue)}`;
    const count = useOwnDeadCount(holder, name, dead, isShared) ?? "–";
    return ["0", "–"].includes(count) ? count : <Badge tone="bad">{count}</Badge>;
}

interface LinesProps<Line> {
    read: Read<unknown>;
    scope: string;
    rows: Line[];
    empty: string;
    children(line: Line): ReactNode;
}

function Lines<Line extends { name: string }>({ read, scope, rows, empty, children }: LinesProps<Line>) {
    const { shown, handlers } = useHeldRows(rows, ({ name }) => name);
    const note = (text: string) => (
        <Row>
            <span className="muted">{text}</span>
        </Row>
    );
    if (!can(scope)) return note(`Needs the scope ${scope}.`);
    if (read.isLoading) return note("Loading…");
    return (
        <Loaded read={read}>
            {() => <div {...handlers}>{shown.length > 0 ? shown.map((line) => children(line)) : note(empty)}</div>}
        </Loaded>
    );
}

async function readDocuments(
    parent: string,
    signal: AbortSignal,
): Promise<{ newest: EditedDocument[]; count: number }> {
    const documents = [];
    for await (const page of pages(raw.listDocuments, { parent, pageSize: 1000 }, { signal }))
        documents.push(...page.documents);
    const withEditor = async (document: Document) => {
        const { revision } = document;
        const { events } = await raw.listEvents(
            { parent, topics: [Topic.DOCUMENTS], afterRevision: revision - 1n, maxRevision: revision },
            { signal },
        );
        return { ...document, editor: events[0]?.participant ?? "" };
    };
    const newest = documents.toSorted((one, other) => Number(other.revision - one.revision)).slice(0, SHOWN_DOCUMENTS);
    // Sorted by name, two documents that are both being edited keep their places.
    newest.sort((one, other) => one.name.localeCompare(other.name));
    return { newest: await Promise.all(newest.map(withEditor)), count: documents.length };
}

/** Returns one participant for each identity: the caller, then people, agents and other programs. */
function distinct(participants: Participant[]): Participant[] {
    const rank = ({ identity, role }: Participant) =>
        identity === caller.participant ? 2 : ["agent", "user"].indexOf(role);
    return [...new Map(participants.map((person) => [person.identity, person])).values()].toSorted(
        (one, other) => rank(other) - rank(one),
    );
}

function doing(
    { identity, attributes, createTime }: Participant,
    typed: EditedDocument[],
    consumers: QueueConsumer[],
): string {
    const document = typed.find(({ editor }) => editor === identity);
    if (document) return shortName(document.name);
    const held = consumers
        .filter(({ consumer }) => consumer === identity)
        .reduce((sum, { leasedCount }) => sum + leasedCount, 0n);
    if (held) return `holds ${plural(held, "item")}`;
    return attributes.client === "console" ? "in the console" : `joined ${formatAgo(createTime)}`;
}
