// The page: who enters finds a document, the people of the room, and its log.

import { bearer, given, keep, link } from './entry.js'
import { reason, Room } from './api.js'
import { Durable } from './durable.js'
import { open } from './editor.js'
import { follow } from './follow.js'
import { Log } from './log.js'
import { People, Self, stranger } from './people.js'

/** How much of what happened before is shown. */
const SHOWN_REVISIONS = 100n
const NAME = 'conclave.name'
const COLOUR = 'conclave.colour'

const at = (id) => document.getElementById(id)

/** The two connections, and what both together are. */
const connection = {
  editor: 'connecting',
  log: 'connecting',
  set(part, state) {
    this[part] = state
    const isLive = this.editor === 'live' && this.log === 'live'
    if (at('state').dataset.state !== 'refused') show(isLive ? 'live' : 'connecting', isLive ? 'Live' : 'Connecting …')
  }
}

function show(state, text) {
  at('state').dataset.state = state
  at('state').textContent = text
}

function refuse(text) {
  show('refused', text)
}

function ask(entry, why) {
  const form = at('enter')
  for (const field of ['room', 'document', 'token']) form.elements[field].value = entry[field]
  if (!entry.room) form.elements.room.value = 'my-room'
  at('refusal').textContent = why
  at('entrance').hidden = false
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    const typed = (field) => form.elements[field].value.trim()
    keep({ room: typed('room'), document: typed('document'), token: typed('token') })
    location.reload()
  })
}

async function enter(entry) {
  keep(entry)
  const room = new Room(entry.room, entry.token)
  show('connecting', 'Connecting …')
  let revision
  try {
    revision = await room.enter()
  } catch (error) {
    refuse('Not connected')
    return ask(entry, reason(error))
  }
  at('title').textContent = entry.room
  document.title = `${entry.room} – Conclave`
  at('document').textContent = entry.document
  at('another').href = link(entry)
  for (const id of ['room', 'another']) at(id).hidden = false
  at('name').parentElement.hidden = false
  live(room, entry, revision)
}

function live(room, entry, revision) {
  const editor = open(entry, at('editor'), (reason) => {
    durable.refuse(reason)
    if (durable.waiting > 0) at('told').textContent = at('durability').textContent
  })
  const self = new Self(room, bearer(entry.token))
  const people = new People(at('people'), self.name, editor.provider.awareness)
  const log = new Log(at('log'), people)
  const durable = new Durable(editor.doc, editor.isOurs, () => tellDurability(durable))
  tellDurability(durable)
  connectEditor(editor.provider)
  beSomebody(self, editor.provider.awareness)
  postMessages(room)

  const updates = new Assembly(entry.document)
  const hear = (event) => {
    people.hear(event)
    const aloud = log.hear(event)
    if (aloud) at('told').textContent = aloud
    const update = updates.hear(event)
    if (update) durable.hear(update, event.revision)
  }
  const hearing = { hear, gap: (gap) => log.gap(gap), state: (state) => connection.set('log', state) }
  const cursor = revision > SHOWN_REVISIONS ? revision - SHOWN_REVISIONS : 0n
  followWhileSeen(room, cursor, hearing).catch((error) => refuse(reason(error)))
}

/** The updates of one document, put together where they come in parts. */
class Assembly {
  #document
  #parts = []

  constructor(document) {
    this.#document = document
  }

  hear({ kind }) {
    if (kind.case !== 'documentUpdate' || kind.value.document !== this.#document) return
    const { update, part, more } = kind.value
    if (part === 0) this.#parts = []
    this.#parts.push(update)
    if (more) return
    const bytes = new Uint8Array(this.#parts.reduce((sum, { length }) => sum + length, 0))
    this.#parts.reduce((at, part) => (bytes.set(part, at), at + part.length), 0)
    this.#parts = []
    return bytes
  }
}

/** A browser gives one origin six connections: a window that nobody sees gives its own back. */
async function followWhileSeen(room, cursor, hearing) {
  for (;;) {
    await becomes('visible')
    const seen = new AbortController()
    becomes('hidden').then(() => seen.abort())
    cursor = await follow(room, cursor, hearing, seen.signal)
  }
}

function becomes(state) {
  return new Promise((resolve) => {
    const look = () => {
      if (document.visibilityState !== state) return
      document.removeEventListener('visibilitychange', look)
      resolve()
    }
    document.addEventListener('visibilitychange', look)
    look()
  })
}

function connectEditor(provider) {
  provider.on('status', ({ status }) => status !== 'connected' && connection.set('editor', 'connecting'))
  provider.on('sync', (isSynced) => connection.set('editor', isSynced ? 'live' : 'connecting'))
  provider.on('closed', ({ reason }) => refuse(reason || 'The document was closed'))
  provider.connect()
}

/** What this window keeps over a reload. The first value stays. */
function kept(key, value) {
  if (sessionStorage.getItem(key) === null) sessionStorage.setItem(key, value)
  return sessionStorage.getItem(key)
}

function beSomebody(self, awareness) {
  const { name: strange, colour: strangeColour } = stranger()
  const field = at('name')
  field.value = kept(NAME, strange)
  const colour = kept(COLOUR, strangeColour)
  const appear = () => {
    const name = field.value.trim() || strange
    // The light one with a transparency that suits both grounds.
    awareness.setLocalStateField('user', { name, color: colour, colorLight: `${colour}40`, participant: self.name })
    return self.show({ name, colour })
  }
  const appeared = () => appear().catch((error) => refuse(reason(error)))
  field.addEventListener('change', () => {
    sessionStorage.setItem(NAME, field.value.trim())
    appeared()
  })
  appeared()
  self.stay().catch((error) => refuse(reason(error)))
}

function postMessages(room) {
  const [form, field, posted] = [at('post'), at('message'), at('posted')]
  form.addEventListener('submit', async (event) => {
    event.preventDefault()
    const text = field.value
    field.value = ''
    posted.dataset.state = 'waiting'
    posted.textContent = 'Posting …'
    try {
      const revision = await room.post(text, at('name').value.trim())
      posted.dataset.state = 'kept'
      posted.textContent = `Posted: revision ${revision}, on the disks of a majority.`
    } catch (error) {
      posted.dataset.state = 'refused'
      posted.textContent = `Not posted: ${reason(error)}`
      field.value ||= text
    }
  })
}

function tellDurability({ waiting, revision, refusal }) {
  const line = at('durability')
  const isRefused = waiting > 0 && refusal !== ''
  line.dataset.state = isRefused ? 'refused' : waiting > 0 ? 'waiting' : revision > 0n ? 'kept' : 'none'
  line.dataset.revision = revision
  if (isRefused) {
    line.textContent = `Not saved: ${refusal}`
  } else if (waiting > 0) {
    line.textContent = `${waiting} ${waiting === 1 ? 'edit is' : 'edits are'} on the way to the disks of a majority.`
  } else if (revision > 0n) {
    line.textContent = `All that you wrote is on the disks of a majority of the hosts, up to revision ${revision}.`
  } else {
    line.textContent = 'What you write shows elsewhere once it is on the disks of a majority of the hosts.'
  }
}

const entry = given()
addEventListener('hashchange', () => location.reload())
if (entry.token && entry.room) enter(entry)
else ask(entry, '')
