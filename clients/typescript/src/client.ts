// The client: one gateway address and one credential.

import { Connection, type TokenSource } from "./connection.js";
import { ignoring } from "./errors.js";
import type * as api from "./generated/api.js";
import { FieldInvalid, RoomExists, RoomNotFound } from "./generated/errors.js";
import { type Raw, pages, rawMethods } from "./raw.js";
import { Room } from "./room.js";
import { Session } from "./session.js";
import { Teams } from "./teams.js";
import type { Transport } from "./transport.js";
import { requireInteger } from "./values.js";

const DEFAULT_ADDRESS = "http://127.0.0.1:7080";
/** The cluster recognises a repeated write for ten minutes. */
const MAX_RETRY_MS = 5 * 60_000;

export interface ConnectOptions {
    /** URL of a gateway, which may have a proxy's path. Default: `CONCLAVE_ADDRESS`, or the page's origin. */
    address?: string;
    /** Default: `CONCLAVE_TOKEN`. */
    token?: TokenSource;
    /** Time for which a request is retried: up to five minutes; default one. Watches and workers retry for ever. */
    retryForMs?: number;
    /** PEM texts, for Node. Default: the files in `CONCLAVE_TLS_CA`, `CONCLAVE_TLS_CERT` and `CONCLAVE_TLS_KEY`. */
    tls?: { ca?: string; cert?: string; key?: string };
}

export class Client {
    /** Every method of the API, with retries, request ids and resumed streams. */
    readonly raw: Raw;
    /** Teams of AI agents. */
    readonly teams: Teams;
    #connection: Connection;
    #rooms = new Set<Room>();

    /** @internal */
    constructor(options: ConnectOptions, transport: (address: URL) => Transport) {
        const address = parseAddress(options.address || DEFAULT_ADDRESS);
        const retryForMs = requireInteger("retryForMs", options.retryForMs ?? 60_000, 0, MAX_RETRY_MS);
        this.#connection = new Connection(address, transport(address), options.token ?? "", retryForMs);
        this.raw = rawMethods(this.#connection);
        this.teams = new Teams(this.#connection);
    }

    /** Opens a session with a room. With `create`, a missing room is created. */
    async room(name: string, { create = false } = {}): Promise<Room> {
        const session = new Session(this.#connection, `rooms/${name}`);
        try {
            await session.changed.until(() => session.status === "connected");
        } catch (error) {
            if (!(create && error instanceof RoomNotFound)) throw error;
            await this.raw.createRoom({ name: session.room }).catch(ignoring(RoomExists));
            return this.room(name);
        }
        const room = new Room(name, session, this.raw);
        this.#rooms.add(room);
        session.observers.add({ ended: () => this.#rooms.delete(room) });
        return room;
    }

    /** Lists the project's rooms. */
    async *rooms(
        filter: { namePrefix?: string; nameContains?: string; annotations?: string[] } = {},
    ): AsyncGenerator<api.Room, void> {
        for await (const page of pages(this.raw.listRooms, filter)) yield* page.rooms;
    }

    /** Closes all rooms, and then the connection. */
    async close(): Promise<void> {
        await Promise.all(Array.from(this.#rooms, (room) => room.close()));
        this.#connection.close();
    }
}

function parseAddress(text: string): URL {
    try {
        const address = new URL(text.includes("://") ? text : `http://${text}`);
        if (!/^https?:$/.test(address.protocol)) throw new Error("the scheme must be http or https");
        return new URL(address.origin + address.pathname.replace(/\/?$/, "/"));
    } catch (cause) {
        const message = `the option \`address\` or CONCLAVE_ADDRESS must be a URL such as ${DEFAULT_ADDRESS}`;
        throw new FieldInvalid(message, { metadata: { field: "address" }, cause });
    }
}
