// The participants that are in a room now.

import { create, toBinary } from "@bufbuild/protobuf";

import { ignoring } from "./errors.js";
import {
    type Participant as ApiParticipant,
    type Event,
    ParticipantChange_Kind as Change,
    ParticipantService,
} from "./generated/api.js";
import { ParticipantNotFound } from "./generated/errors.js";
import { pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { prefix } from "./transport/framing.js";
import { type Labels, compareKeys, concat, date, duration, randomId } from "./values.js";
import type { Abortable } from "./waiting.js";

/** A hidden tab runs its timers, and so renews its lease, only once a minute. */
const BROWSER_LEASE_MS = 90_000;

export interface Participant {
    /** Unique in the room, such as `alice#3f9a01c2`. */
    name: string;
    /** The name in the participant's token, such as `alice`. */
    identity: string;
    role: string;
    attributes: Labels;
    joinTime: Date;
}

export interface JoinOptions {
    /** The token's name, with or without a `#suffix`. By default the suffix is random, so that two tabs can join. */
    name?: string;
    role?: string;
    attributes?: Labels;
    /** Time after which a silent participant is removed: 5 s to 5 min; default 30 s, and 90 s in a browser. */
    leaseMs?: number;
}

export class Presence {
    #ctx: RoomContext;
    #self?: Participant;
    /** Lets a call outside the session detach the participant. */
    #uid = "";
    /** The latest join or leave. They run in the order of their calls. */
    #latest: Promise<unknown> = Promise.resolve();

    /** @internal */
    constructor(ctx: RoomContext) {
        this.#ctx = ctx;
        ctx.session.observers.add({
            welcomed: () => this.#refreshUid(),
            detached: () => this.#forget(),
            ended: () => this.#forget(),
        });
    }

    /** This session's participant; `undefined` before `join`, and if its name was taken during a lost connection. */
    get self(): Participant | undefined {
        return this.#self;
    }

    /** Joins the room, or replaces the role and attributes. */
    join({ name, role, attributes, leaseMs }: JoinOptions = {}): Promise<Participant> {
        const { session, raw, parent } = this.#ctx;
        return this.#inTurn(async () => {
            const participant =
                name ?? this.#self?.name ?? `${present((await raw.getCaller({})).caller).participant}#${randomId(4)}`;
            const lease = duration(leaseMs ?? ("document" in globalThis ? BROWSER_LEASE_MS : undefined));
            // Only an expired session of this client can hold a random name.
            const request = { parent, participant, role, attributes, lease, replace: name === undefined };
            const joined = await session.request("attachParticipant", request);
            session.participant = request;
            this.#uid = present(joined.participant).uid;
            globalThis.addEventListener?.("pagehide", this.#leaveWithPage);
            return (this.#self = participantOf(present(joined.participant)));
        });
    }

    leave(): Promise<void> {
        return this.#inTurn(async () => {
            if (!this.#self) return;
            const name = `${this.#ctx.parent}/participants/${this.#self.name}`;
            this.#forget();
            await this.#ctx.session.request("detachParticipant", { name }).catch(ignoring(ParticipantNotFound));
        });
    }

    async *list(): AsyncGenerator<Participant, void> {
        const { raw, parent } = this.#ctx;
        for await (const page of pages(raw.listParticipants, { parent })) yield* page.participants.map(participantOf);
    }

    /** Yields all participants: at once, and after each change. */
    async *watch({ signal }: Abortable = {}): AsyncGenerator<Participant[], void> {
        const { raw, session, parent } = this.#ctx;
        const byName = new Map<string, Participant>();
        // A subscription would leave out the changes of this session's own participant.
        for await (const { body } of session.whileOpen(
            (signal) => raw.watchParticipants({ parent }, { signal }),
            signal,
        )) {
            if (body.case !== "eventBatch" || body.value.events.length === 0) continue;
            for (const event of body.value.events) apply(byName, event);
            yield [...byName.values()].sort((one, other) => compareKeys(one.name, other.name));
        }
    }

    #inTurn<T>(work: () => Promise<T>): Promise<T> {
        return (this.#latest = this.#latest.then(work, work));
    }

    /** A session that attaches its participant again gets no reply, and the uid may have changed. */
    #refreshUid(): void {
        const { session } = this.#ctx;
        if (!this.#self || !("document" in globalThis)) return;
        const refresh = async () => {
            if (!session.participant) return;
            this.#uid = present((await session.request("attachParticipant", session.participant)).participant).uid;
        };
        this.#inTurn(refresh).catch(ignore);
    }

    /** Firefox drops what a closing page sends on a socket. If this fails too, the lease removes the participant. */
    #leaveWithPage = (): void => {
        const { session, parent } = this.#ctx;
        const method = ParticipantService.method.detachParticipant;
        const request = create(method.input, { name: `${parent}/participants/${this.#self?.name}`, uid: this.#uid });
        const body = toBinary(method.input, request);
        session.connection.open(method, "after the page", { message: ignore, end: ignore }).then(({ wire }) => {
            wire.write(concat([prefix(body.length), body]));
            wire.end();
        }, ignore);
    };

    #forget(): void {
        globalThis.removeEventListener?.("pagehide", this.#leaveWithPage);
        this.#self = this.#ctx.session.participant = undefined;
    }
}

function ignore(): void {}

function apply(byName: Map<string, Participant>, { kind }: Event): void {
    if (kind.case === "participantSnapshot") {
        byName.clear();
        for (const participant of kind.value.participants) byName.set(participant.name, participantOf(participant));
    } else if (kind.case === "participantChange") {
        const participant = present(kind.value.participant);
        if (kind.value.kind === Change.DETACHED || kind.value.kind === Change.LEASE_ENDED)
            byName.delete(participant.name);
        else byName.set(participant.name, participantOf(participant));
    }
}

function participantOf({ name, identity, role, attributes, createTime }: ApiParticipant): Participant {
    return {
        name: name.replace(/^rooms\/[^/]+\/participants\//, ""),
        identity,
        role,
        attributes,
        joinTime: date(createTime),
    };
}
