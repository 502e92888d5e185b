// The client: one gateway address and one credential.

import { Connection } from "./connection.js";
import type { TokenSource } from "./credential.js";
import { ConnectionFailed, ignoring } from "./errors.js";
import type * as api from "./generated/api.js";
import { FieldInvalid, RoomExists, RoomNotFound } from "./generated/errors.js";
import type { ListedRoom, ListingOptions, RoomFilter, WatchedRooms } from "./listings.js";
import { listRooms, watchRooms } from "./listings.js";
import { namePrefix, roomName } from "./names.js";
import { Pool, type PoolOptions, type PoolSettings, settingsOf } from "./pool.js";
import { Projects } from "./projects.js";
import type { OnShutdown } from "./queue/worker.js";
import { type Raw, rawMethods } from "./raw.js";
import { Room, type RoomContext, deleteRoom } from "./room.js";
import { Session } from "./session.js";
import { Teams } from "./teams.js";
import type { Transport } from "./transport.js";
import { type DeleteOptions, type Deletion, Trash } from "./trash.js";
import { type Labels, requireInteger } from "./values.js";
import type { Abortable } from "./waiting.js";

const DEFAULT_ADDRESS = "http://127.0.0.1:7080";
/** The cluster recognises a repeated write for ten minutes. */
const MAX_RETRY_MS = 5 * 60_000;

/** Older rooms rest if they are idle, so a server that opens one for each request does not fill its proxy. */
const AWAKE_ROOMS = 32;

export interface ConnectOptions {
    /** URL of a gateway, which may have a proxy's path. Default: `CONCLAVE_ADDRESS`, or the page's origin. */
    address?: string;
    /** Default: `CONCLAVE_TOKEN`. */
    token?: TokenSource;
    /** Returns a token for the room with this id. Each open room then has its own token, in place of `token`. */
    roomToken?: (room: string) => string | Promise<string>;
    /** Time for which a request is retried: up to five minutes; default one. Watches and workers retry for ever. */
    retryForMs?: number;
    /** PEM texts, for Node. Default: the files in `CONCLAVE_TLS_CA`, `CONCLAVE_TLS_CERT` and `CONCLAVE_TLS_KEY`. */
    tls?: { ca?: string; cert?: string; key?: string };
}

export interface RoomOptions extends Abortable {
    create?: boolean;
    /** The annotations of a room that this call creates. */
    annotations?: Labels;
}

export class Client {
    /** Every method of the API, with retries, request ids and resumed streams. */
    readonly raw: Raw;
    /** Teams of AI agents. */
    readonly teams: Teams;
    /** The trash of all rooms. It uses `token`, and not `roomToken`. */
    readonly trash: Trash;
    readonly projects: Projects;
    #connection: Connection;
    /** The rooms that have a stream, oldest first. */
    #rooms = new Map<Session, Room>();
    #workers: RoomContext["dependents"] = new Set();
    #openedCount = 0;
    /** True while the next room is probably new too, so that trying to open it first would waste a stream. */
    #createsMany = false;
    #transport: Transport;
    #roomToken: ConnectOptions["roomToken"];
    #onShutdown?: OnShutdown;

    /** @internal */
    constructor(options: ConnectOptions, transport: (address: URL) => Transport, onShutdown?: OnShutdown) {
        const address = parseAddress(options.address || DEFAULT_ADDRESS);
        const retryForMs = requireInteger("retryForMs", options.retryForMs ?? 60_000, 0, MAX_RETRY_MS);
        this.#transport = transport(address);
        this.#roomToken = options.roomToken;
        this.#onShutdown = onShutdown;
        this.#connection = new Connection(address, this.#transport, options.token ?? "", retryForMs);
        this.raw = rawMethods(this.#connection);
        this.teams = new Teams(this.#connection);
        this.trash = new Trash(this.raw);
        this.projects = new Projects(this.raw);
    }

    /** Opens a session with a room, by its name or any id. With `create`, a missing room is created. */
    async room(id: string, { create = false, annotations, signal }: RoomOptions = {}): Promise<Room> {
        const name = roomName(id);
        const connection = this.#connectionFor(id);
        const raw = connection === this.#connection ? this.raw : rawMethods(connection);
        const make = async () => {
            if (![name, `rooms/${name}`].includes(String(id))) annotations = { ...annotations, id };
            const request = { name: `rooms/${name}`, annotations };
            const uid = (await raw.createRoom(request, { signal }).catch(ignoring(RoomExists)))?.room?.uid;
            this.#createsMany = Boolean(uid) && this.#openedCount >= AWAKE_ROOMS;
            // Of many rooms, only the used ones need a stream. The first keeps the process alive.
            const mayRest = this.#createsMany && this.#rooms.size > 0;
            return mayRest ? new Session(connection, request.name, uid) : openSession(connection, name, signal);
        };
        const open = () =>
            openSession(connection, name, signal).catch((error: unknown) => {
                if (create && error instanceof RoomNotFound) return make();
                throw error;
            });
        // A credential that may not create a room can still open it.
        const openIfRefused = (error: unknown) => {
            this.#createsMany = false;
            if (error instanceof ConnectionFailed) throw error;
            return open();
        };
        const session = await (create && this.#createsMany ? make().catch(openIfRefused) : open());
        const room = new Room(id, session, raw, this.#onShutdown);
        this.#connection.hasAnswered = true;
        const forget = () => this.#rooms.delete(session);
        const track = () => {
            this.#rooms.set(session, room);
            // A room's own connection does not end with the client's.
            if (this.#connection.closing.aborted) connection.close();
        };
        session.observers.add({ ended: forget, rested: forget, woken: track });
        if (!session.isResting) track();
        if (++this.#openedCount % AWAKE_ROOMS === 0)
            for (const older of [...this.#rooms.keys()].slice(0, -AWAKE_ROOMS)) older.rest();
        return room;
    }

    /** Lists the rooms that `token` covers. */
    rooms(filter: RoomFilter = {}, options: ListingOptions = {}): AsyncGenerator<ListedRoom, void> {
        return listRooms(this.raw, filter, options);
    }

    /** Yields the first rooms of a list, at once and after changes, at most twice a second. */
    watchRooms(filter: WatchedRooms = {}, options: ListingOptions = {}): AsyncGenerator<ListedRoom[], void> {
        return watchRooms(this.raw, filter, options);
    }

    /** Moves a room to the trash without opening it. It uses `token`, and not `roomToken`. */
    deleteRoom(id: string, options: DeleteOptions = {}): Promise<Deletion> {
        return deleteRoom(this.raw, `rooms/${roomName(id)}`, options);
    }

    /** Moves the rooms of a group such as `Org:42/`, or with a start of names, to the trash. Locked rooms stay. */
    async deleteRooms(prefix: string, options?: Abortable): Promise<api.DeleteRoomsResponse> {
        return this.raw.deleteRooms({ namePrefix: namePrefix(prefix.replace(/\*$/, "")) }, options);
    }

    /** Returns the queues of this name in many rooms. It uses `token`, and not `roomToken`. */
    queue<T = unknown>(name: string, options: PoolOptions<T> = {}): Pool<T> {
        const [connection, raw, onShutdown] = [this.#connection, this.raw, this.#onShutdown];
        const room = (id: string, uid: string) =>
            new Room(id, new Session(connection, `rooms/${roomName(id)}`, uid), raw, onShutdown);
        return new Pool(
            { raw, room, onShutdown, dependents: this.#workers, closing: connection.closing },
            name,
            options,
        );
    }

    /** Lists the pools that have settings. */
    async *pools(): AsyncGenerator<PoolSettings & { name: string }, void> {
        for (const pool of (await this.raw.listPoolSettings({})).settings)
            yield { name: pool.name.slice("pools/".length), ...settingsOf(pool) };
    }

    /** Stops the workers of pools, and closes all rooms and then the connection. */
    async close(): Promise<void> {
        if (this.#workers.size > 0) await Promise.allSettled(Array.from(this.#workers, (worker) => worker.close()));
        await Promise.all(Array.from(this.#rooms.values(), (room) => room.close()));
        this.#connection.close();
        this.#transport.close();
    }

    #connectionFor(id: string): Connection {
        const { address, closing, hasAnswered, retryForMs } = this.#connection;
        const roomToken = this.#roomToken;
        if (!roomToken || closing.aborted) return this.#connection;
        return Object.assign(new Connection(address, this.#transport, () => roomToken(id), retryForMs), {
            hasAnswered,
        });
    }
}

async function openSession(connection: Connection, name: string, signal?: AbortSignal): Promise<Session> {
    const session = new Session(connection, `rooms/${name}`);
    try {
        await session.changed.until(() => session.status === "connected", signal);
        return session;
    } catch (error) {
        void session.close();
        throw error;
    }
}

function parseAddress(text: string): URL {
    try {
        if (text.startsWith("/")) text = (globalThis.location?.origin ?? DEFAULT_ADDRESS) + text;
        const address = new URL(text.includes("://") ? text : `http://${text}`);
        if (!/^https?:$/.test(address.protocol)) throw new Error("the scheme must be http or https");
        return new URL(address.origin + address.pathname.replace(/\/?$/, "/"));
    } catch (cause) {
        const message = `the option \`address\` or CONCLAVE_ADDRESS must be a URL such as ${DEFAULT_ADDRESS}`;
        throw new FieldInvalid(message, { metadata: { field: "address" }, cause });
    }
}
