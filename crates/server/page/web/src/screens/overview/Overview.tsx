// A room's first screen: its worst problem, its time line, its events, and its present.
//
// The query holds the cursor (`time`), the open row (`event`), the time line's `range`, and the filter (`q`).

import { useMemo, useState } from "react";

import { useCursorTime } from "../../app/AtTime";
import { caller, can, setParams, toMs, useCall, useDebounced, useParam, useRoom } from "../../data";
import { Card, Loaded, Segmented, Split } from "../../ui";
import { RANGES, activityOf, useEventCounts } from "./activity";
import { Events } from "./Events";
import { useFeed } from "./feed";
import { Now } from "./Now";
import "./overview.css";
import { Problem } from "./Problem";
import { useQueues } from "./queues";
import { TimeLine } from "./TimeLine";

/** Number of revisions that are listed above the row that a link names. */
const LATER_REVISIONS = 8n;

export default function Overview() {
    const { parent, at } = useRoom();
    const time = useCursorTime();
    const [opened] = useParam("event");
    // A shared link may name a row that is far from the newest.
    const [linked, setLinked] = useState(/^\d{1,18}$/.test(opened) ? BigInt(opened) + LATER_REVISIONS : undefined);
    const revision = time ? undefined : (at ?? linked);
    const feed = useFeed(parent, useDebounced(useParam("q")[0]), { time, revision, isPaused: Boolean(opened) });

    const { read, range, setRange, spanMs } = useEventCounts();
    const queues = useQueues(spanMs);
    const activity = useMemo(
        () => read.data && activityOf(read.data.counted, read.data.stepMs, [...(queues.series?.values() ?? [])]),
        [read.data, queues.series],
    );
    const people = useCall(
        "listParticipants",
        { parent, pageSize: 1000 },
        { live: ["participants"], enabled: can("messaging.list") },
    );
    // Events do not record roles, so the role of a participant who leaves is remembered.
    const [roles] = useState(() => new Map([[caller.participant, "user"]]));
    for (const { identity, role } of people.data?.participants ?? []) roles.set(identity, role);

    const openRow = useMemo(
        () => (opened ? feed.rows.find(({ key }) => key === opened) : undefined),
        [opened, feed.rows],
    );
    const isPast = Boolean(time ?? revision ?? opened);
    const row = openRow ?? (isPast && !feed.isPlaceholderData ? feed.rows[0] : undefined);
    const cursorTime = (!openRow && time) || toMs(row?.newest.time);
    const move = (to: number | undefined) => {
        setLinked(undefined);
        setParams({ time: to, event: undefined, at: undefined }, { replace: Boolean(time && to) });
    };
    return (
        <>
            <Problem queues={queues.all} />
            <Card
                plain
                title="Time line"
                note="Drag to go back in time"
                className="overview-line"
                actions={<Segmented label="Range" options={RANGES} value={range} onChange={setRange} />}
            >
                <Loaded read={read}>
                    {() => (
                        <TimeLine
                            activity={activity!}
                            cursor={cursorTime ? { time: cursorTime, revision: row?.revision } : undefined}
                            onMove={move}
                        />
                    )}
                </Loaded>
            </Card>
            <Split side={<Now queues={queues} people={people} />}>
                <Events
                    feed={feed}
                    around={isPast ? cursorTime : undefined}
                    roles={roles}
                    hasUsedQueues={queues.read.data?.queues.some(({ size, totals }) => size || totals?.sent)}
                    onNow={() => move(undefined)}
                />
            </Split>
        </>
    );
}
