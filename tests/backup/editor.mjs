// An editor that keeps its document in a file: it types while offline, and then stays connected.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'

import WebSocket from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

const [url, file, typed] = process.argv.slice(-3)
const doc = new Y.Doc()
if (existsSync(file)) Y.applyUpdate(doc, readFileSync(file))
const text = doc.getText('text')
text.insert(text.length, typed)
writeFileSync(file, Y.encodeStateAsUpdate(doc))
const options = { params: { token: process.env.CONCLAVE_TOKEN }, WebSocketPolyfill: WebSocket, connect: false }
new WebsocketProvider(url, 'notes', doc, options).connect()
