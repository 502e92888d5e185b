// The form that sends an item, or replaces a dead letter with an edited copy.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { ItemNotFound } from "conclave-client";
import type { QueueItem } from "conclave-client/api";
import { Pencil, Plus } from "lucide-react";
import { useState } from "react";

import { bytesOf, isJson, piped, raw, textOf, useRoom } from "../../data";
import { Action, ErrorNote, TextField, ValueEditor } from "../../ui";
import { queueCommand } from "./commands";

interface Props {
    queue: string;
    replaces?: { queue: string; item: QueueItem };
    /** True once the dead letter has left its queue. An open form then keeps its draft. */
    isGone?: boolean;
}

const GONE = "another person or program has resent, redriven or deleted this dead letter, so nothing is sent";

async function requireDeadLetter(parent: string, item: bigint): Promise<void> {
    await raw.getItem({ parent, item }).catch((cause: unknown) => {
        throw cause instanceof ItemNotFound ? new Error(GONE, { cause }) : cause;
    });
}

export function SendAction({ queue, replaces, isGone }: Props) {
    const { room, parent } = useRoom();
    const original = replaces?.item.content;
    const headers = original?.headers ?? {};
    const initial = {
        body: original?.body ?? bytesOf(""),
        contentType: original ? original.contentType || "application/octet-stream" : "",
        group: original?.group ?? "",
        priority: String(original?.priority ?? 0),
        delay: "0",
    };
    const [draft, setDraft] = useState(initial);
    const bind = <Field extends keyof typeof draft>(field: Field) => ({
        value: draft[field],
        onChange: (value: (typeof draft)[Field]) => setDraft({ ...draft, [field]: value }),
    });
    const { body, group } = draft;
    const contentType = draft.contentType || (isJson(textOf(body) ?? "") ? "application/json" : "text/plain");
    const priority = Number(draft.priority);
    const delayMs = 1000 * Number(draft.delay);
    const send = async () => {
        const item = {
            body,
            contentType,
            headers,
            group,
            priority,
            delay: delayMs ? durationFromMs(delayMs) : undefined,
        };
        if (replaces) await requireDeadLetter(`${parent}/queues/${replaces.queue}`, replaces.item.item);
        await raw.sendItems({ parent: `${parent}/queues/${queue}`, items: [item] });
        if (replaces)
            await raw.cancelItems({ parent: `${parent}/queues/${replaces.queue}`, items: [replaces.item.item] });
    };
    const command = () => {
        const header = Object.entries(headers).map((pair) => pair.join("="));
        const flags = {
            file: "-",
            "content-type": contentType,
            header,
            group,
            priority,
            delay: delayMs && `${delayMs}ms`,
        };
        const sending = piped(body, queueCommand("send", [room, queue], flags));
        return replaces
            ? `${sending} && ${queueCommand("cancel", [room, replaces.queue, replaces.item.item])}`
            : sending;
    };
    const look = replaces
        ? { label: "Edit and resend", icon: Pencil, submit: "Resend" }
        : { label: "Send item", icon: Plus };
    return (
        <Action
            {...look}
            scope={[queue, replaces?.queue ?? queue].map((name) => `queues.send=${name}`)}
            onOpen={() => setDraft(initial)}
            run={send}
            disabled={isGone}
            notice={<ErrorNote error={isGone && GONE} />}
            command={command}
            done={`Sent to ${queue}`}
        >
            {replaces && (
                <div className="muted">
                    Sends a new item to {queue}, and then deletes this dead letter with its delivery history. A job
                    starts again under a new id, and runs all its steps again. A redrive keeps them.
                </div>
            )}
            <ValueEditor label="Body" {...bind("body")} />
            <div className="queues-fields">
                <TextField label="Content type" placeholder={contentType} {...bind("contentType")} />
                <TextField label="Group" placeholder="none" {...bind("group")} />
                <TextField label="Priority (9 goes first)" type="number" min={0} max={9} {...bind("priority")} />
                <TextField label="Delay in seconds" type="number" min={0} {...bind("delay")} />
            </div>
        </Action>
    );
}
