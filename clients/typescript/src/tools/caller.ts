// Makes calls through a session, which outlasts its tokens. A call goes to another provider only if it certainly has
// not run. The session is not the room's own, so a large output delays no write.

import {
    type CallBatch,
    type CallEnd,
    type CallFrame,
    type CallOpen,
    CallEnd_Failure as Failure,
    CallSignal as Signal,
} from "../generated/api.js";
import {
    CallCancelled,
    CallLimit,
    CallTimeout,
    ToolFailed,
    ToolNotFound,
    ToolUnavailable,
    ToolkitNotFound,
} from "../generated/errors.js";
import { outcomeUnknown, present } from "../raw.js";
import type { RoomContext } from "../room.js";
import { type Observer, Session } from "../session.js";
import type { CallOptions } from "../tools.js";
import { errorOfStatus } from "../transport/status.js";
import { type Encoded, duration } from "../values.js";
import { backoffMs, onAbort, sleep } from "../waiting.js";
import { Pipe } from "./pipe.js";

const MAX_PROVIDERS_TRIED = 16;
const MAX_TIMER_MS = 2 ** 31 - 1;
/** The reason with which a call comes back from a provider that has not run it. */
const RETURNED = Symbol("returned");

interface Call {
    pipe: Pipe;
    /** Copies of the first frame that were sent and not returned. While there is none, the tool has not run. */
    opensInDoubt: number;
}

export class Caller implements Observer {
    private readonly session: Session;
    #calls = new Map<bigint, Call>();
    #lastId = 0n;
    #isClosed = false;

    constructor(private readonly ctx: RoomContext) {
        this.session = new Session(ctx.session.connection, ctx.parent);
        this.session.observers.add(this);
        const close = () => {
            ctx.session.observers.delete(follower);
            this.#isClosed = true;
            void this.session.close();
        };
        const follower = { ended: close, rested: close };
        ctx.session.observers.add(follower);
    }

    get isOpen(): boolean {
        return !this.#isClosed && this.session.status !== "closed";
    }

    async *call(open: CallOpen, input: Encoded, options: CallOptions): AsyncGenerator<unknown, void> {
        await this.session.changed.until(() => this.session.roomUid !== "", options.signal);
        for (let tried = 0; tried < MAX_PROVIDERS_TRIED; tried++) {
            const peer = await this.#lookUp(open, options);
            try {
                return yield* this.#attempt(peer, open, input, options);
            } catch (error) {
                if (error !== RETURNED) throw error;
            }
            await sleep(backoffMs(tried) / 10, options.signal);
        }
        throw unavailable(open);
    }

    welcomed(): void {
        for (const { pipe } of this.#calls.values()) pipe.resend();
    }

    calls({ frames }: CallBatch): void {
        for (const frame of frames) {
            const call = this.#calls.get(frame.call);
            if ([Signal.RESEND, Signal.PROBE, Signal.LEFT, Signal.LOST].includes(frame.signal))
                this.#receiveNotice(frame);
            else if (call?.pipe.peer === frame.peer && frame.toCaller) this.#receive(call, frame);
            else if (!frame.signal) this.#sendClose(frame.peer, frame.call);
        }
    }

    ended(error: unknown): void {
        for (const call of this.#calls.values()) this.#abort(call, error);
    }

    async #lookUp(open: CallOpen, { provider, waitMs, signal }: CallOptions): Promise<bigint> {
        const request = {
            parent: this.ctx.parent,
            toolkit: open.toolkit,
            provider,
            wait: duration(waitMs),
            addressOnly: true,
        };
        try {
            return present((await this.ctx.raw.getToolkit(request, { signal })).toolkit).address;
        } catch (error) {
            throw error instanceof ToolkitNotFound ? unavailable(open) : error;
        }
    }

    async *#attempt(peer: bigint, open: CallOpen, input: Encoded, { timeoutMs, signal }: CallOptions) {
        await this.session.changed.until(() => this.session.status !== "closed", signal);
        const pipe = new Pipe("caller", peer, ++this.#lastId, (frame) => {
            if (frame.open && this.session.status === "connected") call.opensInDoubt++;
            if (this.#calls.has(frame.call)) this.session.tell("callBatch", { frames: [frame] });
        });
        const call: Call = { pipe, opensInDoubt: 0 };
        this.#calls.set(pipe.id, call);
        const expire = () => this.#stop(call, new CallTimeout(`the tool has not finished in ${timeoutMs} ms`));
        const timer = timeoutMs && setTimeout(expire, Math.min(timeoutMs, MAX_TIMER_MS));
        const stopListening = onAbort(signal, () => this.#stop(call, signal?.reason));
        try {
            pipe.write(input, {}, open);
            for await (const value of pipe.inputs()) {
                signal?.throwIfAborted();
                yield value;
            }
            if (pipe.receivedEnd?.failure) throw failureOf(pipe.receivedEnd, open);
        } finally {
            clearTimeout(timer);
            stopListening();
            this.#detach(call);
        }
    }

    #receive(call: Call, frame: CallFrame): void {
        if (frame.signal === Signal.UNDELIVERED) {
            if (--call.opensInDoubt === 0) this.#stop(call, RETURNED);
        } else if (frame.signal === Signal.REFUSED) {
            if (frame.sequence === 1n) call.opensInDoubt--;
            this.#abort(call, errorOfStatus(present(frame.status)));
        } else if (frame.signal === Signal.CLOSE) {
            this.#abort(call, new CallCancelled("the provider has given up on the call"));
        } else if (frame.sequence === 1n && frame.end?.failure === Failure.NOT_OFFERED) {
            this.#stop(call, RETURNED);
        } else if (!frame.signal) {
            try {
                call.pipe.receive(frame);
                if (call.pipe.receivedEnd) this.#detach(call);
            } catch (error) {
                this.#abort(call, error);
            }
        }
    }

    #receiveNotice({ peer, signal }: CallFrame): void {
        for (const call of this.#calls.values()) {
            if (call.pipe.peer !== peer) continue;
            if (signal === Signal.RESEND) call.pipe.resend();
            else if (signal === Signal.PROBE) call.pipe.report();
            else this.#stop(call, call.opensInDoubt > 0 ? outcomeUnknown("the provider is gone") : RETURNED);
        }
    }

    #abort(call: Call, error: unknown): void {
        this.#stop(call, call.opensInDoubt > 0 ? outcomeUnknown(error) : error);
    }

    #stop(call: Call, reason: unknown): void {
        call.pipe.fail(reason);
        this.#detach(call);
    }

    /** Stops exchanging frames, which confirms the call's end or cancels the call. */
    #detach({ pipe, opensInDoubt }: Call): void {
        if (this.#calls.delete(pipe.id) && opensInDoubt > 0) this.#sendClose(pipe.peer, pipe.id);
    }

    #sendClose(peer: bigint, call: bigint): void {
        this.session.tell("callBatch", { frames: [{ peer, call, signal: Signal.CLOSE }] });
    }
}

function unavailable({ toolkit }: CallOpen): ToolUnavailable {
    return new ToolUnavailable(`no provider offers "${toolkit}"`, { metadata: { toolkit } });
}

function failureOf({ failure, message, code }: CallEnd, { toolkit, tool }: CallOpen): Error {
    switch (failure) {
        case Failure.TOOL:
            return new ToolFailed(message, { metadata: { code: String(code) } });
        case Failure.NO_SUCH_TOOL:
            return new ToolNotFound(`"${toolkit}" has no tool "${tool}"`, { metadata: { toolkit, tool } });
        case Failure.BUSY:
            return new CallLimit("the provider serves too many calls");
        default:
            return outcomeUnknown("the tool has stopped without a result");
    }
}
