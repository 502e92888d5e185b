// Recovers from the loss of a connection, a host or a gateway: a hand-written implementation of docs/resume.md.
//
// `Cluster.ask` retries a call, and `Cluster.follow` resumes an event stream. A `Session` does both for many concurrent
// requests and keeps their order.

import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { checkServerIdentity } from "node:tls";
import { fileURLToPath } from "node:url";
import { credentials, loadPackageDefinition, Metadata, status } from "@grpc/grpc-js";
import { fromJSON, loadSync } from "@grpc/proto-loader";

const PROTOS = fileURLToPath(new URL("../../../proto", import.meta.url));
const SERVICES = ["room", "queue", "messaging", "document", "session"];
const files = SERVICES.map((service) => `conclave/v1/${service}_service.proto`);
// A Number is exact up to 2^53, which is enough for revisions. For counters beyond that, use `longs: String`.
const options = { includeDirs: [PROTOS], longs: Number, enums: String, defaults: true, oneofs: true };
const definitions = loadSync(files, options);
const { v1 } = loadPackageDefinition(definitions).conclave;
// The published protos do not include google.rpc.ErrorInfo, so these lines declare the fields that `reasonOf` reads.
const errorInfoFields = { reason: { type: "string", id: 1 }, domain: { type: "string", id: 2 } };
const { ErrorInfo } = fromJSON({ nested: { ErrorInfo: { fields: errorInfoFields } } });

// Status codes of transient failures. Any other code means the request was rejected, and retrying does not help.
const LOST = [status.UNAVAILABLE, status.DEADLINE_EXCEEDED, status.CANCELLED, status.INTERNAL, status.UNKNOWN];
// Timeouts in milliseconds. The gateway itself spends up to ten seconds looking for a new leader.
const ANSWERED_WITHIN = 12_000;
const GIVE_UP_AFTER = 1_000 * Number(process.env.CONCLAVE_RETRY_SECONDS ?? 30);
const PING_EVERY = 15_000;
const SILENT_FOR = 45_000;

/** Returns the error's reason as docs/errors.md lists it, or "" if the error does not come from Conclave. */
export function reasonOf(error) {
  const [encoded] = error.metadata?.get("grpc-status-details-bin") ?? [];
  const details = encoded ? definitions["google.rpc.Status"].deserialize(encoded).details : [];
  const detail = details.find((detail) => detail.type_url.endsWith("/google.rpc.ErrorInfo"));
  const info = detail && ErrorInfo.deserialize(detail.value);
  return info?.domain === "conclave" ? info.reason : "";
}

/** The room has dropped events that this client has not seen. To accept the loss, follow on after `toRevision`. */
export class HistoryGap extends Error {
  constructor({ fromRevision, toRevision }) {
    super(`the room no longer has the events after revision ${fromRevision}; continue after ${toRevision}`);
    this.toRevision = toRevision;
  }
}

/** Backoff state for the retries since the cluster last responded. */
class Patience {
  constructor() {
    this.restart();
  }

  restart() {
    this.pause = 50;
    this.until = Date.now() + GIVE_UP_AFTER;
  }

  /** Waits before the next attempt. Throws the error if it is not transient or the retry deadline has passed. */
  async wait(error) {
    const isTransient = LOST.includes(error.code) || reasonOf(error) === "OVERLOADED";
    if (!isTransient || Date.now() >= this.until) throw error;
    // Add jitter, because other clients were disconnected at the same time.
    await sleep(this.pause * (0.5 + Math.random()));
    this.pause = Math.min(this.pause * 2, 1_000);
  }
}

/** Returns TLS credentials for an `https://` address, and plain text for any other address. */
function credentialsFor(address, host) {
  if (!address.startsWith("https://")) return credentials.createInsecure();
  const verify = { checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate) };
  const pem = (variable) => (process.env[variable] ? readFileSync(process.env[variable]) : null);
  // Without a CA file, gRPC trusts the public CAs. Only some gateways ask for a client certificate.
  return credentials.createSsl(pem("CONCLAVE_TLS_CA"), pem("CONCLAVE_TLS_KEY"), pem("CONCLAVE_TLS_CERT"), verify);
}

/** A connection to a gateway, with a token. */
export class Cluster {
  constructor(address, token) {
    const options = {
      // gRPC reconnects automatically, but by default waits up to two minutes between attempts.
      "grpc.initial_reconnect_backoff_ms": 100,
      "grpc.max_reconnect_backoff_ms": 1_000,
      // If a gateway's machine fails, its connections stay open. Keepalive pings detect the failure.
      "grpc.keepalive_time_ms": 10_000,
      "grpc.keepalive_timeout_ms": 5_000,
    };
    const target = address.replace(/^https?:\/\//, "");
    const host = target.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
    // grpc-js sends the host as the server's name, and Node refuses an IP address there. The certificate must still be
    // for that address.
    if (isIP(host)) options["grpc.ssl_target_name_override"] = "gateway.invalid";
    const security = credentialsFor(address, host);
    const service = (name) => new v1[name](target, security, options);
    this.rooms = service("RoomService");
    this.queues = service("QueueService");
    this.messages = service("MessagingService");
    this.documents = service("DocumentService");
    this.sessions = service("SessionService");
    this.metadata = new Metadata();
    this.metadata.set("authorization", `Bearer ${token}`);
  }

  /** Retries a call until it is answered. The cluster deduplicates retried writes by their `requestId`. */
  async ask(service, method, request) {
    const patience = new Patience();
    for (;;) {
      try {
        return await new Promise((resolve, reject) => {
          const answered = (error, answer) => (error ? reject(error) : resolve(answer));
          service[method](request, this.metadata, { deadline: Date.now() + ANSWERED_WITHIN }, answered);
        });
      } catch (error) {
        await patience.wait(error);
      }
    }
  }

  /** Yields the events after `request.afterRevision`, each once and in order. Throws `HistoryGap`. */
  async *follow(service, method, request) {
    const patience = new Patience();
    let afterRevision = request.afterRevision;
    for (;;) {
      try {
        for await (const element of service[method]({ ...request, afterRevision }, this.metadata)) {
          patience.restart();
          if (element.gap) throw new HistoryGap(element.gap);
          yield* element.eventBatch?.events ?? [];
          afterRevision = Math.max(afterRevision, element.revision);
        }
      } catch (error) {
        await patience.wait(error);
      }
    }
  }
}

/** Sends durable frames in order and subscribes to resources, reconnecting when a stream fails. */
export class Session {
  resumeToken = Buffer.alloc(0);
  /** Last sequence number assigned to a frame, and last sequence number written to a stream. */
  sequence = 0;
  sent = 0;
  /** Frames that have no reply yet, each with its waiting caller, by sequence number. */
  unanswered = new Map();
  /** Subscriptions by number: the resource, the revision to resume from, and the queue of received events. */
  subscriptions = new Map();
  /** The current stream, set once its welcome frame has arrived. */
  stream = null;
  streams = 0;

  constructor(cluster, room) {
    this.cluster = cluster;
    this.room = room;
    /** Completes only with an error: the session was rejected or could not be resumed. */
    this.running = this.run();
  }

  /** Sends a durable frame, and returns its reply. */
  send(body) {
    this.sequence += 1;
    const frame = { sequence: this.sequence, ...body };
    return new Promise((resolve, reject) => {
      this.unanswered.set(frame.sequence, { frame, resolve, reject });
      this.put(frame);
    });
  }

  /** Subscribes to a resource and returns its events. Reading them throws `HistoryGap` where some are missing. */
  follow(resource) {
    const subscription = this.subscriptions.size + 1;
    const frame = { subscription, subscribe: { resource, afterRevision: 0 } };
    const events = new Readable({ objectMode: true, read() {} });
    this.subscriptions.set(subscription, { frame, events });
    this.put(frame);
    return (async function* () {
      for await (const event of events) {
        if (event instanceof HistoryGap) throw event;
        yield event;
      }
    })();
  }

  put(frame) {
    if (!this.stream) return;
    this.sent = Math.max(this.sent, frame.sequence ?? 0);
    // Acknowledge all replies before the first unanswered frame, so that the cluster can discard them.
    const [first = this.sequence + 1] = this.unanswered.keys();
    this.stream.write({ ...frame, acknowledged: first - 1 });
  }

  async run() {
    const patience = new Patience();
    for (;;) {
      const stream = this.cluster.sessions.connect(this.cluster.metadata);
      const silence = setTimeout(() => stream.cancel(), SILENT_FOR);
      const pings = setInterval(() => this.put({ ping: {} }), PING_EVERY);
      const lost = await this.serve(stream, silence, patience).catch((error) => error);
      this.stream = null;
      clearTimeout(silence);
      clearInterval(pings);
      await patience.wait(lost);
    }
  }

  async serve(stream, silence, patience) {
    stream.write({ hello: this.hello() });
    for await (const frame of stream) {
      silence.refresh();
      this.take(frame);
      if (this.stream) {
        patience.restart();
        continue;
      }
      // The first frame is the welcome, with a new resume token. The client sends nothing else before that, because any
      // further frame on this stream invalidates the old token.
      this.stream = stream;
      this.streams += 1;
      this.repeat();
    }
    return Object.assign(new Error("the stream has ended"), { code: status.UNAVAILABLE });
  }

  hello() {
    const [first = Infinity] = this.unanswered.keys();
    return { room: this.room, resumeToken: this.resumeToken, sentSequence: this.sent, unanswered: first <= this.sent };
  }

  /** Resends the subscriptions and unanswered frames on a new stream. */
  repeat() {
    for (const { frame } of this.subscriptions.values()) this.put(frame);
    for (const { frame } of this.unanswered.values()) this.put(frame);
  }

  take(frame) {
    if (frame.welcome) {
      this.resumeToken = frame.welcome.resumeToken;
    } else if (frame.replyTo) {
      const { resolve, reject } = this.unanswered.get(frame.replyTo);
      this.unanswered.delete(frame.replyTo);
      if (frame.status) reject(new Error(frame.status.message));
      else resolve(frame[frame.body]);
    } else if (frame.status) {
      throw new Error(`subscription ${frame.subscription} has ended: ${frame.status.message}`);
    } else if (frame.subscription) {
      const { frame: asked, events } = this.subscriptions.get(frame.subscription);
      if (frame.gap) events.push(new HistoryGap(frame.gap));
      for (const event of frame.eventBatch?.events ?? []) events.push(event);
      asked.subscribe.afterRevision = Math.max(asked.subscribe.afterRevision, frame.revision);
    }
  }
}
