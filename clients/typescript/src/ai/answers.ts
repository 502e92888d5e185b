// The user's answers to tool calls: approvals, and the results of tools that run in the browser.

import { type DynamicToolUIPart, type ToolUIPart, type UIMessage, isToolUIPart } from "ai";

type Part = UIMessage["parts"][number];
type ToolPart = ToolUIPart | DynamicToolUIPart;

export interface ToolAnswer {
    toolCallId: string;
    approved?: boolean;
    reason?: string;
    output?: unknown;
    errorText?: string;
}

export function isUnanswered(part: Part): boolean {
    if (!isToolUIPart(part)) return false;
    return part.state === "approval-requested" || (part.state === "input-available" && !part.providerExecuted);
}

/** Returns what may be an answer in a message's last step. */
export function answersOf({ parts }: UIMessage): ToolAnswer[] {
    const lastStep = parts.slice(parts.findLastIndex((part) => part.type === "step-start") + 1);
    return lastStep.filter(isToolUIPart).flatMap((part): ToolAnswer[] => {
        const { toolCallId } = part;
        if (part.state === "approval-responded")
            return [{ toolCallId, approved: part.approval.approved, reason: part.approval.reason }];
        if (part.state === "output-available") return [{ toolCallId, output: part.output ?? null }];
        return part.state === "output-error" ? [{ toolCallId, errorText: part.errorText }] : [];
    });
}

/** Applies the answers that the message waits for. They cannot change a call's input, or a result that exists. */
export function withAnswers(message: UIMessage, answers: readonly ToolAnswer[]): UIMessage {
    return mapTools(message, (part) => {
        const answer = answers.find((one) => one?.toolCallId === part.toolCallId);
        if (!answer || !isUnanswered(part)) return {};
        const { approved, reason, output, errorText } = answer;
        if (part.state === "approval-requested") {
            const approval = { ...part.approval, approved, reason: typeof reason === "string" ? reason : undefined };
            return typeof approved === "boolean" ? { state: "approval-responded", approval } : {};
        }
        if (typeof errorText === "string") return { state: "output-error", errorText };
        return output === undefined ? {} : { state: "output-available", output };
    });
}

/** Ends all that is unfinished in a message, because models refuse a history with a tool call that has no result. */
export function settled(message: UIMessage): UIMessage {
    const parts = message.parts
        .filter((part) => !isToolUIPart(part) || part.state !== "input-streaming")
        .map((part) => ("state" in part && part.state === "streaming" ? { ...part, state: "done" as const } : part));
    return mapTools({ ...message, parts }, (part) => {
        if (part.state === "approval-requested" || part.approval?.approved === false)
            return { state: "output-denied", approval: { ...part.approval, approved: false } };
        if (part.state !== "input-available" && part.state !== "approval-responded") return {};
        return { state: "output-error", errorText: "The call was interrupted, and may or may not have taken effect." };
    });
}

function mapTools(message: UIMessage, changesOf: (part: ToolPart) => object): UIMessage {
    const change = (part: Part) => (isToolUIPart(part) ? { ...part, ...changesOf(part) } : part);
    return { ...message, parts: message.parts.map(change) };
}
