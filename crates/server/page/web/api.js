// The room's API by gRPC-Web. What services and messages there are comes from the descriptors that the product is built
// with, so nothing is generated here.

import { createFileRegistry, fromBinary } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { Code, ConnectError, createClient } from '@connectrpc/connect'
import { createGrpcWebTransport } from '@connectrpc/connect-web'

import descriptors from '../../../base/proto/descriptor.binpb'

const CALL_WITHIN_MS = 15_000
/** How long to wait before something is tried again: the first time, and at most. */
const PAUSE_MS = { first: 250, longest: 4_000 }

/** What may be otherwise in a moment. `Unknown` is what a browser makes of a connection that broke. */
const PASSING = new Set([Code.Unavailable, Code.ResourceExhausted, Code.DeadlineExceeded, Code.Unknown, Code.Canceled])

const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors))

/** Whether an error may be gone when the same is tried again. */
export const isPassing = (error) => PASSING.has(ConnectError.from(error).code)
/** What an error says, for people. */
export const reason = (error) => ConnectError.from(error).rawMessage

export class Room {
  #name
  #rooms
  #messaging
  #participants
  /** Calls that outlive the page, as it says goodbye. */
  #leaving

  constructor(name, token) {
    this.#name = `rooms/${name}`
    const calls = transport(token, {})
    this.#rooms = client('RoomService', calls)
    this.#messaging = client('MessagingService', calls)
    this.#participants = client('ParticipantService', calls)
    this.#leaving = client('ParticipantService', transport(token, { keepalive: true }))
  }

  /** `rooms/{room}`. */
  get name() {
    return this.#name
  }

  /** The room's revision. A room that is not there is made, if the token allows that. */
  async enter(signal) {
    const { revision } = await patiently(signal, async () => {
      try {
        return await this.#rooms.getRoom({ name: this.#name }, within(signal))
      } catch (error) {
        if (ConnectError.from(error).code !== Code.NotFound) throw error
        return await this.#create(signal)
      }
    })
    return revision
  }

  async #create(signal) {
    try {
      return await this.#rooms.createRoom({ name: this.#name }, within(signal))
    } catch (error) {
      // Another window was faster.
      if (ConnectError.from(error).code !== Code.AlreadyExists) throw error
      return await this.#rooms.getRoom({ name: this.#name }, within(signal))
    }
  }

  /** Everything after a revision, then what happens. */
  watch(afterRevision, signal) {
    return this.#rooms.watchRoom({ name: this.#name, afterRevision }, { signal })
  }

  /** Posts a text; answers with its revision once it is durable. Trying again takes effect once. */
  async post(text, sender) {
    const message = {
      type: 'chat.message',
      contentType: 'text/plain; charset=utf-8',
      body: new TextEncoder().encode(text),
      headers: { sender }
    }
    const request = { parent: this.#name, message, requestId: random(16) }
    const answer = await patiently(undefined, () => this.#messaging.postMessage(request, within()))
    return answer.revision
  }

  /** Attaches a participant, changes it, or renews its lease of so many seconds. */
  async attach({ participant, attributes, uid, lease }) {
    // The name is the window's own. Whoever has it is the window itself, whose answer was lost.
    const request = { parent: this.#name, participant, attributes, uid, replace: true, lease: { seconds: BigInt(lease) } }
    const answer = await this.#participants.attachParticipant(request, within())
    return answer.participant
  }

  /** Sends word and does not wait. */
  detach({ name, uid }) {
    this.#leaving.detachParticipant({ name, uid }).catch(() => {})
  }
}

/** Tries until it succeeds, or fails for good. */
export async function patiently(signal, attempt) {
  for (let pause = PAUSE_MS.first; ; pause = Math.min(2 * pause, PAUSE_MS.longest)) {
    try {
      return await attempt()
    } catch (error) {
      if (signal?.aborted || !isPassing(error)) throw error
      await sleep(pause)
    }
  }
}

/** So many random bytes, in hexadecimal. */
export function random(bytes) {
  return Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (byte) => byte.toString(16).padStart(2, '0')).join('')
}

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

const within = (signal) => ({ timeoutMs: CALL_WITHIN_MS, signal })

function client(name, calls) {
  return createClient(registry.getService(`conclave.v1.${name}`), calls)
}

function transport(token, more) {
  const authorize = (next) => (request) => {
    request.header.set('authorization', `Bearer ${token}`)
    return next(request)
  }
  const ours = (input, init) => fetch(input, { ...init, ...more, credentials: 'omit' })
  return createGrpcWebTransport({ baseUrl: location.origin, interceptors: [authorize], fetch: ours })
}
