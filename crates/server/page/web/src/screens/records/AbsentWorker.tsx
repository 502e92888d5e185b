// No call says whether a worker runs, so the console concludes it from work that stays undone.

import { useEffect, useState } from "react";

import { type Time, can, toMs, useCall, useRoom } from "../../data";
import { Banner, useNow } from "../../ui";

interface AbsentWorkerProps {
    /** A sentence that says what does not happen. */
    loss: string;
    /** The times at which work is due. Any change of them counts as a sign of a worker. */
    waiting?: Time[];
    /** Time for which a worker may leave due work unchanged. */
    patienceMs?: number;
}

const PATIENCE_MS = 5000;

export function AbsentWorker({ loss, waiting = [], patienceMs = PATIENCE_MS }: AbsentWorkerProps) {
    const { parent, session, isConnected } = useRoom();
    const now = useNow();
    const runs = useCall("listRuns", { parent, pageSize: 1 }, { everyMs: 2000, enabled: can("manage.read=runs") });
    // A worker starts a run when a person joins the room.
    const joinTime = session?.presence.self?.joinTime;
    const [run] = runs.data?.runs ?? [];
    const hasRun = run && (!run.endTime || toMs(run.endTime) >= toMs(joinTime));
    const isReading = isConnected && !runs.error;
    const lacksRun = useLasting(isReading && runs.data && joinTime && !hasRun ? parent : "", PATIENCE_MS);
    const isOverdue = waiting.some((time) => time && toMs(time) < now);
    const isStuck = useLasting(isReading && isOverdue ? waiting.map(toMs).join() : "", patienceMs);
    return (
        (lacksRun || isStuck) && (
            <Banner tone="warn" title="No worker seems to be running.">
                {loss} Start “conclave worker”, or read its log.
            </Banner>
        )
    );
}

/** True once a text that is not empty has stayed the same for `ms`. */
function useLasting(text: string, ms: number): boolean {
    const [lasted, setLasted] = useState("");
    useEffect(() => {
        setLasted("");
        const timer = setTimeout(() => setLasted(text), ms);
        return () => clearTimeout(timer);
    }, [text, ms]);
    return text !== "" && lasted === text;
}
