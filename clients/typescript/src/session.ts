// A session: ordered writes that take effect once, and subscriptions, across lost connections (docs/resume.md).

import { create, fromBinary } from "@bufbuild/protobuf";
import { durationMs } from "@bufbuild/protobuf/wkt";

import { type Attempt, type Connection, Retries } from "./connection.js";
import { Closed, type ConclaveError, ConnectionFailed, ignoring } from "./errors.js";
import {
    type CallBatch,
    type Event,
    LimitsSchema,
    type ServerFrame,
    ServerFrameSchema,
    SessionService,
    type Welcome,
} from "./generated/api.js";
import { NotApplied, Overloaded, RoomNotFound, SessionExpired, TooLarge } from "./generated/errors.js";
import { outcomeUnknown, present } from "./raw.js";
import { type BodyName, type ReplyOf, type RequestOf, encodeBody, framed, isWrite } from "./session/frames.js";
import { HEADER_BYTES, Window } from "./session/window.js";
import { unreachable } from "./transport.js";
import { errorOfStatus } from "./transport/status.js";
import { concat } from "./values.js";
import { Condition, coalesced, onAbort } from "./waiting.js";

/** Pings also renew the participant's lease, which may be as short as 5 s. */
const PING_INTERVAL_MS = 3000;
/** Pings without any answer after which a stream is lost. Unlike a time, this count is right in a throttled tab. */
const MAX_UNANSWERED_PINGS = 7;
/** Time for the last replies, and then for the stream's end. */
const CLOSE_TIMEOUT_MS = 5000;
/** The limit on a frame until the first Welcome. */
const ASSUMED_FRAME_BYTES = (3 << 20) + (64 << 10);

export type Status = "connecting" | "connected" | "closed";

export interface Subscriber {
    /** Returns the request that starts or resumes the subscription. */
    request(afterRevision: bigint): RequestOf<"subscribe">;
    events(events: Event[]): void;
    live?(stateVector: Uint8Array): void;
    ended(error: unknown): void;
}

export interface Observer {
    /** Called after each Welcome, which also follows a change of the room's leader. */
    welcomed?(): void;
    calls?(batch: CallBatch): void;
    /** Called when the participant could not be attached again. */
    detached?(error: ConclaveError): void;
    ended?(error: unknown): void;
    /** True while the observer needs the stream. */
    isBusy?(): boolean;
    rested?(): void;
    woken?(): void;
}

export class Session {
    status: Status = "connecting";
    /** True while an idle session does without its stream. */
    isResting = false;
    limits = create(LimitsSchema);
    /** The participant to attach on each new stream. */
    participant?: RequestOf<"attachParticipant">;
    /** Sends what a batch has collected. It runs before the next request, which keeps the writes in order. */
    flushBatch?: () => void;
    readonly observers = new Set<Observer>();
    /** Notified when the status changes or the last request is answered. Fails when the session ends. */
    readonly changed = new Condition();

    #window = new Window();
    #subscriptions = new Map<bigint, { subscriber: Subscriber; seen: bigint }>();
    #lastSubscription = 0n;
    #resumeToken: Uint8Array = new Uint8Array();
    #stream?: Attempt;
    #newToken?: string;
    #releaseToken?: () => void;
    #output: Uint8Array[] = [];
    #retries: Retries;
    #closing?: Promise<void>;
    #isLeaving = false;
    #ended = new AbortController();

    /** Starts to connect to `rooms/{room}`. If its uid is known, the session rests until its first use. */
    constructor(
        readonly connection: Connection,
        readonly room: string,
        public roomUid = "",
    ) {
        this.isResting = roomUid !== "";
        this.#retries = new Retries(connection);

        this.#run().catch((error) => this.#end(error));
    }

    async request<Name extends BodyName>(name: Name, value: RequestOf<Name>): Promise<ReplyOf<Name>> {
        this.#wake();
        this.flushBatch?.();
        const body = encodeBody(name, value);
        const limit = (this.limits.maxFrameBytes || ASSUMED_FRAME_BYTES) - HEADER_BYTES;
        if (body.length > limit) {
            const message = `the request has ${body.length} bytes, and the limit is ${limit}: store large data as a file`;
            throw new TooLarge(message, { metadata: { field: name, limit: String(limit) } });
        }
        for (let retries; ;) {
            const reply = await new Promise<ServerFrame>((resolve, reject) => {
                this.#window.waiting.push({ body, isWrite: isWrite(name), resolve, reject });
                this.#sendWaiting();
            });
            if (reply.body.case !== "status") return reply.body.value as ReplyOf<Name>;
            const error = errorOfStatus(reply.body.value);
            retries ??= new Retries(this.connection);
            if (!(error instanceof NotApplied || error instanceof Overloaded) || retries.areExhausted) throw error;
            await retries.pauseAfter(error, this.#ended.signal);
        }
    }

    /** Sends a frame that has no reply. Without a stream, the frame is dropped. */
    tell<Name extends BodyName>(name: Name, value: RequestOf<Name>, subscription?: bigint): void {
        if (this.status === "connected") this.#put(encodeBody(name, value, subscription), 0);
    }

    /** Starts a subscription, and returns the function that ends it. */
    subscribe(subscriber: Subscriber): () => void {
        this.#wake();
        const number = ++this.#lastSubscription;
        this.tell("subscribe", subscriber.request(0n), number);
        this.#subscriptions.set(number, { subscriber, seen: 0n });
        return () => {
            if (this.#subscriptions.delete(number)) this.tell("unsubscribe", {}, number);
        };
    }

    /** Yields the responses of a stream outside the session, but only as long as the session lasts. */
    async *whileOpen<T>(
        open: (signal: AbortSignal) => AsyncIterable<T>,
        signal?: AbortSignal,
    ): AsyncGenerator<T, void> {
        this.#wake();
        const stopped = new AbortController();
        const observer = { isBusy: () => true, ended: (error: unknown) => stopped.abort(error) };
        const stopListening = onAbort(signal, () => stopped.abort(signal?.reason));
        this.observers.add(observer);
        try {
            yield* open(stopped.signal);
        } catch (error) {
            ignoring(Closed)(error);
        } finally {
            stopListening();
            this.observers.delete(observer);
        }
    }

    /** Waits briefly for the outstanding replies, and ends the session. */
    close(): Promise<void> {
        const leave = async () => {
            this.flushBatch?.();
            await this.changed.atMost(CLOSE_TIMEOUT_MS, () => this.#window.isEmpty);
            if (this.status !== "connected") return;
            // The ping carries the last acknowledgement.
            this.tell("ping", {});
            this.#flush();
            this.#isLeaving = true;
            this.#stream?.wire.end();
            await this.changed.atMost(CLOSE_TIMEOUT_MS, () => this.status !== "connected");
        };
        const end = () => this.#end(new Closed(`${this.room} is closed`));
        return (this.#closing ??= leave().then(end, end));
    }

    /** Gives up the stream until the next use, unless something needs it. */
    rest(): void {
        if (this.status !== "connected" || this.#closing || this.participant || !this.#window.isEmpty) return;
        if (this.#subscriptions.size > 0 || [...this.observers].some((observer) => observer.isBusy?.())) return;
        this.isResting = true;
        this.#stream?.finish();
        this.#releaseToken?.();
        for (const observer of this.observers) observer.rested?.();
    }

    /** Keeps the stream until the returned function is called. */
    keepAwake(): () => void {
        this.#wake();
        const observer = { isBusy: () => true };
        this.observers.add(observer);
        return () => void this.observers.delete(observer);
    }

    #wake(): void {
        if (this.isResting) {
            this.isResting = false;
            this.#holdToken();
            this.changed.notify();
            for (const observer of this.observers) observer.woken?.();
        }
        this.#ended.signal.throwIfAborted();
    }

    #holdToken(): void {
        this.#releaseToken = this.connection.credential.hold({
            renewed: (token) => {
                this.#newToken = token;
                this.tell("ping", { token });
            },
            signedOut: (error) => {
                // An orderly end removes the participant at once.
                this.#stream?.wire.end();
                this.#end(error);
            },
        });
    }

    async #run(): Promise<never> {
        if (this.isResting) await this.changed.until(() => !this.isResting);
        else this.#holdToken();
        for (;;) {
            const error: unknown = await this.#attach().catch((error: unknown) => error);
            if (this.#isLeaving || this.status === "closed") throw new Closed(`${this.room} is closed`);
            if (this.isResting) {
                await this.changed.until(() => !this.isResting);
                continue;
            }
            if (error instanceof SessionExpired && this.#resumeToken.length > 0) {
                this.#startAnew(error);
                continue;
            }
            if (!this.#retries.allow(error)) throw error;
            if (this.#retries.areExhausted) {
                if (!this.roomUid) throw error;
                this.#failRequests(error);
            }
            await this.#retries.pauseAfter(error, this.#ended.signal);
        }
    }

    /** Runs one stream, and fails with the reason of its end. */
    async #attach(): Promise<void> {
        const over = new Condition();
        let pings = 0;
        const stream = await this.connection.open(SessionService.method.connect, "long", {
            message: (bytes) => {
                pings = 0;
                this.#receive(fromBinary(ServerFrameSchema, bytes));
            },
            end: (error) => {
                if (this.status === "connected" && !this.#isLeaving) this.#setStatus("connecting");
                this.#output = [];
                over.fail(error ?? new ConnectionFailed("the gateway ended the session"));
            },
        });
        if (this.status === "closed") return stream.finish();
        this.#stream = stream;
        const hello = encodeBody("hello", {
            room: this.room,
            resumeToken: this.#resumeToken,
            sentSequence: BigInt(this.#window.sequence),
            unanswered: this.#window.hasUnansweredWrite,
        });
        stream.wire.write(concat(framed(hello, 0, 0)));
        const timer = setInterval(() => {
            if (++pings > MAX_UNANSWERED_PINGS)
                stream.finish(unreachable(this.connection.address, "pings got no answer"));
            else this.tell("ping", {});
        }, PING_INTERVAL_MS);
        await over.until(() => false).finally(() => clearInterval(timer));
    }

    #receive(frame: ServerFrame): void {
        const { body } = frame;
        if (frame.replyTo > 0n) {
            this.#window.answer(Number(frame.replyTo))?.resolve(frame);
            this.#sendWaiting();
            if (this.#closing) this.changed.notify();
        } else if (frame.subscription > 0n) {
            this.#deliver(frame);
        } else if (body.case === "welcome") {
            this.#welcome(body.value);
        } else if (body.case === "goAway") {
            const retryAfterMs = body.value.reconnectAfter && durationMs(body.value.reconnectAfter);
            this.#stream?.finish(new ConnectionFailed(body.value.reason, { retryAfterMs }));
        } else if (body.case === "callBatch") {
            for (const observer of this.observers) observer.calls?.(body.value);
        } else if (body.case === "status") {
            for (const observer of this.observers) observer.detached?.(errorOfStatus(body.value));
        }
    }

    #deliver({ subscription: number, revision, body }: ServerFrame): void {
        const subscription = this.#subscriptions.get(number);
        if (!subscription) return;
        try {
            if (body.case === "status") throw errorOfStatus(body.value);
            if (body.case === "eventBatch") subscription.subscriber.events(body.value.events);
            if (body.case === "live") subscription.subscriber.live?.(body.value.stateVector);
            // A snapshot follows a gap, and the cursor must not pass it before it has arrived.
            if (body.case !== "gap" && revision > subscription.seen) subscription.seen = revision;
        } catch (error) {
            if (body.case !== "status") this.tell("unsubscribe", {}, number);
            this.#subscriptions.delete(number);
            subscription.subscriber.ended(error);
        }
    }

    #welcome(welcome: Welcome): void {
        if (this.roomUid && this.roomUid !== welcome.roomUid) {
            return this.#end(new RoomNotFound(`${this.room} was deleted and created again: open it again`));
        }
        this.roomUid = welcome.roomUid;
        this.#resumeToken = welcome.resumeToken;
        this.limits = present(welcome.limits);
        this.#retries.reset();
        if (this.status === "connecting") {
            this.#setStatus("connected");
            if (this.#newToken && this.#newToken !== this.#stream?.token) this.tell("ping", { token: this.#newToken });
            if (this.participant) this.tell("attachParticipant", this.participant);
            for (const [number, { subscriber, seen }] of this.#subscriptions) {
                this.tell("subscribe", subscriber.request(seen), number);
            }
            for (const [sequence, request] of this.#window.sent) this.#put(request.body, sequence);
            this.#sendWaiting();
        }
        for (const observer of this.observers) observer.welcomed?.();
    }

    #sendWaiting(): void {
        if (this.status !== "connected" || this.#isLeaving) return;
        for (let request; (request = this.#window.admit(this.limits));) this.#put(request.body, this.#window.sequence);
    }

    #put(body: Uint8Array, sequence: number): void {
        const acknowledged = Math.min(this.#window.acknowledged, sequence > 0 ? sequence - 1 : Infinity);
        this.#output.push(...framed(body, sequence, acknowledged));
        this.#flushSoon();
    }

    #flushSoon = coalesced(() => this.#flush());

    #flush(): void {
        if (this.#output.length > 0) this.#stream?.wire.write(concat(this.#output.splice(0)));
    }

    /** Replaces an expired session. Only its unanswered writes fail. */
    #startAnew(error: SessionExpired): void {
        const old = this.#window;
        this.#window = new Window();
        this.#resumeToken = new Uint8Array();
        for (const request of old.sent.values()) {
            if (request.isWrite) request.reject(outcomeUnknown(error));
            else this.#window.waiting.push(request);
        }
        for (const request of old.waiting.takeAll()) this.#window.waiting.push(request);
    }

    /** Fails all requests. Those that were sent stay in the window, because the server may still answer them. */
    #failRequests(error: unknown): void {
        for (const request of this.#window.sent.values())
            request.reject(request.isWrite ? outcomeUnknown(error) : error);
        for (const request of this.#window.waiting.takeAll()) request.reject(error);
    }

    #setStatus(status: Status): void {
        this.status = status;
        this.changed.notify();
    }

    #end(error: unknown): void {
        if (this.status === "closed") return;
        this.status = "closed";
        this.isResting = false;
        this.#releaseToken?.();
        this.#ended.abort(error);
        this.#stream?.finish();
        this.#failRequests(error);
        for (const { subscriber } of this.#subscriptions.values()) subscriber.ended(error);
        this.#subscriptions.clear();
        for (const observer of this.observers) observer.ended?.(error);
        this.changed.fail(error);
    }
}
