import * as z from 'zod'
import type { Random } from '../../core/math/random.ts'
import type { PeerId } from '../transport.ts'
import { parseInit } from './parse-init.ts'

/** How peers come and go. */
export const churnSchema = z.strictObject({
  /** Mean seconds for which a peer is up. */
  up: z.number().gt(0),
  /** Mean seconds for which a peer is down. */
  down: z.number().gt(0),
  /** Share of the peers that come and go, the last ones of the list; the others stay. @default 1 */
  share: z.number().min(0).max(1).default(1),
  /** Second at which the last peer first dies, for exactly `down` seconds, whatever `share` is. @default by chance */
  firstDeath: z.number().gt(0).optional(),
})

export type ChurnInit = z.input<typeof churnSchema>

interface ChurnEvent {
  /** Milliseconds of virtual time. */
  at: number
  peer: PeerId
  change: 'kill' | 'restart'
}

/**
 * Draws when each peer is killed and started again, and returns the events in the order of time. Up and down times are
 * exponential, and all peers are up at time zero. A peer is down for down / (up + down) of the time in the long run.
 * @param until the end of the schedule, in milliseconds
 * @throws MurmurError `SPECIFICATION_INVALID`
 */
export function churnSchedule(
  init: ChurnInit,
  peers: readonly PeerId[],
  until: number,
  random: Random,
): readonly ChurnEvent[] {
  const { up, down, share, firstDeath } = parseInit(churnSchema, init, 'churn')
  const events: ChurnEvent[] = []
  const doomed = firstDeath === undefined ? undefined : peers.at(-1)
  const diesAt = 1000 * (firstDeath ?? 0)
  const returnsAt = diesAt + 1000 * down
  if (doomed)
    events.push({ at: diesAt, peer: doomed, change: 'kill' }, { at: returnsAt, peer: doomed, change: 'restart' })
  for (const peer of peers.slice(peers.length - Math.round(share * peers.length))) {
    const stream = random.fork(peer)
    const lasting = (meanSeconds: number) => -1000 * meanSeconds * Math.log(1 - stream.next())
    for (let at = (peer === doomed ? returnsAt : 0) + lasting(up); at < until; at += lasting(up)) {
      events.push({ at, peer, change: 'kill' })
      at += lasting(down)
      events.push({ at, peer, change: 'restart' })
    }
  }
  return events.filter(({ at }) => at < until).sort((a, b) => a.at - b.at)
}
