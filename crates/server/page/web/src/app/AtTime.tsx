// Turns the time of the overview's cursor into the revision that the other tabs show.

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { History } from "lucide-react";
import { type ReactNode, useEffect } from "react";

import { setParams, useCall, useParam, useRoom } from "../data";
import { Button, Card, Empty, Loaded } from "../ui";

/** Returns the time in `?time=`, in milliseconds. */
export function useCursorTime(): number | undefined {
    const [text] = useParam("time");
    return /^[1-9]\d{0,13}$/.test(text) ? Number(text) : undefined;
}

export function AtTime({ time }: { time: number }): ReactNode {
    const read = useCall("listEvents", { parent: useRoom().parent, endTime: timestampFromMs(time + 1), pageSize: 1 });
    const newest = read.data?.events[0];
    useEffect(() => {
        if (newest) setParams({ time: undefined, at: newest.commitRevision || newest.revision }, { replace: true });
    }, [newest]);
    const back = <Button onClick={() => setParams({ time: undefined })}>Back to now</Button>;
    return (
        <Card fill>
            <Loaded read={read}>
                {() =>
                    !newest && (
                        <Empty icon={History} title="The room keeps no event from before this point" actions={back} />
                    )
                }
            </Loaded>
        </Card>
    );
}
