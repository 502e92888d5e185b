// The field in which a person writes to the team.

import type { TeamMessage } from "conclave-client";
import { Reply, SendHorizontal, X } from "lucide-react";
import { type KeyboardEvent, useEffect, useRef, useState } from "react";

import { preview, useKept } from "../../data";
import { Button, CopyCommand, Select, TextArea, useWrite } from "../../ui";
import { mesh } from "./commands";
import { plainName } from "./marks";
import { useTeam } from "./openTeam";

export function Composer({ replyTo, onEndReply }: { replyTo?: TeamMessage; onEndReply(): void }) {
    const { api, name, view, agents, people, settle, canWrite } = useTeam();
    const field = useRef<HTMLTextAreaElement>(null);
    const [to, setTo] = useState("*");
    const [text, setText] = useKept("team message", name);
    const write = useWrite();
    useEffect(() => {
        if (!replyTo) return;
        setTo(replyTo.from === view.you ? replyTo.to[0] : replyTo.from);
        field.current?.focus();
    }, [replyTo]);

    const send = async () => {
        if (!text.trim() || write.isRunning) return;
        await write.run(async () => {
            await api.send(to, text, { replyTo: replyTo?.id });
            // The person may have typed on.
            setText((typed) => (typed.startsWith(text) ? typed.slice(text.length) : typed));
            onEndReply();
            if (replyTo) await settle((id) => id === replyTo.id);
        });
    };
    const sendAtEnter = (event: KeyboardEvent) => {
        if (event.key !== "Enter" || event.shiftKey || event.nativeEvent.isComposing) return;
        event.preventDefault();
        void send();
    };
    const recipients = new Set([
        "*",
        ...[...agents.map((agent) => agent.name), ...people].filter((name) => name !== view.you),
        to,
    ]);
    return (
        <div className="teams-composer">
            {replyTo && (
                <div className="inline muted small">
                    <Reply />
                    <span className="clip grow">{preview(replyTo.text)}</span>
                    <Button small variant="quiet" icon={X} label="Do not reply" onClick={onEndReply} />
                </div>
            )}
            <div className="teams-entry">
                <Select
                    bare
                    label="Recipient"
                    options={Array.from(recipients, (id) => ({ id, label: `To ${plainName(id)}` }))}
                    value={to}
                    onChange={setTo}
                />
                <TextArea
                    bare
                    ref={field}
                    label="Message"
                    rows={1}
                    disabled={!canWrite}
                    placeholder={canWrite ? `Write as ${plainName(view.you!)}` : "The past is read-only"}
                    value={text}
                    onChange={setText}
                    onKeyDown={sendAtEnter}
                />
                {text && <CopyCommand iconOnly command={mesh("send", [name, to, text], { "reply-to": replyTo?.id })} />}
                <Button
                    small
                    variant="quiet"
                    className="teams-send"
                    icon={SendHorizontal}
                    label="Send"
                    data-writes="typed"
                    disabled={!canWrite || write.isRunning}
                    onClick={send}
                />
            </div>
        </div>
    );
}
