// Converts the parts of a model's response to and from the JSON of a step.

import type { wrapLanguageModel } from "ai";

type Streamed = Awaited<ReturnType<ReturnType<typeof wrapLanguageModel>["doStream"]>>;
export type Part = Streamed["stream"] extends ReadableStream<infer P> ? P : never;

/** The fields that are not JSON: a response's time, and a file's bytes or URL. */
interface Special {
    type?: string;
    timestamp?: Date | string;
    data?: { data?: Uint8Array | string; url?: URL | string };
}

/** Joins consecutive deltas, which would take many times the size of their text. */
export function joined(parts: readonly Part[]): Part[] {
    const result: Part[] = [];
    for (const part of parts) {
        const last = result.at(-1);
        if (part.type === "raw" || part.type === "ping") continue;
        const continues = "delta" in part && last && "delta" in last && last.type === part.type && last.id === part.id;
        if (!continues || last.providerMetadata) result.push(part);
        else result[result.length - 1] = { ...part, delta: last.delta + part.delta };
    }
    return result;
}

/** The AI SDK takes Base64 in place of a file's bytes. Dates and URLs become text by themselves. */
export function freeze<T extends object>(part: T): T {
    const { data } = part as Special;
    if (!isFile(part) || typeof data?.data !== "object") return part;
    const text = Array.from(data.data, (byte) => String.fromCharCode(byte)).join("");
    return { ...part, data: { ...data, data: btoa(text) } };
}

export function thaw<T extends object>(part: T): T {
    const { timestamp, data } = part as Special;
    if (isFile(part) && data?.url) return { ...part, data: { ...data, url: new URL(data.url) } };
    return timestamp ? { ...part, timestamp: new Date(timestamp) } : part;
}

function isFile({ type }: Special): boolean {
    return type === "file" || type === "reasoning-file";
}
