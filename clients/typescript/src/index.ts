// The package's entry in browsers. `node.ts` replaces `connect` in Node. Start reading at `room.ts`.

import { Client, type ConnectOptions } from "./client.js";
import { variable } from "./environment.js";
import { WebTransport } from "./transport/web.js";

export type { Client, ConnectOptions, RoomOptions } from "./client.js";
export type { TokenSource } from "./credential.js";
export type { Database, SqlParameters, SqlResult, SqlRow, Statement } from "./database.js";
export type { DocumentOptions, SharedDocument } from "./document.js";
export { Closed, ConclaveError, ConnectionFailed, HistoryGap, LeaseLost, LockLost, Reject } from "./errors.js";
export { JobCancelled, JobFailed, JobTimedOut, SignedOut, StreamFailed, TokenUnavailable } from "./errors.js";
export type { FileEvent, Files, ReadOptions } from "./files.js";
export type { FileContent, FileOptions, StagedFile } from "./files/upload.js";
export * from "./generated/errors.js";
export type { ListedRoom, ListingOptions, RoomFilter, WatchedRooms } from "./listings.js";
export type { Lock, LockOptions } from "./lock.js";
export type { IngestOptions, Memory, MemoryRecord, Recalled, RecallOptions } from "./memory.js";
export type { Message, MessageOptions, Messages } from "./messages.js";
export { roomName } from "./names.js";
export * from "./parc.js";
export type { Pool, PoolChanges, PoolOptions, PoolSettings } from "./pool.js";
export type { JoinOptions, Participant, Presence } from "./presence.js";
export type { Projects } from "./projects.js";
export type { Item, Queue, QueueOptions } from "./queue.js";
export { Deadlock, JobParked, Retry, type RetryOptions, StepFailed, WaitTimedOut } from "./queue/errors.js";
export type { JobHandle, JobStatus, JobStep } from "./queue/handle.js";
export type { DeadLetter, Job } from "./queue/job.js";
export type { SendOptions } from "./queue/send.js";
export type { StepOptions } from "./queue/steps.js";
export type { Child, SpawnOptions, WaitOptions } from "./queue/waits.js";
export type { Handler, WorkOptions } from "./queue/worker.js";
export { type Raw, pages } from "./raw.js";
export type { Block, BlockEdit, RichText, RichTextOptions } from "./richtext.js";
export type { Room } from "./room.js";
export type { Status } from "./session.js";
export type { SqlValue } from "./sql/values.js";
export type { ListOptions, State } from "./state.js";
export type { Entry, PutOptions, WriteOptions } from "./state/entries.js";
export type { FollowOptions, Piece, Stream, StreamStatus, StreamWriteOptions } from "./stream.js";
export type { StreamWriter } from "./stream/writer.js";
export type { IndexOptions, InsertOptions, MergeOptions, TableParameters, Tables, TableSearch } from "./tables.js";
export type { Team, Teams } from "./teams.js";
export { TeamError } from "./teams/http.js";
export { type TeamState, taskOf } from "./teams/state.js";
export type * from "./teams/types.js";
export type { TeamView, TeamWatchOptions } from "./teams/watch.js";
export { type TokenOptions, signToken } from "./tokens.js";
export type { CallOptions, Offer, OfferOptions, Tool, ToolCall, Tools } from "./tools.js";
export type { Fenced, Transaction } from "./transaction.js";
export type { DeleteOptions, Deletion, Trash, TrashEntry, TrashFilter, TrashKind } from "./trash.js";
export { type Schema, decode } from "./values.js";
export type { Abortable } from "./waiting.js";

/** Returns a client, which connects at its first use. */
export function connect(addressOrOptions: string | ConnectOptions = {}): Client {
    const options = typeof addressOrOptions === "string" ? { address: addressOrOptions } : addressOrOptions;
    const address = options.address ?? variable("CONCLAVE_ADDRESS") ?? globalThis.location?.origin;
    const token = options.token ?? variable("CONCLAVE_TOKEN");
    return new Client({ ...options, address, token }, (url) => new WebTransport(url));
}
