// Where this window wants to go: a room, a document, and the token that opens them.
//
// A link brings them behind its `#`, which browsers never send. The token is moved from there into the window's own
// storage at once, so that it stands neither in the address nor in the history; a reload finds it again.

const KEPT = 'conclave.entry'
const DOCUMENT = 'notes'

/** What the link and the window's storage say; the token is empty when neither has one. */
export function given() {
  const link = Object.fromEntries(new URLSearchParams(location.hash.slice(1)))
  const entry = { token: '', room: '', document: DOCUMENT, ...stored(), ...withoutEmpty(link) }
  return { token: entry.token, room: entry.room, document: entry.document }
}

/** Takes an entry for this window. */
export function keep({ token, room, document }) {
  sessionStorage.setItem(KEPT, JSON.stringify({ token, room, document }))
  history.replaceState(null, '', `#${new URLSearchParams({ room, document })}`)
}

/** A link by which another window comes to the same place. */
export function link(entry) {
  return `${location.origin}/#${new URLSearchParams(entry)}`
}

/** The `name` that a token says its bearer has. Whether it is true is for the gateway to say. */
export function bearer(token) {
  try {
    const bytes = Uint8Array.from(atob(token.split('.')[1].replace(/-/g, '+').replace(/_/g, '/')), (c) => c.charCodeAt(0))
    return String(JSON.parse(new TextDecoder().decode(bytes)).name)
  } catch {
    return ''
  }
}

function stored() {
  try {
    return JSON.parse(sessionStorage.getItem(KEPT)) ?? {}
  } catch {
    return {}
  }
}

function withoutEmpty(object) {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== ''))
}
