// A queue's items by state, beside the panel of one item. Nothing here leases an item.

import { JobState, type Queue, type QueueItem, type QueueStats } from "conclave-client/api";
import { CircleCheck, SearchX } from "lucide-react";
import { useState } from "react";

import {
    type ReadOptions,
    can,
    formatNumber,
    setParams,
    shortName,
    useCall,
    useDebounced,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import { Button, Card, Empty, Filter, Split, type Tab, Table, Tabs } from "../../ui";
import { useJobOf } from "../jobs/JobLink";
import { deadLetterQueueOf } from "../overview/queues";
import { Causes, useCauses, useOwnDeadCount } from "./Causes";
import { queueCommand, sendCode, workCode } from "./commands";
import { ItemPanel } from "./ItemPanel";
import { RedriveAction, SelectionBar, describeCount } from "./Selection";
import { PREVIEW_BYTES, VIEWS, readyAt } from "./views";

const PAGE_SIZE = 500;
const SEARCH_MS = 30_000;
const keyOf = ({ item }: QueueItem) => String(item);

export function Items({ queue, stats }: { queue: Queue; stats: QueueStats }) {
    const { parent } = useRoom();
    const [state] = useParam("state");
    const [typed, setTyped] = useParam("q");
    const [chosenCause] = useParam("cause");
    const [opened, setOpened] = useParam("item");
    const text = useDebounced(typed);
    const view = VIEWS.find(({ id }) => id === state) ?? VIEWS[0]!;
    const isDead = view.id === "dead";
    const dead = useDeadLetterQueue(queue, stats);
    const holder = isDead ? dead.name : shortName(queue.name);
    const cause = isDead ? chosenCause : "";
    const search = { parent: `${parent}/queues/${holder}`, text, sourceQueue: isDead ? dead.source : "" };
    const filter = { ...search, cause };
    // A dead-letter queue does not exist before its first item.
    const exists = !isDead || dead.count > 0n;
    const request = {
        ...filter,
        state: view.state,
        deadLetters: isDead,
        pageSize: PAGE_SIZE,
        maxBodyBytes: PREVIEW_BYTES,
    };
    // A search may read the whole queue, which is too much to repeat at each change.
    const renewal: ReadOptions = text ? { everyMs: SEARCH_MS } : { live: ["queues"] };
    const items = usePages("searchItems", request, (page) => page.items, { ...renewal, enabled: exists });
    const rows = exists ? items.rows : [];
    const counted = useCauses(search, `${dead.count} ${queue.totals?.dead}`, isDead && exists);
    const matching = counted?.causes.reduce(
        (sum, one) => (!cause || one.cause === cause ? sum + Number(one.count) : sum),
        0,
    );

    const list = JSON.stringify(request);
    // With `areAll`, `marked` are the exceptions.
    const [ticks, setTicks] = useState<{ list: string; marked: Set<bigint>; areAll: boolean }>();
    const { marked, areAll } = ticks?.list === list ? ticks : { marked: new Set<bigint>(), areAll: cause !== "" };
    const ticked = rows.filter(({ item }) => marked.has(item) !== areAll);
    const tick = (keys: Set<string>) => {
        // The ticks stand for all dead letters only if the list has more of them than it has loaded.
        const takesAll = isDead && items.hasMore && keys.size > 0 && (areAll || keys.size === rows.length);
        const marked = new Set(rows.filter((row) => keys.has(keyOf(row)) !== takesAll).map(({ item }) => item));
        setTicks({ list, marked, areAll: takesAll });
    };
    const unticked = rows.length - ticked.length;
    const total = items.hasMore ? Math.max(matching ?? 0, rows.length) : rows.length;
    const isPartial = items.hasMore && counted?.isPartial !== false;
    const footer = ticked.length > 0 && (
        <SelectionBar
            selection={
                areAll ? { ...filter, except: [...marked] } : { ...filter, items: ticked.map(({ item }) => item) }
            }
            state={view.state}
            count={areAll ? total - unticked : ticked.length}
            isPartial={areAll && isPartial}
        />
    );

    const offer = isDead && rows.length > 0 && (
        <>
            <span className="muted grow">Choose a cause or tick items to redrive only those.</span>
            <RedriveAction
                label="Redrive all…"
                title={`Redrive ${describeCount(total, isPartial).toLowerCase()}`}
                selection={filter}
                what={describeCount(total, isPartial)}
            />
        </>
    );

    const counts = [queue.readyCount, queue.leasedCount, queue.delayedCount, queue.groupedCount, dead.own];
    const tabs = VIEWS.map(({ id, label }, index): Tab => ({
        id,
        label,
        count: counts[index],
        tone: id === "dead" && dead.own !== "0" ? "bad" : undefined,
    }));
    const columns = view.columns.map((column) =>
        column === readyAt
            ? {
                  ...column,
                  cell: (item: QueueItem) =>
                      item.attempts > 0 ? <ReadyAt queue={holder} item={item} /> : column.cell(item),
              }
            : column,
    );
    const index = rows.findIndex((row) => keyOf(row) === opened);
    const opener = (row?: QueueItem) => row && (() => setOpened(keyOf(row)));
    const panel = /^[1-9]\d{0,18}$/.test(opened) && (
        <ItemPanel
            queue={holder}
            number={BigInt(opened)}
            onClose={() => setOpened("")}
            onPrevious={opener(rows[index - 1])}
            onNext={opener(rows[index + 1])}
        />
    );
    return (
        <Split side={panel} sideWidth="356px">
            <Card
                fill
                footer={footer || offer}
                actions={<Filter label="Search bodies" value={typed} onChange={setTyped} />}
                tabs={
                    <Tabs
                        label="State of the items"
                        tabs={tabs}
                        value={view.id}
                        onChange={(state) => setParams({ state, item: "", cause: "" })}
                    />
                }
            >
                {counted && counted.causes.length > 0 && (
                    <Causes {...counted} value={cause} onChange={(cause) => setParams({ cause })} />
                )}
                <Table
                    key={list}
                    label="Items"
                    read={exists ? items : undefined}
                    rows={rows}
                    keyOf={keyOf}
                    columns={columns}
                    selected={opened}
                    onOpen={(row) => setOpened(keyOf(row))}
                    checked={new Set(ticked.map(keyOf))}
                    onCheck={tick}
                    empty={
                        exists && (text || cause) ? (
                            <NoMatch />
                        ) : (
                            <NoItems queue={shortName(queue.name)} state={view.id} />
                        )
                    }
                />
            </Card>
        </Split>
    );
}

/** A queue that holds the dead letters of others shows those as its own. */
function useDeadLetterQueue(queue: Queue, stats: QueueStats) {
    const name = shortName(queue.name);
    const mayHold = stats.deadCount === 0n && queue.readyCount > 0n;
    const first = useCall("searchItems", { parent: queue.name, pageSize: 1, maxBodyBytes: 1 }, { enabled: mayHold });
    const { parent } = useRoom();
    const holder = stats.deadLetterQueue;
    const listed = useCall(
        "listQueues",
        { parent, pageSize: 1000 },
        { enabled: stats.deadCount > 0n && can("queues.list") },
    );
    const others = listed.data?.queues.filter((other) => other.name !== queue.name) ?? [];
    const isShared = holder !== `${name}.dead` || others.some((other) => deadLetterQueueOf(other) === holder);
    const own = useOwnDeadCount(`${parent}/queues/${holder}`, name, stats.deadCount, isShared);
    if (mayHold && first.data?.items[0]?.deadLetter)
        return { name, source: "", count: queue.size, own: formatNumber(queue.size) };
    return { name: holder, source: name, count: stats.deadCount, own };
}

/** The item of a parked job is delayed by a year, although the end of a wait makes it ready. */
function ReadyAt({ queue, item }: { queue: string; item: QueueItem }) {
    return useJobOf(queue, item.item, {})?.state === JobState.PARKED ? "parked" : readyAt.cell(item);
}

function NoMatch() {
    return (
        <Empty
            icon={SearchX}
            title="No item matches"
            actions={<Button onClick={() => setParams({ q: "", cause: "" })}>Show all</Button>}
        />
    );
}

function NoItems({ queue, state }: { queue: string; state: string }) {
    const { room } = useRoom();
    switch (state) {
        case "leased":
            return (
                <Empty title="No item is leased" code={workCode(room, queue)}>
                    A worker holds an item until it acknowledges it.
                </Empty>
            );
        case "delayed":
            return (
                <Empty title="No item is delayed" code={queueCommand("send", [room, queue, "later"], { delay: "10m" })}>
                    Items wait here for their time or their next attempt, and parked jobs for the end of a wait.
                </Empty>
            );
        case "grouped":
            return (
                <Empty
                    title="No item waits for its group"
                    code={queueCommand("send", [room, queue, "first", "second"], { group: "customer-7" })}
                >
                    The items of a group are delivered one at a time.
                </Empty>
            );
        case "dead":
            return (
                <Empty icon={CircleCheck} title="No dead letters" code={'throw new Reject("unknown currency");'}>
                    An item lands here when it runs out of attempts, or when a worker rejects it.
                </Empty>
            );
        default:
            return (
                <Empty title="No item is ready" code={sendCode(room, queue)}>
                    Send one, and it appears here.
                </Empty>
            );
    }
}
