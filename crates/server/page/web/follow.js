// Follows the room: one stream of all that happens, taken up again where it ended.

import { isPassing, sleep } from './api.js'

const PAUSE_MS = { first: 200, longest: 4_000 }

/**
 * Calls `hear` with every event once, in the room's order, until `signal`; `state` hears whether it is live.
 * Throws when the room can not be followed at all. Returns the cursor to go on from.
 */
export async function follow(room, cursor, { hear, gap, state }, signal) {
  let pause = PAUSE_MS.first
  // Of what a broken stream sent behind its last cursor: it comes again.
  let known = cursor
  while (!signal.aborted) {
    let newest = known
    try {
      for await (const { revision, body } of room.watch(cursor, signal)) {
        pause = PAUSE_MS.first
        if (body.case === 'live') state('live')
        if (body.case === 'gap') gap(body.value)
        for (const event of body.case === 'eventBatch' ? body.value.events : []) {
          if (event.revision !== 0n && event.revision <= known) continue
          hear(event)
          if (event.revision > newest && !event.kind.value?.more) newest = event.revision
        }
        if (revision > cursor) cursor = revision
      }
    } catch (error) {
      if (!signal.aborted && !isPassing(error)) throw error
    }
    known = newest > cursor ? newest : cursor
    if (signal.aborted) break
    state('connecting')
    await sleep(pause * (0.5 + Math.random() / 2))
    pause = Math.min(2 * pause, PAUSE_MS.longest)
  }
  return known
}
