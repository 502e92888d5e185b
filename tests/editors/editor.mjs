// A Yjs editor for tests: an unmodified provider and a document, controlled through JSON lines.
//
//   node editor.mjs <y-websocket|hocuspocus> <url> <document> <token> [--package NAME] [--root NAME] [--create false]
//                   [--renewed TOKEN] [--token-takes MILLISECONDS] [--state FILE]
//
// --package selects the provider's version, by its name in package.json. --renewed is the token to use after the first
// token expires. --token-takes is the delay before the Hocuspocus provider gets each token. --state is an update that
// is applied to the document before the editor connects.
//
// Each line on standard input is a command, `{"do": …}`. Each command gets one reply line, `{"answer": …}`, in order.
// Asynchronous events are printed as separate lines, `{"event": …}`. When standard input closes, the editor exits
// without notifying the server.

import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as passed } from 'node:timers/promises'
import { parseArgs } from 'node:util'

import WebSocket from 'ws'
import { readAuthMessage } from 'y-protocols/auth'
import * as Y from 'yjs'

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    package: { type: 'string' },
    root: { type: 'string', default: 'text' },
    create: { type: 'string' },
    renewed: { type: 'string' },
    'token-takes': { type: 'string', default: '0' },
    state: { type: 'string' }
  }
})
const [protocol, url, name, token] = positionals
// Hocuspocus 2 can use only the global WebSocket implementation.
globalThis.WebSocket = WebSocket

/** WebSocket close code for a token that is no longer valid. */
const TOKEN_ENDED = 4401

const doc = new Y.Doc()
if (options.state !== undefined) Y.applyUpdate(doc, readFileSync(options.state))
const text = doc.getText(options.root)
// Each change is a separate undo step.
const steps = new Y.UndoManager(text, { captureTimeout: 0 })
let connects = 0
let isConnected = false

const say = (line) => process.stdout.write(JSON.stringify(line) + '\n')
const tell = (event, more = {}) => say({ event, ...more })

// The `changed` event is sent once, and not again until the test has inspected the document. A test that inspects it
// after each event misses no change, and other tests are not flooded with events.
let isToldOfChange = false
const changed = () => {
  if (!isToldOfChange) tell('changed')
  isToldOfChange = true
}

const status = ({ status }) => {
  // Hocuspocus reports `connected` twice: when the socket opens and when the first message arrives.
  if (status === 'connected' && !isConnected) connects += 1
  isConnected = status === 'connected'
  tell('status', { status })
  changed()
}

const yWebsocket = async () => {
  const { messageAuth, WebsocketProvider } = await import(options.package ?? 'y-websocket')
  const params = options.create === undefined ? { token } : { token, create: options.create }
  // Disable BroadcastChannel: updates must reach the other editors' processes only through the server.
  const given = { params, WebSocketPolyfill: WebSocket, disableBc: true, connect: false }
  const provider = new WebsocketProvider(url, name, doc, given)
  provider.on('status', status)
  provider.on('sync', (state) => {
    if (state) tell('synced')
    changed()
  })
  // A null event means that the editor closed the socket itself.
  provider.on('connection-close', (event) => {
    if (event !== null) tell('closed', { code: event.code, reason: event.reason })
    if (event?.code === TOKEN_ENDED && options.renewed !== undefined) renew(provider, params)
  })
  // Replaces the provider's auth handler, which only prints a warning, with one that reports the denial.
  provider.messageHandlers[messageAuth] = (_encoder, decoder) =>
    readAuthMessage(decoder, doc, (_doc, reason) => tell('denied', { reason }))
  provider.connect()
  return { provider, isSynced: () => provider.synced, unsynced: () => null, socket: () => provider.ws }
}

/** Handles an expired token as a web page would: sets the new token, and reconnects if the provider does not. */
const renew = (provider, params) => {
  // y-websocket 1 and 2 keep the URL that they were constructed with.
  if (provider.params === undefined) provider.url = provider.url.replace(params.token, options.renewed)
  else provider.params = { ...params, token: options.renewed }
  setImmediate(() => provider.connect())
}

const hocuspocus = async () => {
  const { HocuspocusProvider } = await import(options.package ?? '@hocuspocus/provider')
  const tokens = options.renewed === undefined ? [token] : [token, options.renewed]
  const nextToken = async () => {
    await passed(Number(options['token-takes']))
    return tokens.length > 1 ? tokens.shift() : tokens[0]
  }
  const provider = new HocuspocusProvider({ url, name, document: doc, token: nextToken, WebSocketPolyfill: WebSocket })
  provider.on('status', status)
  provider.on('synced', ({ state }) => {
    if (state) tell('synced')
    changed()
  })
  provider.on('close', ({ event }) => tell('closed', { code: event.code, reason: event.reason }))
  // Hocuspocus 2 exposes the scope only as a field of the provider.
  provider.on('authenticated', () => tell('authenticated', { scope: provider.authorizedScope }))
  provider.on('authenticationFailed', ({ reason }) => tell('denied', { reason }))
  provider.on('stateless', ({ payload }) => tell('stateless', { payload }))
  provider.on('unsyncedChanges', changed)
  return {
    provider,
    isSynced: () => provider.synced,
    // In Hocuspocus 2 the count can be negative after a reconnect: the server acknowledges more updates than the
    // provider has counted since then.
    unsynced: () => Math.max(0, provider.unsyncedChanges),
    socket: () => provider.configuration.websocketProvider.webSocket
  }
}

const protocols = { 'y-websocket': yWebsocket, hocuspocus }
const { provider, isSynced, unsynced, socket } = await protocols[protocol]()
doc.on('update', changed)
provider.awareness.on('change', changed)

const look = () => {
  isToldOfChange = false
  return { length: text.length, synced: isSynced(), unsynced: unsynced(), connects }
}

const read = () => ({
  ...look(),
  client: doc.clientID,
  text: text.toString(),
  stateVector: Buffer.from(Y.encodeStateVector(doc)).toString('base64'),
  awareness: Object.fromEntries(provider.awareness.getStates())
})

const WORDS = ['a', 'bc', 'déf', '世界', '\n', 'more than a word ']

/** Makes random edits, with pauses to receive updates from other editors. */
const scribble = ({ seed, edits }) => {
  const roll = (below) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0
    return Math.floor((seed / 2 ** 32) * below)
  }
  const edit = (left) => {
    if (left === 0) return tell('scribbled')
    const at = roll(text.length + 1)
    if (roll(3) === 0) text.delete(at, Math.min(roll(6), text.length - at))
    else text.insert(at, WORDS[roll(WORDS.length)], roll(10) === 0 ? { bold: true } : {})
    setTimeout(edit, roll(10), left - 1)
  }
  edit(edits)
}

const commands = {
  // Inserts at the end if no position is given.
  insert: ({ at = text.length, text: inserted }) => text.insert(at, inserted),
  delete: ({ at, length }) => text.delete(at, length),
  undo: () => { steps.undo() },
  redo: () => { steps.redo() },
  scribble,
  // Stores a single binary value, like an embedded image.
  embed: ({ bytes }) => { doc.getMap('files').set('image', new Uint8Array(bytes)) },
  // Sends an update in the v2 encoding: both providers forward whatever the document emits as an update.
  version2: () => doc.emit('update', [Y.encodeStateAsUpdateV2(doc), 'elsewhere', doc]),
  stopReading: () => socket().pause(),
  // Drops the connection without a close handshake.
  cut: () => socket().terminate(),
  flood: ({ times }) => {
    for (let time = 1; time <= times; time += 1) provider.awareness.setLocalStateField('time', time)
  },
  awareness: ({ state }) => provider.awareness.setLocalState(state),
  stateless: ({ payload }) => provider.sendStateless(payload),
  disconnect: () => provider.disconnect(),
  // Does not return the promise from `connect()`, because an event reports the connection.
  connect: () => { provider.connect() },
  // Returns the document's size and sync state, without the content, which may be large.
  look,
  read,
  // The process ends by itself once the socket is closed.
  end: () => {
    process.stdin.destroy()
    provider.destroy()
    doc.destroy()
  }
}

const input = createInterface({ input: process.stdin })
let hasEnded = false
input.on('line', (line) => {
  const command = JSON.parse(line)
  hasEnded = command.do === 'end'
  say({ answer: command.do, ...commands[command.do](command) })
})
input.on('close', () => {
  if (!hasEnded) process.exit(1)
})
