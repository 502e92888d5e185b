// Runs unmodified y-websocket providers in one process. One provider types at a fixed rate; the others receive its
// updates.
//
//   node providers.mjs <url> <document> <token> <peers> <updates a second> <warm-up ms> <round ms>
//
// Prints `ready` once all providers have the document. At the end it prints one JSON line with the latency of each
// delivery in the round, in milliseconds from the update's scheduled send time.

import WebSocket from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

const [url, name, token, ...numbers] = process.argv.slice(-7)
const [peers, perSecond, warmUp, round] = numbers.map(Number)
const TYPED = 'nine char'

const open = async () => {
  const doc = new Y.Doc()
  const params = token === '' ? {} : { token }
  const provider = new WebsocketProvider(url, name, doc, { params, WebSocketPolyfill: WebSocket, disableBc: true })
  await new Promise((resolve) => provider.on('sync', (synced) => synced && resolve()))
  return { doc, text: doc.getText('text'), provider }
}

const writer = await open()
const readers = []
for (let peer = 1; peer < peers; peer += 1) readers.push(await open())

const begun = performance.now() + 100
const due = (index) => begun + (index * 1000) / perSecond
const [from, until] = [begun + warmUp, begun + warmUp + round]
const latencies = []
for (const { doc, text } of readers) {
  let seen = 0
  doc.on('update', () => {
    const now = performance.now()
    for (; (seen + 1) * TYPED.length <= text.length; seen += 1) {
      if (now >= from && now < until) latencies.push(now - due(seen))
    }
  })
}
console.log('ready')

let sent = 0
const type = () => {
  for (; due(sent) <= performance.now(); sent += 1) writer.text.insert(writer.text.length, TYPED)
  if (due(sent) < until) setTimeout(type, due(sent) - performance.now())
  else setTimeout(end, 500)
}

const end = () => {
  console.log(JSON.stringify(latencies))
  process.exit(0)
}

type()
