// Every method of the API, retried and resumed as the `rules` in its proto file allow.

import {
    type DescMessage,
    type DescMethod,
    type Message,
    type MessageInitShape,
    type MessageShape,
    create,
    fromBinary,
    getOption,
    toBinary,
} from "@bufbuild/protobuf";
import { type Duration, durationMs } from "@bufbuild/protobuf/wkt";

import { Bundler, type Call, canBeBundled } from "./bundles.js";
import { type Connection, type Listener, Retries, isTransient } from "./connection.js";
import { Closed, type ConclaveError, ConnectionFailed, TokenUnavailable, messageOf } from "./errors.js";
import {
    type MethodRules,
    MethodRules_Effect as Effect,
    MethodRules_Kind as Kind,
    MethodRules_Repeat as Repeat,
    MethodRules_Resume as Resume,
    rules,
} from "./generated/api.js";
import { Internal, OutcomeUnknown, TablesUnavailable } from "./generated/errors.js";
import { type Methods, methods } from "./generated/methods.js";
import { withTrace } from "./trace.js";
import { unreachable } from "./transport.js";
import { prefix } from "./transport/framing.js";
import { concat, randomId } from "./values.js";
import { type Abortable, Condition, Fifo, onAbort } from "./waiting.js";

/** A gateway looks for a leader for 10 s. */
const CALL_TIMEOUT_MS = 12_000;
/** Leaves time to move a part of a file over a slow line. */
const TRANSFER_TIMEOUT_MS = 120_000;
/** An import, a pull or an index build may take ten minutes, and a mail waits for its relay. */
const SLOW_CALL_TIMEOUT_MS = 660_000;
/** The cluster remembers a request id for ten minutes. A later retry could apply the write twice. */
const MAX_RETRY_MS = 500_000;
/** An idle stream sends a heartbeat after 45 s. */
const STREAM_TIMEOUT_MS = 60_000;
/** By default, nginx refuses a body above 1 MiB, and waits a minute for a response. A WebSocket has neither limit. */
const MAX_POST_BYTES = 960 << 10;
const LONG_CALLS = /^(CallTool|WatchTable|CreateTableIndex|ImportSqlRows|IngestMemory|Optimize.*)$/;
/** Unread bytes at which a stream pauses. */
const PAUSE_BYTES = 1 << 20;
/** Unread bytes at which a stream that cannot pause is cut. It resumes when the program has read them. */
const MAX_UNREAD_BYTES = 64 << 20;

const knownRules = new Map<DescMethod, MethodRules>();

export interface CallOptions extends Abortable {
    /** @internal Sends no request id, and retries as if there were one. The caller must expect a repeated effect. */
    withoutId?: boolean;
}

type RawMethod<M> = M extends { input: infer I extends DescMessage; output: infer O extends DescMessage }
    ? (
          request: MessageInitShape<I>,
          options?: CallOptions,
      ) => M extends { methodKind: "unary" } ? Promise<MessageShape<O>> : AsyncGenerator<MessageShape<O>, void>
    : never;

/** The methods of all services by name, such as `getQueueStats`. */
export type Raw = { readonly [Name in Exclude<keyof Methods, "connect">]: RawMethod<Methods[Name]> };

/** The fields of requests that matter for retries. */
interface Request extends Message {
    requestId?: string;
    afterRevision?: bigint;
    create?: boolean;
    take?: boolean;
    readOnly?: boolean;
    restarted?: boolean;
    wait?: Duration;
    timeout?: Duration;
    forUpdate?: boolean;
}

export function rawMethods(connection: Connection): Raw {
    const bundler = new Bundler(connection);
    const bind =
        (method: DescMethod) =>
        (fields: Record<string, unknown>, options: CallOptions = {}) => {
            const request = { ...create(method.input, fields) };
            return method.methodKind === "unary"
                ? unary(connection, bundler, method, request, options)
                : stream(connection, method, request, options.signal);
        };
    const plain = Object.entries<DescMethod>(methods).filter(([name]) => name !== "connect");
    return Object.fromEntries(plain.map(([name, method]) => [name, bind(method)])) as unknown as Raw;
}

/** The default is a tenth of this, so a long list would take ten times the calls. */
export const MAX_PAGE_SIZE = 1000;

/** Yields all pages of a list: `for await (const page of pages(client.raw.listQueues, { parent }))`. */
export async function* pages<I extends { pageToken?: string }, O extends { nextPageToken: string }>(
    list: (request: I, options?: Abortable) => Promise<O>,
    request: NoInfer<I>,
    options?: Abortable,
): AsyncGenerator<O, void> {
    let pageToken = request.pageToken ?? "";
    do {
        const page = await list({ ...request, pageToken }, options);
        yield page;
        pageToken = page.nextPageToken;
    } while (pageToken);
}

/** Unwraps a field that the server always sets. */
export function present<T>(field: T | undefined): T {
    if (field === undefined) throw new Internal("the response lacks a required field");
    return field;
}

export function outcomeUnknown(cause: unknown): OutcomeUnknown {
    if (cause instanceof OutcomeUnknown) return cause;
    return new OutcomeUnknown(`the request may or may not have taken effect: ${messageOf(cause)}`, { cause });
}

/** `getOption` decodes the rules anew at each call. */
function rulesOf(method: DescMethod): MethodRules {
    if (!knownRules.has(method)) knownRules.set(method, getOption(method, rules));
    return present(knownRules.get(method));
}

async function unary(
    connection: Connection,
    bundler: Bundler,
    method: DescMethod,
    request: Request,
    { signal, withoutId }: CallOptions,
) {
    const { kind, effect, repeat } = rulesOf(method);
    if (request.requestId === "" && !request.restarted && !withoutId) request.requestId = randomId();
    const isQuery = (method === methods.executeSql || method === methods.queryTables) && request.readOnly;
    const isHarmless = effect === Effect.READ || repeat === Repeat.SAFE || isQuery;
    const isRemembered = withoutId || (Boolean(request.requestId) && !request.take);
    const forgottenAt = Date.now() + MAX_RETRY_MS;
    const body = toBinary(method.input, request);
    const call = { method, body, headers: withTrace(), timeoutMs: timeoutMs(method, request), signal };
    const isSmall = canBeBundled(kind, method, request, body);
    const retries = new Retries(connection);
    let mayHaveHappened = false;
    for (;;) {
        try {
            return await (isSmall ? bundler.call(call, sendAlone) : sendAlone(connection, call));
        } catch (error) {
            const isUnsent = error instanceof TokenUnavailable;
            const isLost =
                !isUnsent &&
                connection.hasAnswered &&
                (kind === Kind.CALL ? error instanceof ConnectionFailed : isTransient(error));
            mayHaveHappened ||= isLost && !isHarmless && !(error instanceof TablesUnavailable);
            const isRepeatable = isHarmless || (isRemembered && Date.now() < forgottenAt);
            if (retries.allow(error) && (isRepeatable || isUnsent || !isTransient(error)) && !retries.areExhausted) {
                await retries.pauseAfter(error, signal);
            } else {
                // These errors come from before the room, so they say nothing about an earlier attempt.
                const isUndecided =
                    retries.allow(error) || (error as ConclaveError | undefined)?.code === "UNAUTHENTICATED";
                throw mayHaveHappened && isUndecided ? outcomeUnknown(error) : error;
            }
        }
    }
}

async function sendAlone(connection: Connection, call: Call): Promise<Message> {
    let response;
    for await (response of attempt(connection, call));
    return present(response);
}

function timeoutMs(method: DescMethod, { wait, timeout }: Request): number {
    if (rulesOf(method).slow) return SLOW_CALL_TIMEOUT_MS;
    if (method === methods.uploadPart || method === methods.readFile) return TRANSFER_TIMEOUT_MS;
    const runMs = method !== methods.callTool ? 0 : timeout ? durationMs(timeout) : 60_000;
    return CALL_TIMEOUT_MS + runMs + (wait ? durationMs(wait) : 0);
}

async function* stream(connection: Connection, method: DescMethod, request: Request, signal?: AbortSignal) {
    const { resume } = rulesOf(method);
    const retries = new Retries(connection);
    let hasBegun = false;
    for (;;) {
        try {
            const body = toBinary(method.input, request);
            const call = { method, body, headers: withTrace(), timeoutMs: STREAM_TIMEOUT_MS, signal };
            for await (const response of attempt(connection, call)) {
                hasBegun = true;
                retries.reset();
                const { revision = 0n } = response as { revision?: bigint };
                if (request.afterRevision !== undefined && revision > request.afterRevision)
                    request.afterRevision = revision;
                if (resume === Resume.AFTER_REVISION_WITHOUT_CREATE) request.create = false;
                yield response;
            }
            return;
        } catch (error) {
            if (resume === Resume.UNSPECIFIED && (hasBegun || isTransient(error) || error instanceof Closed)) {
                throw error instanceof ConnectionFailed && method === methods.streamTool
                    ? outcomeUnknown(error)
                    : error;
            }
            if (error instanceof Closed) return;
            if (!retries.allow(error)) throw error;
            // If the client closes meanwhile, the next attempt reports it.
            await retries.pauseAfter(error, signal).catch(() => signal?.throwIfAborted());
        }
    }
}

/** Makes a call once, and yields its responses. Fails if the next one takes longer than `timeoutMs`. */
async function* attempt(connection: Connection, { method, body, headers, timeoutMs, signal }: Call) {
    signal?.throwIfAborted();
    const unread = new Fifo<Uint8Array>();
    const changed = new Condition();
    let unreadBytes = 0;
    let isEnded = false;
    const isLong = method.methodKind !== "unary" || LONG_CALLS.test(method.name) || body.length > MAX_POST_BYTES;
    const listener: Listener = {
        message(bytes) {
            unread.push(bytes);
            unreadBytes += bytes.length;
            if (unreadBytes > PAUSE_BYTES) call.wire.pause?.();
            if (unreadBytes > MAX_UNREAD_BYTES)
                call.finish(new ConnectionFailed("the program reads the stream too slowly"));
            changed.notify();
        },
        end(error) {
            isEnded = !error;
            changed.fail(error);
        },
    };
    const call = await connection.open(method, isLong ? "long" : "short", listener, headers);
    const stopListening = onAbort(signal, () => call.finish());
    try {
        signal?.throwIfAborted();
        call.wire.write(concat([prefix(body.length), body]));
        call.wire.end();
        for (;;) {
            if (unread.length === 0) call.wire.resume?.();
            await changed.atMost(timeoutMs, () => unread.length > 0 || isEnded, signal);
            const message = unread.shift();
            if (!message && isEnded) return;
            if (!message) throw unreachable(connection.address, `silence for ${timeoutMs} ms`);
            unreadBytes -= message.length;
            yield fromBinary(method.output, message);
        }
    } finally {
        stopListening();
        call.finish();
    }
}
