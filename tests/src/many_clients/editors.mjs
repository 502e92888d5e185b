// Many Yjs editors in one process, each with an unmodified provider and a WebSocket of its own.
//
// The last argument is a plan in JSON: `{token, root, everyMs, editors: [{provider, url, document, witness}]}`.
// Editor 7 appends the words "7:0", "7:1", … to its document, also while it is offline.
//
// y-websocket has no acknowledgements. An edit therefore counts as acknowledged when the editor's witness, another
// editor of the document, has received the edit. Conclave sends an edit on only after a majority has stored it.
//
// Each line on standard input is answered with one line of JSON, which has the figures of all editors. The line `stop`
// also ends the edits. The process exits when standard input closes.

import { createInterface } from 'node:readline'

import { HocuspocusProvider } from '@hocuspocus/provider'
import WebSocket from 'ws'
import { readAuthMessage } from 'y-protocols/auth'
import { messageAuth, WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

const { token, root, everyMs, editors: plans } = JSON.parse(process.argv.at(-1))
// Each y-websocket provider listens for the exit of the process.
process.setMaxListeners(plans.length)

let isStopped = false

/** Functions that connect a document. Each reports refusals to `fail` and the ends of connections to `closed`. */
const providers = {
  'y-websocket': ({ url, document }, doc, { fail, closed }) => {
    // Disable BroadcastChannel: edits must reach the other editors only through the cluster.
    const options = { params: { token }, WebSocketPolyfill: WebSocket, disableBc: true }
    const provider = new WebsocketProvider(url, document, doc, options)
    provider.on('connection-close', closed)
    provider.messageHandlers[messageAuth] = (_encoder, decoder) =>
      readAuthMessage(decoder, doc, (_doc, reason) => fail(reason))
    return provider
  },
  hocuspocus: ({ url, document }, doc, { fail, closed }) => {
    const provider = new HocuspocusProvider({ url, name: document, document: doc, token, WebSocketPolyfill: WebSocket })
    provider.on('close', ({ event }) => closed(event))
    provider.on('authenticationFailed', ({ reason }) => fail(reason))
    // The gateway reports a refused edit in a stateless message.
    provider.on('stateless', ({ payload }) => fail(payload))
    return provider
  }
}

const openEditor = (plan) => {
  const doc = new Y.Doc()
  const counts = { written: 0, acknowledged: 0, reconnects: 0, longest_pause_ms: 0 }
  const figures = { ...counts, kind: plan.provider, failures: [], closes: [] }
  const fail = (reason) => figures.failures.push(`${plan.document}: ${reason}`)
  const closed = (event) => figures.closes.push(`${event?.code} ${event?.reason}`)
  const provider = providers[plan.provider](plan, doc, { fail, closed })
  let connects = 0
  let isConnected = false
  provider.on('status', ({ status }) => {
    // Hocuspocus reports `connected` twice: when the socket opens and when the first message arrives.
    if (status === 'connected' && !isConnected) figures.reconnects = connects++
    isConnected = status === 'connected'
  })
  // `unacknowledged` holds the Yjs clock and the time of each edit that the witness lacks, oldest first.
  return { doc, figures, unacknowledged: [], hasCaughtUp: false }
}

const edit = ({ doc, figures, unacknowledged }, number) => {
  if (isStopped) return
  const text = doc.getText(root)
  text.insert(text.length, `${number}:${figures.written++} `)
  unacknowledged.push({ clock: Y.getState(doc.store, doc.clientID), at: performance.now() })
}

const acknowledgeReceivedEdits = (editor, witness) => {
  const { doc, figures, unacknowledged } = editor
  const received = Y.getState(witness.doc.store, doc.clientID)
  while (unacknowledged.length > 0 && unacknowledged[0].clock <= received) {
    const pause = Math.round(performance.now() - unacknowledged.shift().at)
    // The first edits also wait for the first connections, and that wait is not caused by the upgrade.
    if (editor.hasCaughtUp) figures.longest_pause_ms = Math.max(figures.longest_pause_ms, pause)
    editor.hasCaughtUp ||= unacknowledged.length === 0
    figures.acknowledged += 1
  }
}

const editors = plans.map(openEditor)
editors.forEach((editor, number) => {
  const witness = editors[plans[number].witness]
  witness.doc.on('update', () => acknowledgeReceivedEdits(editor, witness))
  // Spread the first edits over one interval, so that the editors do not write in bursts.
  setTimeout(() => setInterval(edit, everyMs, editor, number), (everyMs * number) / editors.length)
})

const input = createInterface({ input: process.stdin })
input.on('line', (line) => {
  isStopped ||= line === 'stop'
  process.stdout.write(JSON.stringify(editors.map(({ figures }) => figures)) + '\n')
})
input.on('close', () => process.exit())
