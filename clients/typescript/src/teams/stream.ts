// One connection to a team's events: a WebSocket.

import { Condition } from "../waiting.js";
import { type Refusal, TeamError } from "./http.js";
import type { TeamEvent } from "./types.js";

/** Three of the gateway's keep-alives. */
const MAX_SILENCE_MS = 45_000;

interface Batch {
    /** The revision after which the stream can be resumed, or 0. */
    id: number;
    events: TeamEvent[];
}

/** Yields batches until the connection fails. */
export async function* batches(url: URL, key: string, signal: AbortSignal): AsyncGenerator<Batch, never> {
    const ended = new AbortController();
    const watchSilence = () => setTimeout(() => ended.abort(new Error("the stream is silent")), MAX_SILENCE_MS);
    let timer = watchSilence();
    try {
        for await (const batch of overSocket(url, key, AbortSignal.any([signal, ended.signal]))) {
            clearTimeout(timer);
            yield batch;
            timer = watchSilence();
        }
        throw new Error("the stream has ended");
    } finally {
        clearTimeout(timer);
        ended.abort();
    }
}

async function* overSocket(url: URL, key: string, signal: AbortSignal): AsyncGenerator<Batch> {
    const socket = new WebSocket(url.href.replace(/^http/, "ws"));
    const arrived: Batch[] = [];
    const changed = new Condition();
    socket.onopen = () => socket.send(JSON.stringify({ key }));
    socket.onerror = socket.onclose = () => changed.fail(new Error("the WebSocket closed"));
    socket.onmessage = ({ data }) => {
        const message: Batch | Refusal = JSON.parse(data);
        if ("error" in message) return changed.fail(new TeamError(message));
        arrived.push(message);
        changed.notify();
    };
    try {
        for (;;) {
            await changed.until(() => arrived.length > 0, signal);
            // A slow reader gets all that has arrived as one batch.
            const taken = arrived.splice(0);
            yield { id: taken.findLast(({ id }) => id)?.id ?? 0, events: taken.flatMap(({ events }) => events) };
        }
    } finally {
        socket.close();
    }
}
