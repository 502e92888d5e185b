// Which of this window's edits are known to be durable.
//
// The room tells every update of a document once it is on the disks of a majority, the window's own too. So an edit
// waits until the room has told of it: of the clock that it ended with, and of what it deleted.

import * as Y from 'yjs'

export class Durable {
  #doc
  #changed
  /** Own edits that the room has not told of: `{ end, deleted }`, in order. */
  #waiting = []
  /** How far the room has told of our own clock. */
  #told = 0
  /** The last revision with an edit of ours; 0 for none. */
  revision = 0n
  /** Why the gateway refused an edit; empty once no edit waits. */
  refusal = ''

  /** `isOurs` says whether an update with this origin was made here. */
  constructor(doc, isOurs, changed) {
    this.#doc = doc
    this.#changed = changed
    doc.on('update', (update, origin) => isOurs(origin) && this.#edited(update))
  }

  get waiting() {
    return this.#waiting.length
  }

  #edited(update) {
    const end = Y.parseUpdateMeta(update).to.get(this.#doc.clientID) ?? 0
    this.#waiting.push({ end, deleted: deletions(update) })
    this.#changed()
  }

  /** Notes why the gateway refused an edit. */
  refuse(reason) {
    this.refusal = reason
    this.#changed()
  }

  /** Hears an update that the room tells; says whether an edit of ours is in it. */
  hear(update, revision) {
    const { to } = Y.parseUpdateMeta(update)
    this.#told = Math.max(this.#told, to.get(this.#doc.clientID) ?? 0)
    const gone = deletions(update)
    const before = this.#waiting.length
    this.#waiting = this.#waiting.filter((edit) => {
      edit.deleted = edit.deleted.flatMap((range) => without(range, gone))
      return edit.end > this.#told || edit.deleted.length > 0
    })
    const isOurs = this.#waiting.length < before
    if (isOurs) {
      this.revision = revision
      if (this.#waiting.length === 0) this.refusal = ''
      this.#changed()
    }
    return isOurs
  }
}

/** Whose clocks an update moves. */
export const authors = (update) => [...Y.parseUpdateMeta(update).to.keys()]

/** What an update deletes: ranges of clocks, `{ client, from, end }`. */
function deletions(update) {
  const clients = [...Y.decodeUpdate(update).ds.clients]
  return clients.flatMap(([client, ranges]) =>
    ranges.map(({ clock, len }) => ({ client, from: clock, end: clock + len })))
}

/** What is left of a range. */
function without(range, gone) {
  let left = [range]
  for (const { client, from, end } of gone) {
    if (client !== range.client) continue
    left = left.flatMap((piece) => [
      { client, from: piece.from, end: Math.min(piece.end, from) },
      { client, from: Math.max(piece.from, end), end: piece.end }
    ]).filter((piece) => piece.from < piece.end)
  }
  return left
}
