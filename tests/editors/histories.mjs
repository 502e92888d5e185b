// Runs one randomized test: unmodified Yjs editors change a shared document, including while offline and after their
// local stores have lost updates.
//
//   node histories.mjs <history>
//
// The <history> argument is a JSON object:
//
//   gateway, room, document, token          the document to open; the gateway is `ws://{host}:{port}`
//   seed                                    determines everything except timing
//   allEditors, editors                     number of editors that steps are generated for, and the editors that run
//   steps                                   number of actions to execute
//   valueBytes, updateClients, typeLevels   the room's limits on value size, clients per update, and nesting depth
//
// Exits with status 0 if all copies of the document are equal and contain what was typed. Otherwise prints the executed
// steps and the differences to standard error.

import { setImmediate as eventsHandled, setTimeout as passed } from 'node:timers/promises'

import { HocuspocusProvider } from '@hocuspocus/provider'
import WebSocket from 'ws'
import { readAuthMessage } from 'y-protocols/auth'
import { messageAuth, WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

const history = JSON.parse(process.argv.at(-1))

/** Polling interval in milliseconds while waiting for a condition. */
const POLL = 50
/** Idle timeout and total timeout of a wait, in milliseconds. Providers pause up to 2.5 s before reconnecting. */
const QUIET = 6_000
const PATIENCE = 20_000
/** Maximum nesting depth of replies. Yjs deletes nested types recursively and fails at 2,600 levels or more. */
const REPLY_LEVELS = 2_000
/** Origin of the transactions in which an editor reads its store. */
const STORE = 'store'

/** Returns a seeded random generator of integers in `0..below`. Any seed works. */
const dice = (seed) => (below) => {
  seed = (seed + 0x6d2b79f5) | 0
  let mixed = Math.imul(seed ^ (seed >>> 15), seed | 1)
  mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
  return Math.floor(((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32 * below)
}

/** Actions executed so far, for the failure report. */
const played = []
/** Editors that take part, by number. */
const editors = new Map()
/** Updates that editors made themselves, as `{update, isLost}`. */
const typed = []
/** Ids of the elements that the room must drop. */
const leftOut = []

let lastNews = 0
const noteNews = () => { lastNews = Date.now() }

/** Waits until `lack` returns null. Any other result describes what is missing and is used as the failure message. */
const until = async (lack) => {
  noteNews()
  const end = Date.now() + PATIENCE
  for (let missing = lack(); missing !== null; missing = lack()) {
    if (Date.now() > Math.min(end, lastNews + QUIET)) throw new Error(missing)
    await passed(POLL)
  }
}

const clients = new Set()
/** Returns a client id that no other document of this history has. Yjs would choose it at random. */
const newClient = (roll) => {
  const client = roll(2 ** 32)
  if (clients.has(client)) return newClient(roll)
  clients.add(client)
  return client
}

const yWebsocket = (editor) => {
  const { gateway, room, document, token } = history
  // Disable BroadcastChannel: the editors share a process, but must exchange updates only through the server.
  const given = { params: { token }, WebSocketPolyfill: WebSocket, disableBc: true }
  const provider = new WebsocketProvider(`${gateway}/yjs/${room}`, document, editor.doc, given)
  provider.messageHandlers[messageAuth] = (_encoder, decoder) =>
    readAuthMessage(decoder, editor.doc, (_doc, reason) => editor.told.push(reason))
  provider.on('status', noteNews)
  return { provider, isSynced: () => provider.synced, isClosed: () => provider.ws === null }
}

const hocuspocus = (editor) => {
  const { gateway, room, document, token } = history
  const given = { url: `${gateway}/hocuspocus/${room}`, name: document, document: editor.doc, token }
  const provider = new HocuspocusProvider({ ...given, WebSocketPolyfill: WebSocket })
  provider.on('stateless', ({ payload }) => editor.told.push(JSON.parse(payload).reason))
  provider.on('status', noteNews)
  provider.on('unsyncedChanges', noteNews)
  return {
    provider,
    isSynced: () => provider.synced && provider.unsyncedChanges === 0,
    isClosed: () => provider.configuration.websocketProvider.status === 'disconnected'
  }
}

/** Simulates a browser page with the document open. Keeps every update in a local store, as y-indexeddb does. */
class Editor {
  /** Null until the editor first connects. */
  connection = null
  isOnline = false
  store = []
  /** Reasons that the room reported for rejected or dropped content. */
  told = []
  /** Elements that the room must drop, each with a pattern for the expected reason: `{id, reason}`. */
  toBeTold = []

  constructor (number, client) {
    this.number = number
    this.protocol = number % 2 === 0 ? yWebsocket : hocuspocus
    this.name = `editor ${number} (${this.protocol.name})`
    this.doc = new Y.Doc()
    this.doc.clientID = client
    this.text = this.doc.getText('text')
    this.content = this.doc.getXmlFragment('content')
    this.settings = this.doc.getMap('settings')
    this.replies = this.doc.getArray('replies')
    this.sessions = this.doc.getArray('sessions')
    this.doc.on('update', (update, origin) => {
      noteNews()
      if (origin === STORE) return
      const record = { update, isLost: false }
      this.store.push(record)
      if (origin !== this.connection?.provider) typed.push(record)
    })
  }

  connect () {
    if (this.isOnline) return
    this.isOnline = true
    if (this.connection === null) this.connection = this.protocol(this)
    else this.connection.provider.connect()
  }

  async disconnect () {
    if (!this.isOnline) return
    // Wait for the reasons first: the room reports each only once, and never to a disconnected editor.
    await until(() => this.unheard())
    this.isOnline = false
    this.connection.provider.disconnect()
    await until(() => this.connection.isClosed() ? null : `${this.name} does not go offline`)
  }

  /** Applies stored updates in one transaction, as y-indexeddb does. */
  load (records) {
    this.store.unshift(...records)
    const apply = () => records.forEach(({ update }) => Y.applyUpdate(this.doc, update))
    Y.transact(this.doc, apply, STORE, false)
  }

  /** True if some of the editor's updates depend on updates that it is missing. */
  hasHole () {
    const { pendingStructs, pendingDs } = this.doc.store
    return pendingStructs !== null || pendingDs !== null
  }

  /** Returns a message if the editor is online but not synced, else null. */
  unsynced () {
    return !this.isOnline || this.connection.isSynced() ? null : `${this.name} is not synced`
  }

  /** Returns a message if the editor still shows a dropped element or has not received the reason, else null. */
  unheard () {
    const isShown = ({ id }) => !Y.getItem(this.doc.store, id).deleted
    const isTold = ({ reason }) => this.told.some((told) => reason.test(told))
    const open = this.toBeTold.find((part) => isShown(part) || !isTold(part))
    return open === undefined ? null : `${this.name} was not told ${open.reason}, but ${JSON.stringify(this.told)}`
  }

  /** Closes the page and opens it again, with an empty document. */
  reopen (roll) {
    this.connection?.provider.destroy()
    this.doc.destroy()
    const page = new Editor(this.number, newClient(roll))
    editors.set(this.number, page)
    return page
  }
}

const WORDS = ['a', 'bc', 'déf', '世界', '\n', 'more than a word ']
const MARKS = [{ bold: true }, { bold: null }, { color: 'red' }, { link: 'https://example.org' }]
const pick = (roll, from) => from[roll(from.length)]
const position = (roll, type) => roll(type.length + 1)

/** Makes up to eight changes to a text, each an update of its own. */
const edit = (text, roll) => {
  for (let edits = 1 + roll(8); edits > 0; edits -= 1) {
    const at = position(roll, text)
    const length = Math.min(roll(8), text.length - at)
    const change = roll(4)
    if (change === 0 && length > 0) text.delete(at, length)
    else if (change === 1 && length > 0) text.format(at, length, pick(roll, MARKS))
    else text.insert(at, pick(roll, WORDS), pick(roll, [undefined, {}, ...MARKS]))
  }
}

const picture = (bytes) => 'data:image/png;base64,'.padEnd(bytes, 'A')

const element = (name, attributes, children = []) => {
  const made = new Y.XmlElement(name)
  Object.entries(attributes).forEach(([key, value]) => made.setAttribute(key, value))
  made.insert(0, children)
  return made
}

/** Returns a reply and the types inside it, the outermost first. */
const nestedIn = (reply) => {
  const types = []
  let type = reply
  while (type !== undefined) {
    types.push(type)
    type = type instanceof Y.Map ? type.get('replies') : type.get(0)
  }
  return types
}

/** Nests new types into each other in one update, and returns them. */
const nest = (doc, outermost, levels) => doc.transact(() => {
  const types = [outermost]
  while (types.length <= levels) {
    const parent = types.at(-1)
    const type = parent instanceof Y.Map ? new Y.Array() : new Y.Map()
    if (parent instanceof Y.Map) parent.set('replies', type)
    else parent.insert(0, [type])
    types.push(type)
  }
  return types.slice(1)
})

/** Records that the room must drop an element and report the reason to the editor. */
const expectLeftOut = (editor, { id }, reason) => {
  leftOut.push(id)
  editor.toBeTold.push({ id, reason })
}

const acts = {
  write: ({ text }, roll) => edit(text, roll),

  /** Edits paragraphs that contain text, as ProseMirror-based editors do. */
  writeParagraph: ({ content }, roll) => {
    const at = roll(content.length)
    const text = content.length > 0 ? content.get(at).get(0) : undefined
    if (text !== undefined && roll(4) > 0) edit(text, roll)
    else if (text !== undefined && roll(3) === 0) content.delete(at, 1)
    else content.insert(at, [element('paragraph', { level: String(roll(3)) }, [new Y.XmlText(pick(roll, WORDS))])])
  },

  set: ({ settings }, roll) => {
    const key = `key ${roll(4)}`
    if (roll(4) === 0) settings.delete(key)
    else settings.set(key, pick(roll, [roll(1_000), 0.5, true, null, 'text', { nested: [1] }, new Y.Text('text')]))
  },

  pastePicture: ({ text, content, settings }, roll) => {
    const bytes = 200_000 + roll(700_000)
    const ways = [
      () => text.insertEmbed(position(roll, text), { image: picture(bytes) }),
      () => content.insert(position(roll, content), [element('image', { src: picture(bytes) })]),
      () => settings.set('portrait', new Uint8Array(bytes).fill(roll(256)))
    ]
    pick(roll, ways)()
  },

  pasteTooLargePicture: (editor, roll) => {
    const image = element('image', { src: picture(history.valueBytes + 1 + roll(100_000)) })
    editor.content.insert(position(roll, editor.content), [image])
    expectLeftOut(editor, image._map.get('src'), /^a picture of .*; at most /)
  },

  /** Adds edits from thousands of successive clients: Yjs picks a new client id whenever a page is opened. */
  addClients: ({ doc, sessions }, roll) => {
    const count = roll(6) === 0 ? history.updateClients + 1 + roll(100) : 1_000 + roll(2_000)
    const own = doc.clientID
    doc.transact(() => {
      for (let session = 0; session < count; session += 1) {
        doc.clientID = newClient(roll)
        sessions.insert(0, [session])
      }
    })
    doc.clientID = own
  },

  /** Adds a thousand or more replies, each nested in the previous one, to a new or existing thread. */
  reply: ({ doc, replies }, roll) => {
    const thread = replies.length > 0 && roll(2) === 0 ? nestedIn(replies.get(roll(replies.length))) : []
    const levels = Math.min(REPLY_LEVELS - thread.length, 1_000 + roll(1_000))
    if (levels > 0) nest(doc, thread.at(-1) ?? replies, levels)
  },

  deleteReplies: ({ replies }, roll) => {
    if (replies.length > 0) replies.delete(roll(replies.length), 1)
  },

  replyTooDeep: (editor, roll) => {
    const types = nest(editor.doc, editor.doc.getArray('too deep'), history.typeLevels + 2 + roll(100))
    expectLeftOut(editor, types[history.typeLevels + 1]._item, /nested deeper than/)
  },

  connect: (editor) => editor.connect(),
  disconnect: (editor) => editor.disconnect(),

  /** Waits until the editor has what the others wrote, so that not all changes are concurrent. */
  listen: (editor) => until(() => editor.unsynced()),
  agree: () => until(disagreement),

  /** Opens the page again, and reads the store before or after the document is synced. */
  reload: async (editor, roll) => {
    await editor.disconnect()
    const page = editor.reopen(roll)
    if (roll(2) === 0) {
      page.connect()
      await until(() => page.unsynced())
    }
    page.load(editor.store)
    // Providers send changes that depend on a missing update only when they connect.
    if (page.hasHole()) await page.disconnect()
    page.connect()
  },

  /** Opens the page again after its store has lost an update, often one that was typed offline. */
  loseUpdate: async (editor, roll) => {
    await editor.disconnect()
    edit(editor.text, roll)
    const { store } = editor
    const at = roll(3) === 0 ? roll(store.length) : Math.max(0, store.length - 1 - roll(5))
    const [lost] = store.splice(at, 1)
    lost.isLost = true
    const page = editor.reopen(roll)
    page.load(store)
    if (roll(2) === 0) page.connect()
  },

  /** Gives a lost update to an editor, which sends it to the room. */
  findUpdate: async (editor, roll) => {
    const lost = typed.filter(({ isLost }) => isLost)
    if (lost.length === 0) return
    await editor.disconnect()
    const found = pick(roll, lost)
    found.isLost = false
    editor.load([found])
    editor.connect()
  }
}

/** Number of times each action occurs per 40 steps; the order is random. */
const TIMES = {
  write: 9,
  writeParagraph: 6,
  set: 3,
  pastePicture: 2,
  pasteTooLargePicture: 1,
  addClients: 1,
  reply: 2,
  deleteReplies: 1,
  replyTooDeep: 1,
  connect: 3,
  disconnect: 3,
  listen: 3,
  agree: 1,
  reload: 1,
  loseUpdate: 2,
  findUpdate: 1
}

const play = async () => {
  const roll = dice(history.seed)
  const next = []
  for (let step = 0; step < history.steps; step += 1) {
    if (next.length === 0) next.push(...Object.entries(TIMES).flatMap(([act, times]) => Array(times).fill(act)))
    const [act] = next.splice(roll(next.length), 1)
    const number = roll(history.allEditors)
    // Each step has its own random generator, so that removing this editor does not change the other steps.
    const own = dice(roll(2 ** 32))
    if (!history.editors.includes(number)) continue
    if (!editors.has(number)) {
      editors.set(number, new Editor(number, newClient(own)))
      // The action runs immediately, so its edits are made before the first sync.
      if (own(3) > 0) editors.get(number).connect()
    }
    played.push(`${editors.get(number).name}: ${act}`)
    await acts[act](editors.get(number), own)
    await eventsHandled()
  }
}

/** Returns how the clocks or deletions of two documents differ, or null. */
const difference = (one, other) => {
  const [first, second] = [Y.snapshot(one), Y.snapshot(other)]
  if (Y.equalSnapshots(first, second)) return null
  const clocks = (client) => [first, second].map(({ sv }) => sv.get(client) ?? 0)
  const client = [...first.sv.keys(), ...second.sv.keys()].find((client) => clocks(client)[0] !== clocks(client)[1])
  if (client === undefined) return 'they have other deletions'
  return `they have ${clocks(client).join(' and ')} clocks of client ${client}`
}

/** Returns why the editors that are online are not equal yet, or null. */
const disagreement = () => {
  const online = [...editors.values()].filter(({ isOnline }) => isOnline)
  for (const editor of online) {
    const lack = editor.unsynced() ?? difference(online[0].doc, editor.doc)
    if (lack !== null) return `${online[0].name} and ${editor.name}: ${lack}`
  }
  return null
}

const contentOf = (content) => {
  if (content instanceof Y.ContentType) return content.type
  if (content instanceof Y.ContentString) return content.str
  if (content instanceof Y.ContentFormat) return `<${content.key}: ${JSON.stringify(content.value)}>`
  if (content instanceof Y.ContentBinary) return Buffer.from(content.content).toString('base64')
  return content.getContent().map((value) => `${JSON.stringify(value)},`).join('')
}

/** Returns the content of a root type as text. Types may be nested too deep for recursion. */
const shown = (root) => {
  const texts = []
  const rest = [root]
  while (rest.length > 0) {
    const next = rest.pop()
    if (typeof next === 'string') {
      texts.push(next)
      continue
    }
    const parts = [`${next.nodeName ?? ''}(`]
    for (let item = next._start; item !== null; item = item.right) {
      if (!item.deleted) parts.push(contentOf(item.content))
    }
    for (const key of [...next._map.keys()].sort()) {
      const { deleted, content } = next._map.get(key)
      if (!deleted) parts.push(`${key}: `, contentOf(content))
    }
    parts.push(')')
    parts.reverse().forEach((part) => rest.push(part))
  }
  return texts.join('')
}

/** Returns the content of a document by root type, without empty ones: an editor may not know them. */
const contentsOf = ({ share }) =>
  new Map([...share].map(([name, root]) => [name, shown(root)]).filter(([, content]) => content !== '()'))

/** Fails unless two documents have the same content. */
const expectSame = (what, one, other) => {
  for (const name of new Set([...one.keys(), ...other.keys()])) {
    const [first, second] = [one, other].map((contents) => contents.get(name) ?? '()')
    if (first === second) continue
    let at = 0
    while (first[at] === second[at]) at += 1
    const [here, there] = [first, second].map((text) => JSON.stringify(text.slice(Math.max(0, at - 40), at + 40)))
    throw new Error(`${what}: \`${name}\` has ${here} and ${there}`)
  }
}

/** Returns a document built from these updates, without the elements that the room must drop. */
const documentOf = (updates) => {
  const doc = new Y.Doc()
  // Without this, Yjs would delete formatting that has no effect, as it does in editors.
  doc.on('afterTransaction', (transaction) => { transaction._needFormattingCleanup = false })
  doc.transact(() => updates.forEach((update) => Y.applyUpdate(doc, update)))
  const known = leftOut.filter(({ client, clock }) => clock < Y.getState(doc.store, client))
  doc.transact((transaction) => known.forEach((id) => Y.getItem(doc.store, id).delete(transaction)))
  return doc
}

/**
 * Checks that all editors have the same content and that it matches what was typed. Their clocks and deletions are
 * already equal.
 */
const compare = (newcomer) => {
  const all = [...editors.values()]
  const contents = contentsOf(newcomer.doc)
  all.forEach((editor) => expectSame(`${newcomer.name} and ${editor.name}`, contents, contentsOf(editor.doc)))

  const room = Y.encodeStateAsUpdate(newcomer.doc)
  const vector = Y.encodeStateVector(newcomer.doc)
  // Changes that wait for a missing update. If another editor supplied that update, they must be present too.
  const waiting = all.map(({ doc }) => Y.encodeStateAsUpdate(doc, vector))
  const kept = typed.filter(({ isLost }) => !isLost).map(({ update }) => update)
  const expected = documentOf([...kept, ...waiting, room])
  const lost = difference(expected, newcomer.doc)
  if (lost !== null) throw new Error(`what was typed and ${newcomer.name}: ${lost}`)
  expectSame(`what was typed and ${newcomer.name}`, contentsOf(expected), contents)

  const everything = documentOf(typed.map(({ update }) => update))
  const before = Y.snapshot(everything)
  Y.applyUpdate(everything, room)
  if (!Y.equalSnapshots(before, Y.snapshot(everything))) throw new Error('the document has changes that no editor made')

  for (const editor of all) {
    const unheard = editor.unheard()
    if (unheard !== null) throw new Error(unheard)
    const isTold = editor.told.some((reason) => /build on others/.test(reason))
    if (editor.hasHole() && !isTold) throw new Error(`${editor.name} was not told that some of its changes wait`)
  }
}

const fail = (error) => {
  console.error(`${played.join('\n')}\n${error.stack}`)
  process.exit(1)
}

process.on('uncaughtException', fail)
// Each y-websocket provider adds a listener for process exit.
process.setMaxListeners(0)
await play()
editors.forEach((editor) => editor.connect())
await until(disagreement)
const roll = dice(history.seed + 1)
const newcomers = [0, 1].map((number) => new Editor(history.allEditors + number, newClient(roll)))
newcomers.forEach((editor) => {
  editors.set(editor.number, editor)
  editor.connect()
})
await until(disagreement)
compare(newcomers[0])
process.exit(0)
