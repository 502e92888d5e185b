// Writes the documents that docs/documents.md checks and searches.

import { readFileSync } from 'node:fs'
import { setTimeout as passed } from 'node:timers/promises'

import { HocuspocusProvider } from '@hocuspocus/provider'
import WebSocket from 'ws'
import * as Y from 'yjs'

globalThis.WebSocket = WebSocket

for (const [name, root] of [['plan.board', 'xml'], ['notes', 'prosemirror']]) {
  const url = 'ws://127.0.0.1:7080/hocuspocus/studio'
  const provider = new HocuspocusProvider({ url, name, token: process.env.CONCLAVE_TOKEN })
  await new Promise((resolve) => provider.on('synced', resolve))
  const card = new Y.XmlElement('card')
  card.setAttribute('$id', 'first')
  card.setAttribute('title', 'Milk')
  provider.document.getXmlFragment(root).push([card])
  if (root === 'xml') provider.document.getMap('$schema').set('json', readFileSync('board.json', 'utf8'))
  while (provider.hasUnsyncedChanges) await passed(10)
}
process.exit()
