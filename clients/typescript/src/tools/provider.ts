// Keeps a session's toolkits registered, and starts each of their calls once.
//
// A call's result or refusal stays until the caller confirms it, so a resent call gets the same answer.

import { create } from "@bufbuild/protobuf";

import { Closed, messageOf } from "../errors.js";
import {
    type CallBatch,
    type CallFrame,
    CallFrameSchema,
    type CallOpen,
    CallEnd_Failure as Failure,
    CallSignal as Signal,
    type Toolkit,
} from "../generated/api.js";
import { CallCancelled, ParticipantNotFound, Superseded } from "../generated/errors.js";
import type { Observer, Session } from "../session.js";
import type { Offer, Tool } from "../tools.js";
import { encode } from "../values.js";
import { Condition, coalesced } from "../waiting.js";
import { Pipe, cost } from "./pipe.js";

const MAX_SERVED_CALLS = 4096;
/** Also counts the calls that were refused as too many. */
const MAX_KEPT_CALLS = 2 * MAX_SERVED_CALLS;
const MAX_LOST_CALLERS = 65_536;
const MAX_BATCH_FRAMES = 1024;
const BATCH_COST = 64 << 10;
const CLOSE_TIMEOUT_MS = 2000;

interface Offered {
    toolkit: Toolkit;
    tools: Map<string, Tool>;
    end(reason: unknown): void;
}

export class Provider implements Observer {
    #offers = new Map<string, Offered>();
    #calls = new Map<bigint, Map<bigint, Pipe>>();
    #callCount = 0;
    /** The highest call id of each caller that was lost. If it returns, its calls must not run again. */
    #lostCallers = new Map<bigint, bigint>();
    #batch: CallFrame[] = [];
    #batchCost = 0;
    #flushSoon = coalesced(() => this.#batch.length > 0 && this.#flush());
    #changed = new Condition();

    constructor(private readonly session: Session) {}

    async offer(toolkit: Toolkit, tools: Map<string, Tool>): Promise<Offer> {
        const offered: Offered = { toolkit, tools, end: () => {} };
        const ended = new Promise<unknown>((resolve) => (offered.end = resolve));
        this.#offers.get(toolkit.name)?.end(new Superseded("the toolkit was offered again"));
        this.#offers.set(toolkit.name, offered);
        await this.#register(offered);
        const withdraw = async () => {
            if (!this.#endOffer(offered, new Closed("the toolkit was withdrawn"))) return;
            await this.session.request("unregisterToolkit", { parent: this.session.room, toolkit: toolkit.name });
        };
        return { ended, withdraw };
    }

    isBusy(): boolean {
        return this.#offers.size + this.#callCount > 0;
    }

    welcomed(): void {
        // Even an empty batch tells the leader this session's address.
        this.#flush();
        // A refusal reaches the program through `Offer.ended`.
        for (const offered of this.#offers.values()) this.#register(offered).catch(() => {});
        for (const call of this.#allCalls()) call.resend();
    }

    calls({ frames }: CallBatch): void {
        for (const frame of frames) this.#receive(frame);
    }

    ended(error: unknown): void {
        this.#endOffers(error);
        for (const call of this.#allCalls()) call.stop(error, { failure: Failure.ABANDONED });
    }

    /** Stops the tools, and gives the callers a moment to confirm the finished outputs. */
    async close(): Promise<void> {
        this.ended(new Closed("the room is closed"));
        for (const call of this.#allCalls()) call.report();
        await this.#changed.atMost(CLOSE_TIMEOUT_MS, () => this.#callCount === 0);
    }

    async #register(offered: Offered): Promise<void> {
        try {
            await this.session.request("registerToolkit", { parent: this.session.room, toolkit: offered.toolkit });
        } catch (error) {
            this.#endOffer(offered, error);
            throw error;
        }
    }

    #endOffer(offered: Offered, reason: unknown): boolean {
        offered.end(reason);
        return this.#offers.get(offered.toolkit.name) === offered && this.#offers.delete(offered.toolkit.name);
    }

    #endOffers(reason: unknown): void {
        for (const offered of this.#offers.values()) this.#endOffer(offered, reason);
    }

    #receive(frame: CallFrame): void {
        const ofPeer = this.#calls.get(frame.peer);
        const known = frame.toCaller ? undefined : ofPeer?.get(frame.call);
        switch (frame.signal) {
            case Signal.UNSPECIFIED:
                return frame.toCaller ? undefined : this.#input(known ?? this.#open(frame), frame);
            case Signal.CLOSE:
                return known && this.#forget(known);
            case Signal.REFUSED:
                if (known) this.#giveUp(known);
                return this.#sendClose(frame);
            case Signal.RESEND:
                return ofPeer?.forEach((call) => call.resend());
            case Signal.PROBE:
                return ofPeer?.forEach((call) => call.report());
            case Signal.LEFT:
                return ofPeer?.forEach((call) => this.#forget(call));
            case Signal.LOST:
                return ofPeer?.forEach((call) => this.#giveUp(call));
            case Signal.WITHDRAWN:
                return this.#endOffers(
                    new ParticipantNotFound("the participant has left the room: offer the toolkit again"),
                );
        }
    }

    #input(call: Pipe | undefined, frame: CallFrame): void {
        try {
            call?.receive(frame);
        } catch (error) {
            call?.stop(error, { failure: Failure.ABANDONED });
        }
    }

    #open(frame: CallFrame): Pipe | undefined {
        const mayHaveRun = frame.received > 0n || frame.call <= (this.#lostCallers.get(frame.peer) ?? -1n);
        if (mayHaveRun || this.#callCount >= MAX_KEPT_CALLS) return void this.#sendClose(frame);
        // If the first frame was lost, the caller will resend it.
        if (!frame.open) return undefined;
        const call = new Pipe("tool", frame.peer, frame.call, (frame) => this.#send(frame));
        this.#calls.set(call.peer, (this.#calls.get(call.peer) ?? new Map()).set(call.id, call));
        const offered = this.#offers.get(frame.open.toolkit);
        const tool = offered?.tools.get(frame.open.tool);
        if (++this.#callCount > MAX_SERVED_CALLS) call.end({ failure: Failure.BUSY });
        else if (tool) void run(tool, call, frame.open);
        else call.end({ failure: offered ? Failure.NO_SUCH_TOOL : Failure.NOT_OFFERED });
        return call;
    }

    #giveUp(call: Pipe): void {
        if (call.id > (this.#lostCallers.get(call.peer) ?? -1n)) this.#lostCallers.set(call.peer, call.id);
        if (this.#lostCallers.size > MAX_LOST_CALLERS)
            this.#lostCallers.delete(this.#lostCallers.keys().next().value ?? 0n);
        this.#forget(call);
    }

    #forget(call: Pipe): void {
        const ofPeer = this.#calls.get(call.peer);
        if (ofPeer?.delete(call.id)) this.#callCount--;
        if (ofPeer?.size === 0) this.#calls.delete(call.peer);
        call.stop(new CallCancelled("the caller has cancelled the call or is gone"));
        this.#changed.notify();
    }

    *#allCalls(): Generator<Pipe> {
        for (const ofPeer of this.#calls.values()) yield* ofPeer.values();
    }

    #sendClose({ peer, call }: CallFrame): void {
        this.#send(create(CallFrameSchema, { peer, call, toCaller: true, signal: Signal.CLOSE }));
    }

    #send(frame: CallFrame): void {
        this.#batchCost += cost(frame.item) + (frame.end?.message.length ?? 0);
        if (this.#batch.push(frame) === MAX_BATCH_FRAMES || this.#batchCost >= BATCH_COST) this.#flush();
        else this.#flushSoon();
    }

    #flush(): void {
        this.#batchCost = 0;
        this.session.tell("callBatch", { frames: this.#batch.splice(0) });
    }
}

async function run(tool: Tool, call: Pipe, { caller, identity, metadata }: CallOpen): Promise<void> {
    try {
        const input = tool.inputStream ? call.inputs() : (await call.inputs().next()).value;
        const output = await tool.run(input as never, { caller, identity, metadata, signal: call.signal });
        if (typeof output === "object" && output !== null && Symbol.asyncIterator in output) {
            for await (const value of output as AsyncIterable<unknown>) {
                await call.writable();
                call.write(encode(value));
            }
        } else if (output !== undefined) {
            call.write(encode(output), {});
        }
        call.end({});
    } catch (error) {
        call.end({ failure: Failure.TOOL, message: messageOf(error) });
    }
}
