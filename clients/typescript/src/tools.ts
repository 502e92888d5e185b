// Offers tools to a room, and calls the tools of others. A call runs at most once.

import { create } from "@bufbuild/protobuf";

import { CallOpenSchema, type Toolkit, ToolkitSchema } from "./generated/api.js";
import { TooLarge } from "./generated/errors.js";
import { pages } from "./raw.js";
import type { RoomContext } from "./room.js";
import { Caller } from "./tools/caller.js";
import { Provider } from "./tools/provider.js";
import { decode, duration, encode } from "./values.js";
import type { Abortable } from "./waiting.js";

const DEFAULT_TIMEOUT_MS = 60_000;
const MAX_METADATA_BYTES = 64 << 10;

export interface ToolCall {
    /** The caller's participant, or else `identity`. */
    caller: string;
    /** The name in the caller's token. */
    identity: string;
    metadata: Uint8Array;
    /** Aborted when the caller cancels, times out or is gone. */
    signal: AbortSignal;
}

export interface Tool {
    /** Returns the output. An async generator streams it, as fast as the caller reads. The input is not checked. */
    run: (input: never, call: ToolCall) => unknown;
    title?: string;
    description?: string;
    /** JSON Schemas, for people and models. */
    inputSchema?: object;
    outputSchema?: object;
    /** True to get the input as an async iterable. */
    inputStream?: boolean;
}

export interface OfferOptions {
    title?: string;
    description?: string;
    /** True if only calls that name this `provider` find the toolkit. */
    private?: boolean;
}

export interface Offer {
    /** Removes the toolkit. Running calls go on. */
    withdraw(): Promise<void>;
    /** Resolves with the reason when the toolkit is no longer offered. */
    ended: Promise<unknown>;
}

export interface CallOptions extends Abortable {
    provider?: string;
    /** Default: a minute for `call`, and none for `stream`. */
    timeoutMs?: number;
    /** Time to wait for the toolkit to be offered: up to a minute. */
    waitMs?: number;
    metadata?: Uint8Array;
}

export class Tools {
    #ctx: RoomContext;
    #provider?: Provider;
    #caller?: Caller;

    /** @internal */
    constructor(ctx: RoomContext) {
        this.#ctx = ctx;
    }

    /** Offers a toolkit until it is withdrawn or the room is closed. */
    offer(name: string, tools: Record<string, Tool | Tool["run"]>, options: OfferOptions = {}): Promise<Offer> {
        this.#provider ??= new Provider(this.#ctx.session);
        this.#ctx.session.observers.add(this.#provider);
        this.#ctx.dependents.add(this.#provider);
        const byName = new Map<string, Tool>();
        for (const [name, tool] of Object.entries(tools))
            byName.set(name, typeof tool === "function" ? { run: tool } : tool);
        const described = Array.from(byName, ([name, { run, inputSchema, outputSchema, ...same }]) => ({
            ...same,
            name,
            inputSchema: JSON.stringify(inputSchema),
            outputSchema: JSON.stringify(outputSchema),
            outputStream: run.constructor.name === "AsyncGeneratorFunction",
        }));
        return this.#provider.offer(create(ToolkitSchema, { ...options, name, tools: described }), byName);
    }

    /** Calls a tool, and returns its last output. Throws `ToolFailed`, `ToolUnavailable` or `OutcomeUnknown`. */
    async call<T = unknown>(toolkit: string, tool: string, input?: unknown, options: CallOptions = {}): Promise<T> {
        if (this.#mustOutlastTokens) {
            let last;
            const timeoutMs = options.timeoutMs ?? DEFAULT_TIMEOUT_MS;
            for await (last of this.stream(toolkit, tool, input, { ...options, timeoutMs }));
            return last as T;
        }
        const { output } = await this.#ctx.raw.callTool(this.#request(toolkit, tool, input, options), options);
        return (output && decode(output.data, output.contentType)) as T;
    }

    /** Calls a tool, and yields its output. Leaving the loop cancels the call. */
    async *stream<T = unknown>(
        toolkit: string,
        tool: string,
        input?: unknown,
        options: CallOptions = {},
    ): AsyncGenerator<T, void> {
        if (this.#mustOutlastTokens)
            return yield* this.#inSession(toolkit, tool, input, options) as AsyncGenerator<T, void>;
        for await (const { output } of this.#ctx.raw.streamTool(
            this.#request(toolkit, tool, input, options),
            options,
        )) {
            if (output) yield decode(output.data, output.contentType) as T;
        }
    }

    /** Lists the public toolkits, or all of one provider. */
    async *list(provider?: string): AsyncGenerator<Toolkit, void> {
        for await (const page of pages(this.#ctx.raw.listToolkits, { parent: this.#ctx.parent, provider }))
            yield* page.toolkits;
    }

    /** A plain call needs no session, but ends with its token. */
    get #mustOutlastTokens(): boolean {
        return this.#ctx.session.connection.credential.canRenew && this.#ctx.session.status !== "closed";
    }

    async *#inSession(toolkit: string, tool: string, value: unknown, options: CallOptions) {
        const open = create(CallOpenSchema, { toolkit, tool, metadata: options.metadata });
        // A frame that is too large would end the session, and with it the other calls.
        if (Math.max(open.metadata.length, tool.length) > MAX_METADATA_BYTES)
            throw new TooLarge("the metadata of a call may have 64 KiB", { metadata: { field: "metadata" } });
        const input = value === undefined ? { body: new Uint8Array(), contentType: "" } : encode(value);
        if (!this.#caller?.isOpen) this.#caller = new Caller(this.#ctx);
        const release = this.#ctx.session.keepAwake();
        try {
            yield* this.#caller.call(open, input, options);
        } finally {
            release();
        }
    }

    #request(toolkit: string, tool: string, value: unknown, { provider, timeoutMs, waitMs, metadata }: CallOptions) {
        const encoded = value === undefined ? undefined : encode(value);
        const input = encoded && { data: encoded.body, contentType: encoded.contentType };
        return {
            parent: this.#ctx.parent,
            toolkit,
            tool,
            provider,
            input,
            metadata,
            timeout: duration(timeoutMs),
            wait: duration(waitMs),
        };
    }
}
