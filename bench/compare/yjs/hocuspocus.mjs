// A Hocuspocus server that keeps its documents in SQLite.
//
//   node hocuspocus.mjs <host> <port> <file>
//
// Uses the same table and statements as @hocuspocus/extension-sqlite, but with Node's built-in SQLite, because the
// extension's SQLite module has to be compiled.

import { DatabaseSync } from 'node:sqlite'

import { Database } from '@hocuspocus/extension-database'
import { Server } from '@hocuspocus/server'

const [address, port, file] = process.argv.slice(-3)

const database = new DatabaseSync(file)
database.exec('CREATE TABLE IF NOT EXISTS "documents" ("name" varchar(255) NOT NULL, "data" blob NOT NULL, UNIQUE(name))')
const select = database.prepare('SELECT data FROM "documents" WHERE name = $name ORDER BY rowid DESC')
const upsert = database.prepare(
  'INSERT INTO "documents" ("name", "data") VALUES ($name, $data) ON CONFLICT(name) DO UPDATE SET data = $data'
)

const server = new Server({
  address,
  port: Number(port),
  quiet: true,
  // Longer than a benchmark round, so that a client that only listens is not disconnected.
  timeout: 600_000,
  extensions: [
    new Database({
      fetch: async ({ documentName }) => select.get({ name: documentName })?.data ?? null,
      store: async ({ documentName, state }) => { upsert.run({ name: documentName, data: state }) }
    })
  ]
})
await server.listen()
