// One conversation, which is the AI SDK's `useChat` on a room.

import { useChat } from "@ai-sdk/react";
import { getToolName, isToolUIPart, lastAssistantMessageIsCompleteWithApprovalResponses, type UIMessage } from "ai";
import { RoomChatTransport } from "conclave-client/ai";
import { useRoom } from "conclave-client/react";
import { type ReactNode, useEffect, useMemo } from "react";

export function Chat(): ReactNode {
    const room = useRoom();
    const transport = useMemo(() => new RoomChatTransport(room), [room]);
    const sendAutomaticallyWhen = lastAssistantMessageIsCompleteWithApprovalResponses;
    const chat = useChat({ id: room.uid, transport, sendAutomaticallyWhen });
    const { messages, setMessages, resumeStream } = chat;
    useEffect(() => transport.follow({ setMessages, resumeStream }), [transport, setMessages, resumeStream]);
    const isBusy = chat.status === "submitted" || chat.status === "streaming";

    function ask(form: FormData): void {
        const text = String(form.get("prompt"));
        if (messages.length === 0) room.annotate({ title: [...text].slice(0, 60).join("") }).catch(alert);
        void chat.sendMessage({ text });
    }
    function show(part: UIMessage["parts"][number], index: number): ReactNode {
        if (!isToolUIPart(part)) return part.type === "text" && <p key={index}>{part.text}</p>;
        const answer = (approved: boolean) => () => chat.addToolApprovalResponse({ id: part.approval!.id, approved });
        return (
            <p key={index} className="tool">
                {getToolName(part)} {JSON.stringify(part.input)}: {part.state}
                {part.state === "approval-requested" && <button onClick={answer(true)}>Allow</button>}
                {part.state === "approval-requested" && <button onClick={answer(false)}>Deny</button>}
            </p>
        );
    }
    return (
        <main>
            <section tabIndex={0}>
                {messages.toReversed().map(({ id, role, parts }) => (
                    <article key={id} className={role} children={parts.map(show)} />
                ))}
            </section>
            {chat.error && <em role="alert">{chat.error.message}</em>}
            <form action={ask}>
                <input name="prompt" aria-label="Prompt" placeholder="Ask something" autoComplete="off" required />
                <button disabled={isBusy}>Send</button>
                {isBusy && <input type="button" value="Stop" onClick={() => transport.stop().catch(alert)} />}
            </form>
        </main>
    );
}
