// The actions on a whole queue.

import { type Queue, QueueSettings_State as State } from "conclave-client/api";
import { Ban, Eraser, Pause, Play, Trash2 } from "lucide-react";
import { useState } from "react";

import { navigate, paths, plural, raw, shortName, useRoom } from "../../data";
import { Action, Change, Menu } from "../../ui";
import { queueCommand } from "./commands";
import { SendAction } from "./SendAction";
import { SettingsAction, storedSettings } from "./SettingsAction";

const PURGE_BATCH = 1000;

export function QueueActions({ queue }: { queue: Queue }) {
    const { room } = useRoom();
    const name = shortName(queue.name);
    // A dialog keeps the number with which it has opened, so that later items are not lost unseen.
    const [waiting, setWaiting] = useState(0);
    const count = () => setWaiting(Number(queue.size - queue.leasedCount));
    const isFilled = queue.size > queue.leasedCount;
    const command = (verb: string) => queueCommand(verb, [room, name]);
    const [maySend, mayReceive] = [`queues.send=${name}`, `queues.receive=${name}`];
    const stored = storedSettings(queue);
    const setState = (verb: string, state: State) => ({
        ...stored,
        scope: maySend,
        command: command(verb),
        run: ({ etag }: { etag: string }) => raw.updateQueue({ name: queue.name, etag, settings: { state } }),
    });
    // Stops at the number that the person has confirmed, even if a sender keeps the queue filled.
    const purge = async (etag?: string) => {
        for (let left = waiting; left > 0;) {
            const maxItems = Math.min(left, PURGE_BATCH);
            const { purgedCount } = await raw.purgeItems({ parent: queue.name, maxItems, etag });
            left = purgedCount > 0n ? left - Number(purgedCount) : 0;
        }
    };
    const remove = async ({ etag }: { etag: string }) => {
        if (queue.leasedCount > 0n)
            throw new Error("Consumers still hold items. Pause the queue, and wait for their leases to end.");
        await purge(etag);
        await raw.deleteQueue({ name: queue.name, etag });
        navigate(paths.room(room, "queues"));
    };
    return (
        <>
            {queue.settings?.state === State.ACTIVE ? (
                <Change key="pause" label="Pause queue" icon={Pause} {...setState("pause", State.PAUSED)}>
                    Consumers get no more items until you resume. Senders can still add items.
                </Change>
            ) : (
                <Change
                    key="resume"
                    label="Resume queue"
                    icon={Play}
                    variant="primary"
                    {...setState("resume", State.ACTIVE)}
                >
                    The queue accepts and delivers items again.
                </Change>
            )}
            <SendAction queue={name} />
            <Menu>
                <SettingsAction queue={queue} />
                <Change label="Close queue…" icon={Ban} {...setState("close", State.CLOSED)}>
                    The queue keeps its items, but refuses sends and delivers nothing until you resume.
                </Change>
                <hr />
                <Action
                    label="Purge…"
                    icon={Eraser}
                    scope={mayReceive}
                    command={command("purge")}
                    onOpen={count}
                    run={() => purge()}
                    done="Purged"
                    loses={`${plural(waiting, "waiting item")} will be lost. Leased items and dead letters stay.`}
                />
                <Change
                    label="Delete queue…"
                    {...stored}
                    icon={Trash2}
                    scope={isFilled ? [maySend, mayReceive] : maySend}
                    confirmName={waiting ? name : undefined}
                    command={(waiting ? ["purge", "delete"] : ["delete"]).map(command).join(" && ")}
                    onOpen={count}
                    run={remove}
                    done={`Deleted ${name}`}
                    loses={`The settings of ${name} and ${plural(waiting, "waiting item")} will be lost. Its dead letters stay.`}
                />
            </Menu>
        </>
    );
}
