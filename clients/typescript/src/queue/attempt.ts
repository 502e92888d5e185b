// Runs a handler for one delivery, and settles that delivery.
//
//   running ──► returned: its writes and the ack, in one commit
//      ├──────► threw: nack, or dead letter after `Reject`
//      ├──────► parked: the cluster has taken the lease back
//      └──────► lease lost: nothing is written

import { JobCancelled, JobTimedOut, Reject, messageOf } from "../errors.js";
import { FieldInvalid, TooLarge } from "../generated/errors.js";
import { Transaction } from "../transaction.js";
import { type Schema, check, decode } from "../values.js";
import { Deadlock, Retry, causesOf, isHopeless, unstorable } from "./errors.js";
import { LeasedJob, type Slots } from "./job.js";
import type { Lease, Leases, Nack } from "./leases.js";
import { AttemptSpan } from "./spans.js";
import { readWebhook, webhookFile } from "./webhooks.js";
import type { Handler, WorkOptions } from "./worker.js";

const MAX_REASON_BYTES = 256;
/** Time after which a job with a handle is watched for its cancellation. Shorter jobs are spared that call. */
const WATCH_AFTER_MS = 200;
/** Leaves the freed slots to the awaited jobs. */
const AFTER_DEADLOCK_MS = 2000;

/** What all attempts of a worker share. */
export interface Work<T> extends Slots {
    handler: Handler<T>;
    schema?: Schema<T>;
    options: WorkOptions;
    leases: Leases;
}

export async function attempt<T>(work: Work<T>, lease: Lease): Promise<void> {
    const { place, delivery } = lease;
    const { schema, leases, options } = work;
    const span = new AttemptSpan(lease);
    const tx = new Transaction(place);
    let job: LeasedJob<T> | undefined;
    try {
        const sent = decode(delivery.body, delivery.contentType);
        const file = webhookFile(delivery, sent);
        const value = file ? await readWebhook(place, file) : sent;
        const data = schema ? await check(schema, value).catch(rejectMisfit) : (value as T);
        const started = (job = tx.job = new LeasedJob(lease, work, data));
        const running = started.run(() => span.enter(() => work.handler(started, tx)));
        const isSupervised = delivery.keepsResult || options.timeoutMs;
        const result = await (isSupervised ? supervise(job, lease, running, options) : running);
        const settling = job.settle();
        if (settling) await settling;
        // The handler may have returned early because of its signal.
        if (lease.lost) throw lease.lost;
        job.finish(tx, result);
        if (file) tx.files.delete(file.path);
        const ack = { parent: place.path, deliveries: [lease.id] };
        if (tx.seal()) await tx.commit({ case: "ackDeliveries", value: ack }).catch(rejectCertain);
        else await leases.ack(lease);
        if (place.isPooled) leases.finish(lease);
    } catch (thrown) {
        const remark = (await job?.settleFailure(thrown)) ?? "";
        if (job?.isParked) {
            span.notePark();
            return leases.finish(lease);
        }
        tx.seal();
        const error = isHopeless(lease.lost) ? lease.lost : thrown;
        span.noteError(error);
        await leases.nack(lease, nackFor(error, remark, lease));
        if (lease.lost instanceof JobCancelled) return;
        const { item, attempt } = lease.id;
        if (options.onError) options.onError(error, { key: lease.jobKey, item, attempt });
        else console.error(`attempt ${attempt} at item ${item} of ${place.path} failed:`, briefly(error));
    } finally {
        leases.drop(lease);
        span.end();
    }
}

/** Aborts the job's signal when it is cancelled or out of time. */
async function supervise(job: LeasedJob<unknown>, lease: Lease, running: Promise<unknown>, options: WorkOptions) {
    const { timeoutMs } = options;
    let watching: AbortController | undefined;
    const watch = () => job.watch((watching = new AbortController()).signal);
    const expire = () => job.interrupt(job.abort(new JobTimedOut(`the handler has taken more than ${timeoutMs} ms`)));
    const timers = [
        lease.delivery.keepsResult ? setTimeout(watch, WATCH_AFTER_MS) : undefined,
        timeoutMs ? setTimeout(expire, timeoutMs) : undefined,
    ];
    try {
        return await running;
    } finally {
        for (const timer of timers) clearTimeout(timer);
        watching?.abort();
    }
}

/** Frameworks wrap what a tool throws, so the causes count too. The outermost decision wins. */
function nackFor(error: unknown, remark: string, lease: Lease): Nack {
    const causes = [...causesOf(error)];
    const decision = causes.find((cause) => isHopeless(cause) || cause instanceof Retry);
    const reason = messageOf(remark + messageOf(decision ?? error), MAX_REASON_BYTES);
    if (decision instanceof Retry) return { reason, delayMs: decision.delayMs, spare: decision.spare };
    if (decision) return { reason, reject: true };
    const isDeadlock = causes.some((cause) => cause instanceof Deadlock);
    return { reason, delayMs: isDeadlock ? AFTER_DEADLOCK_MS * lease.tries : undefined };
}

function briefly(error: unknown): unknown {
    return error instanceof Retry ? error.message : error;
}

function rejectCertain(error: unknown): never {
    throw error instanceof TooLarge || error instanceof FieldInvalid ? unstorable("the job's writes", error) : error;
}

function rejectMisfit(cause: unknown): never {
    throw new Reject(`the item does not fit its type: ${messageOf(cause)}`, { cause });
}
