import * as z from 'zod'
import type { Random } from '../../core/math/random.ts'

/** The `faults` of an experiment. Both of its times are in seconds. */
export const faultsSchema = z.strictObject({
  /** The time between two faults. */
  every: z.number().min(0.01).max(1e9).default(2),
  /** Time for which faults happen. @default as long as peers train */
  until: z.number().gt(0).max(1e9).optional(),
})

export type FaultsInit = z.output<typeof faultsSchema>

/** What happens to a peer of a swarm, or to its links. */
export type FaultKind =
  | 'restart' // killed, and started again from its last checkpoint
  | 'replace' // killed, and a new peer takes its place
  | 'die-in-checkpoint' // killed with half a checkpoint on its disk, and started again
  | 'die-in-exchange' // killed while it averages with another peer, and started again
  | 'die-in-hand-over' // killed while it sends its parameters to a new peer, which takes its place
  | 'pause' // stopped, and continued
  | 'slow-peer' // gets a quarter of its processor time
  | 'slow-link' // its links are slow and lose packets
  | 'cut' // some others and it do not reach each other
  | 'deafen' // what some others send does not reach it, but they hear it
  | 'disk-full' // nothing can be written
  | 'clock-jump' // its wall clock is wrong
  | 'no-bootstrap' // the bootstrap node is gone

export interface Fault {
  /** Milliseconds after the first step of the swarm. */
  at: number
  kind: FaultKind
  /** The place of the peer, from 0. It has no meaning for `no-bootstrap`. */
  peer: number
  /** Places of the peers at the other end of its links, for `cut` and `deafen`. */
  others: readonly number[]
  /** The milliseconds until the fault is over, or until a killed peer is started again. */
  lasts: number
}

/** How often each kind comes in a deck, and the seconds that it lasts. Deaths are rare: each costs seconds of starting. */
const KINDS: Readonly<Record<FaultKind, { count: number; seconds: readonly [least: number, most: number] }>> = {
  restart: { count: 1, seconds: [1, 5] },
  replace: { count: 2, seconds: [0.5, 3] },
  'die-in-checkpoint': { count: 1, seconds: [1, 3] },
  'die-in-exchange': { count: 1, seconds: [1, 3] },
  'die-in-hand-over': { count: 1, seconds: [1, 3] },
  pause: { count: 26, seconds: [1, 8] },
  'slow-peer': { count: 18, seconds: [3, 10] },
  'slow-link': { count: 22, seconds: [4, 12] },
  cut: { count: 14, seconds: [4, 15] },
  deafen: { count: 12, seconds: [4, 15] },
  'disk-full': { count: 10, seconds: [4, 10] },
  'clock-jump': { count: 8, seconds: [4, 10] },
  'no-bootstrap': { count: 4, seconds: [5, 15] },
}

const DECK = Object.entries(KINDS).flatMap(([kind, { count }]) => new Array<FaultKind>(count).fill(kind as FaultKind))

/**
 * Draws the faults of a run, in the order of time. The same random stream gives the same faults. Kinds are dealt from a
 * shuffled deck of 120, so that every one of them comes in four minutes with a fault every two seconds. Both `until`
 * and `every`, the time between two faults, are in milliseconds.
 */
export function faultSchedule(
  { peers, until, every }: { peers: number; until: number; every: number },
  random: Random,
): readonly Fault[] {
  const faults: Fault[] = []
  let deck: FaultKind[] = []
  for (let at = every; at <= until; at += every) {
    if (deck.length === 0) deck = random.shuffle([...DECK])
    const kind = deck.pop()!
    const [peer, ...rest] = random.shuffle(Array.from({ length: peers }, (_, place) => place))
    const [least, most] = KINDS[kind].seconds
    const hasOthers = kind === 'cut' || kind === 'deafen'
    faults.push({
      at,
      kind,
      peer: peer!,
      others: hasOthers ? rest.slice(0, 1 + random.integer(Math.max(1, rest.length))) : [],
      lasts: 1000 * (least + (most - least) * random.next()),
    })
  }
  return faults
}
