// Assertions that also work in a browser.

const WITHIN_MS = 45_000;

export const newName = () => `ts-${crypto.randomUUID()}`;
export const range = (length) => Array.from({ length }, (_, index) => index);
export const next = async (iterator) => (await iterator.next()).value;

const show = (value) =>
    JSON.stringify(value, (_, part) =>
        typeof part === "bigint" ? `${part}n` : part instanceof Map ? [...part] : part,
    );

export function equal(actual, expected) {
    if (show(actual) !== show(expected)) throw new Error(`${show(actual)?.slice(0, 500)} instead of ${show(expected)}`);
}

/** Returns the error of a promise that must fail with the class `kind`. */
export async function fails(promise, kind, pattern = /./) {
    const error = await promise.then(
        () => "success",
        (error) => error,
    );
    if (error instanceof kind && pattern.test(error.message)) return error;
    throw new Error(`${error} instead of ${kind.name} with ${pattern}`);
}

export async function until(holds) {
    for (
        const end = Date.now() + WITHIN_MS;
        !(await holds());
        await new Promise((resolve) => setTimeout(resolve, 20))
    ) {
        if (Date.now() > end) throw new Error(`never true: ${holds}`);
    }
}

export async function all(iterable, field) {
    const items = [];
    for await (const item of iterable) items.push(field ? item[field] : item);
    return items;
}

/** Returns a promise that its own `open` resolves. */
export function gate() {
    const { promise, resolve } = Promise.withResolvers();
    return Object.assign(promise, { open: resolve });
}

/** Starts a quiet worker on the queue `jobs`, without pauses between attempts, and submits a job with the data 1. */
export async function start(room, handler, settings = {}, options = {}) {
    await room.queue("jobs").configure({ maxBackoffMs: 0, ...settings });
    void room.queue("jobs").work(handler, { onError() {}, ...options });
    return room.queue("jobs").submit(1);
}

export async function inState(handle, state) {
    let status;
    for await (status of handle.watch()) if (status.state === state) return status;
    throw new Error(`${show(status)} instead of the state ${state}`);
}
