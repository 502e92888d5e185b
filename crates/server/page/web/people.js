// Who is in the room: its participants, and whose cursor is in the document.

import { patiently, random, sleep } from './api.js'

/** The lease is longer than a minute, because that is how often the timers of a window run that nobody looks at. */
const LEASE_SECONDS = 90
const RENEW_EVERY_MS = 20_000
const NAMES = ['Ada', 'Bela', 'Chike', 'Dora', 'Emil', 'Farida', 'Goro', 'Hana', 'Imre', 'Juno', 'Kofi', 'Lena', 'Mika', 'Nora', 'Omar', 'Pia']
/** Dark enough for white letters, light enough for a dark ground. */
const COLOURS = ['#c2255c', '#7048e8', '#1971c2', '#0b7285', '#2b8a3e', '#a65b00', '#c92a2a', '#5f3dc4']

const any = (list) => list[crypto.getRandomValues(new Uint32Array(1))[0] % list.length]

/** Somebody to be, until a better name is typed. */
export const stranger = () => ({ name: any(NAMES), colour: any(COLOURS) })

/** This window as a participant: attached under a name of its own, for as long as it is open. */
export class Self {
  #room
  #participant
  #attributes = {}
  #uid = ''
  #hasLeft = false
  #attached = Promise.resolve()

  constructor(room, bearer) {
    this.#room = room
    this.#participant = `${bearer}#${random(4)}`
  }

  /** `{ name, colour }`, as others see it. */
  async show(attributes) {
    this.#attributes = attributes
    await patiently(undefined, () => this.#attach())
  }

  /** Renews the lease until the window is closed. Throws when the room will not have it. */
  async stay() {
    addEventListener('pagehide', () => this.#leave())
    // A page may come back as it was.
    addEventListener('pageshow', (event) => event.persisted && this.#attach().catch(() => {}))
    for (;;) {
      await sleep(RENEW_EVERY_MS)
      if (!this.#hasLeft) await patiently(undefined, () => this.#attach())
    }
  }

  get name() {
    return this.#participant
  }

  /** One at a time: each goes by the uid that the one before was given. */
  #attach() {
    this.#hasLeft = false
    const attach = async () => {
      const { uid } = await this.#room.attach({
        participant: this.#participant, attributes: this.#attributes, uid: this.#uid, lease: LEASE_SECONDS
      })
      this.#uid = uid
    }
    this.#attached = this.#attached.then(attach, attach)
    return this.#attached
  }

  #leave() {
    this.#hasLeft = true
    this.#room.detach({ name: `${this.#room.name}/participants/${this.#participant}`, uid: this.#uid })
    this.#uid = ''
  }
}

/** The list of everybody, drawn anew when something changes. */
export class People {
  #list
  #self
  #awareness
  #participants = new Map()
  /** Names by client of Yjs, also of those that have left: their updates are told later. */
  #writers = new Map()
  #isDue = false

  constructor(list, self, awareness) {
    this.#list = list
    this.#self = self
    this.#awareness = awareness
    awareness.on('change', () => {
      for (const [client, { user }] of awareness.getStates()) if (user) this.#writers.set(client, String(user.name))
      this.#drawSoon()
    })
  }

  /** Hears of participants; other events are not for it. */
  hear({ kind }) {
    if (kind.case === 'participantSnapshot') {
      this.#participants = new Map(kind.value.participants.map((one) => [one.name, one]))
    } else if (kind.case === 'participantChange') {
      const { kind: change, participant } = kind.value
      if (change in LEFT) this.#participants.delete(participant.name)
      else this.#participants.set(participant.name, participant)
    } else return
    this.#drawSoon()
  }

  /** Who a client of Yjs is; nothing for one that was never seen. */
  writer(client) {
    return this.#writers.get(client)
  }

  /** Once for all that happens until the window is painted: cursors move with every keystroke of everybody. */
  #drawSoon() {
    if (this.#isDue) return
    this.#isDue = true
    requestAnimationFrame(() => {
      this.#isDue = false
      this.#draw()
    })
  }

  #draw() {
    const states = [...this.#awareness.getStates().values()]
    const editing = new Set(states.filter(({ cursor }) => cursor).map(({ user }) => user?.participant))
    const everybody = [...this.#participants.values()].sort((a, b) => shown(a).localeCompare(shown(b)))
    this.#list.replaceChildren(...everybody.map((one) => this.#row(one, editing)))
  }

  #row(participant, editing) {
    const [id, name] = [idOf(participant), shown(participant)]
    const notes = [
      id === this.#self && 'you',
      editing.has(id) && 'in the document',
      participant.role !== 'user' && participant.role
    ].filter(Boolean)
    const row = element('li', { title: id })
    const face = element('span', { className: 'face', ariaHidden: 'true', textContent: [...name][0] })
    face.style.backgroundColor = participant.attributes.colour ?? ''
    row.append(face, element('span', { className: 'who', textContent: name }))
    if (notes.length > 0) row.append(element('small', { textContent: notes.join(', ') }))
    return row
  }
}

const LEFT = { 3: 'left', 4: 'is gone' }

const idOf = (participant) => participant.name.split('/').at(-1)
/** What a participant calls itself. */
const shown = (participant) => participant.attributes.name || idOf(participant)

export function element(name, properties) {
  return Object.assign(document.createElement(name), properties)
}

/** That somebody came or left, in words; nothing for other changes, which show in the list. */
export function told({ kind, participant }) {
  const what = { 1: 'came', ...LEFT }[kind]
  return what && `${shown(participant)} ${what}`
}
