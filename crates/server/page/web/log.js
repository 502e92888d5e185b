// The room's log, as it happens: one line for an event, and one for a run of updates by one author.

import { timestampDate } from '@bufbuild/protobuf/wkt'

import { authors } from './durable.js'
import { element, told } from './people.js'

const MAX_LINES = 300
const MAX_TEXT = 2_000
const CHANGES = { 1: 'was made', 2: 'was renamed to', 3: 'was deleted' }

export class Log {
  #list
  #people
  /** The run of updates that the last line stands for. */
  #run = null

  constructor(list, people) {
    this.#list = list
    this.#people = people
  }

  /** Writes an event down; answers with a text when it is one to be read aloud. */
  hear(event) {
    const { kind: { case: what, value }, participant } = event
    switch (what) {
      case 'documentUpdate': return void this.#updated(event)
      // What a document's cursors do is seen there, and who is here stands beside.
      case 'documentAwareness':
      case 'participantSnapshot': return
      case 'participantChange': return told(value) && this.#write(event, told(value))
      case 'message': return this.#write(event, readable(value), value.headers.sender || participant)
      case 'documentChange':
        return void this.#write(event, `${value.document} ${CHANGES[value.kind] ?? 'changed'} ${value.newDocument}`)
      case 'queueChange':
        return void this.#write(event, `queue ${value.queue}: ${value.readyCount} ready, ${value.leasedCount} leased`)
      default: return void this.#write(event, what ?? 'something that this page does not know')
    }
  }

  gap({ fromRevision, toRevision }) {
    this.#run = null
    this.#append(`revisions ${fromRevision + 1n} to ${toRevision} are not kept any more`)
  }

  /** One line for one event; a message has a sender. Returns what it says. */
  #write(event, text, sender) {
    this.#run = null
    const line = this.#append(text, sender)
    line.querySelector('.when').replaceWith(when(event, event))
    return line.querySelector('.what').textContent
  }

  #updated(event) {
    const { document, update, part, state } = event.kind.value
    // The parts behind the first cannot be read by themselves.
    if (part > 0) return
    const did = state ? `${document}, all that is in it` : `${this.#did(event, update)} ${document}`
    if (this.#run?.did !== did) this.#run = { did, count: 0, first: event, line: this.#append(did) }
    const run = this.#run
    run.count += 1
    run.line.querySelector('.what').textContent = run.count > 1 ? `${did}, ${run.count} updates` : did
    run.line.querySelector('.when').replaceWith(when(run.first, event))
  }

  /** Who wrote, by the clients of Yjs whose clocks move. A deletion moves none: its author is known by the token alone. */
  #did({ participant, kind }, update) {
    // The beginning of a long one cannot be read by itself either.
    if (kind.value.more) return `${participant} wrote in`
    const names = new Set(authors(update).map((client) => this.#people.writer(client) ?? participant))
    return names.size > 0 ? `${[...names].join(', ')} wrote in` : `${participant} deleted in`
  }

  #append(text, sender) {
    const list = this.#list
    const isAtEnd = list.scrollTop + list.clientHeight >= list.scrollHeight - 8
    const line = element('li', { className: sender ? 'message' : '' })
    const what = element('span', { className: 'what' })
    if (sender) what.append(element('b', { textContent: `${sender}:` }), ' ')
    what.append(text)
    line.append(what, element('span', { className: 'when' }))
    list.append(line)
    while (list.childElementCount > MAX_LINES) list.firstElementChild.remove()
    if (isAtEnd) list.scrollTop = list.scrollHeight
    return line
  }
}

/** The revisions from one event to another, and the time of the last. */
function when(first, last) {
  const range = first.revision === last.revision ? `${last.revision}` : `${first.revision}–${last.revision}`
  const date = last.time && timestampDate(last.time)
  const time = date?.toLocaleTimeString(undefined, { hour12: false }) ?? ''
  const text = last.revision > 0n ? `${range} · ${time}` : time
  return element('time', { className: 'when', dateTime: date?.toISOString() ?? '', textContent: text })
}

function readable({ type, body, contentType }) {
  if (!/^text\/|json/.test(contentType)) return `${type || 'a message'}, ${body.length} bytes`
  const text = new TextDecoder().decode(body)
  return text.length > MAX_TEXT ? `${text.slice(0, MAX_TEXT)}…` : text
}
