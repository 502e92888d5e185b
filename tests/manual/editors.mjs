// Runs the examples of docs/editors.md: each provider connects, and shows why a large value is not saved.

import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'

import { HocuspocusProvider } from '@hocuspocus/provider'
import WebSocket from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

Object.assign(globalThis, { HocuspocusProvider, WebSocket, WebsocketProvider, token: process.env.CONCLAVE_TOKEN })

/** Returns the part of an example that begins with a comment naming the provider. */
function part(file, name) {
  return readFileSync(file, 'utf8').split(/^(?=\/\/ )/m).find((text) => text.startsWith(`// ${name}`))
}

for (const [index, name] of ['y-websocket', '@hocuspocus/provider'].entries()) {
  const doc = new Y.Doc()
  const shown = new Promise((show) => Object.assign(globalThis, { doc, show }))
  writeFileSync(`${index}.mjs`, `const provider = ${part('1.js', name)}\n${part('2.js', name)}`)
  await import(`./${index}.mjs`)
  doc.getMap('pictures').set(name, new Uint8Array(4 << 20))
  assert.match(await shown, /^Not saved: .*at most 3 MB/)
}
process.exit()
