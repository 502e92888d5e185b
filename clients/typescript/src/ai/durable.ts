// Makes the AI SDK's model calls and tool calls steps of a job.

import { type LanguageModelMiddleware, type ToolSet, wrapLanguageModel } from "ai";

import type { Job, LeasedJob } from "../queue/job.js";
import { type Part, freeze, joined, thaw } from "./parts.js";

type AnyModel = Parameters<typeof wrapLanguageModel>[0]["model"];
type Model = ReturnType<typeof wrapLanguageModel>;
type Streamed = Awaited<ReturnType<Model["doStream"]>>;
type Tool = ToolSet[string];

const callsByJob = new WeakMap<object, Calls>();

/** Returns options for `streamText`, `generateText` or an agent. A later attempt repeats no call that has finished. */
export function durable<Tools extends ToolSet = Record<never, never>>(
    job: Job<unknown>,
    { model, tools }: { model: AnyModel; tools?: Tools },
): { model: Model; tools: Tools } {
    const calls = callsByJob.get(job) ?? new Calls(job as LeasedJob<unknown>);
    callsByJob.set(job, calls);
    const middleware: LanguageModelMiddleware = {
        transformParams: async ({ params }) => ({ ...params, abortSignal: calls.signalWith(params.abortSignal) }),
        wrapGenerate: ({ doGenerate }) => generate(calls, doGenerate),
        wrapStream: ({ doStream }) => stream(calls, doStream),
    };
    const wrapped = Object.entries(tools ?? {}).map(([name, tool]) => [name, durableTool(calls, name, tool)]);
    return { model: wrapLanguageModel({ model, middleware }), tools: Object.fromEntries(wrapped) as Tools };
}

/** Marks the stored failure of a model call. */
class ModelCallFailed extends Error {}

/** Names the steps of one run of a handler. */
class Calls {
    #counts = new Map<string, number>();
    /** The steps of failed model calls. The AI SDK's retry takes the same name, so that later numbers stay the same. */
    #failed: string[] = [];

    constructor(private readonly job: LeasedJob<unknown>) {}

    signalWith(other?: AbortSignal): AbortSignal {
        return other ? AbortSignal.any([this.job.signal, other]) : this.job.signal;
    }

    async model<R>(call: () => Promise<R>): Promise<R> {
        if (this.#isNested) return call();
        const name = this.#failed.shift() ?? this.#numbered("model");
        for (let own: ModelCallFailed | undefined; ;) {
            const work = () =>
                call().catch((cause: unknown) => Promise.reject((own = new ModelCallFailed("failed", { cause }))));
            try {
                return await this.job.step(name, work, { errors: [ModelCallFailed] });
            } catch (error) {
                if (!(error instanceof ModelCallFailed)) throw error;
                // An earlier attempt's failure is passed over: the AI SDK would not retry its rebuilt error.
                if (!own) continue;
                this.#failed.push(name);
                throw own.cause;
            }
        }
    }

    tool<R>(name: string, id: string, call: () => Promise<R>): Promise<R> {
        // Some models use the same id in each of their responses.
        return this.#isNested ? call() : this.job.step(this.#numbered(`tool-${name}-${id}`.slice(0, 100)), call);
    }

    /** A replay skips the calls inside a finished step, so they must not take numbers. */
    get #isNested(): boolean {
        return this.job.output.enclosingSteps().length > 0;
    }

    #numbered(name: string): string {
        const count = (this.#counts.get(name) ?? 0) + 1;
        this.#counts.set(name, count);
        return `${name}-${count}`;
    }
}

function durableTool(calls: Calls, name: string, tool: Tool): Tool {
    const original = tool.execute;
    if (!original) return tool;
    const execute: typeof original = (input, options) =>
        calls.tool(name, options.toolCallId, async () => {
            const abortSignal = calls.signalWith(options.abortSignal);
            const result: unknown = await original.call(tool, input, { ...options, abortSignal });
            if (!(Symbol.asyncIterator in Object(result))) return result;
            let last;
            for await (const output of result as AsyncIterable<unknown>) last = output;
            return last;
        });
    return { ...tool, execute } as Tool;
}

async function generate(calls: Calls, call: () => ReturnType<Model["doGenerate"]>) {
    const kept = await calls.model(async () => {
        const { content, response, ...rest } = await call();
        // The bodies repeat the whole prompt and the content.
        const bare = response && { ...response, body: undefined };
        return { ...rest, request: undefined, content: content.map(freeze), response: bare };
    });
    return { ...kept, content: kept.content.map(thaw), response: kept.response && thaw(kept.response) };
}

/** Passes text on as it comes. Tool calls and the end wait until the step is stored, so that no tool runs earlier. */
function stream(calls: Calls, call: () => PromiseLike<Streamed>): Promise<Streamed> {
    return new Promise((resolve, reject) => {
        let out: ReadableStreamDefaultController<Part> | undefined;
        const stream = new ReadableStream<Part>({
            start: (controller) => void (out = controller),
            cancel: () => (out = undefined),
        });
        let held: Part[] | undefined;
        const record = async () => {
            const response = await call();
            resolve({ ...response, stream });
            const [parts, ownHeld]: [Part[], Part[]] = [[], (held = [])];
            const write = (part: Part) => {
                if (part.type === "error") throw part.error;
                const mustWait = part.type === "finish" || (part.type === "tool-call" && !part.providerExecuted);
                if (mustWait || ownHeld.length > 0) ownHeld.push(part);
                else out?.enqueue(part);
                parts.push(part);
            };
            await response.stream.pipeTo(new WritableStream({ write }));
            if (!parts.some(({ type }) => type === "finish")) throw new Error("the model's response has ended early");
            return joined(parts).map(freeze);
        };
        const finish = (parts: Part[]) => {
            for (const part of parts) out?.enqueue(part);
            out?.close();
            resolve({ stream });
        };
        calls.model(record).then(
            (kept) => finish(held ?? kept.map(thaw)),
            (error: unknown) => (held ? finish([{ type: "error", error }]) : reject(error)),
        );
    });
}
