// Lets a person repeat a write whose answer was lost, without a second effect.

import { OutcomeUnknown, type Raw } from "conclave-client";

/** The cluster remembers a request id for ten minutes. */
const REMEMBERED_MS = 9 * 60_000;

/** Returns the same methods. A request that equals one with an unknown outcome gets that one's request id. */
export function withRepeats(raw: Raw): Raw {
    const undecided = new Map<string, string>();
    const wrap = (name: string, method: (request: object, options?: object) => unknown) => {
        return (request: object, options?: object) => {
            const key = () =>
                JSON.stringify([name, request], (_, part) => (typeof part === "bigint" ? `${part}` : part));
            const earlier = undecided.size > 0 ? undecided.get(key()) : undefined;
            const requestId = earlier ?? crypto.getRandomValues(new Uint32Array(4)).join("-");
            const result = method({ requestId, ...request }, options);
            if (!(result instanceof Promise)) return result;
            const remember = (error: unknown) => {
                if (earlier || !(error instanceof OutcomeUnknown)) return;
                undecided.set(key(), requestId);
                setTimeout(() => undecided.delete(key()), REMEMBERED_MS);
            };
            result.then(() => earlier && undecided.delete(key()), remember);
            return result;
        };
    };
    return Object.fromEntries(Object.entries(raw).map(([name, method]) => [name, wrap(name, method as never)])) as Raw;
}
