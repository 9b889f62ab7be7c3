import { discard } from '../../../core/debug-log.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { random } from '../../../core/math/random.ts'
import type { Clock } from '../../../core/time/clock.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { type Claim, PartitionClaims } from './partition-claims.ts'

/** How long a peer looks for a member that has settled: after its first connection, and at most while it has none. */
const SEARCH_MS = { connected: 3000, isolated: 60_000, poll: 250 }

/** The longest that the negotiation takes, whatever other peers answer. */
const NEGOTIATION_MS = 20_000

/** The most peers that a newcomer dials to negotiate. It takes the claims of the rest on hearsay. */
const MAX_DIALLED = 64

const WATCH = { everyMs: 2000, attempts: 3 }

interface Components {
  transport: Transport
  clock: Clock
  telemetry: Telemetry
}

interface PartitionInit {
  run: string
  /** The number of partitions in the run. */
  count: number
  /** The partition to take whatever others do; null for a peer that reads no data. @default negotiated */
  fixed?: number | null | undefined
  /** The partition to take unless another has fewer peers. @default drawn from the peer's id */
  preferred?: number | undefined
  /** Whether others are expected, so that the peer waits for a first connection. @default false */
  expectsOthers?: boolean
}

/**
 * Takes the partition that the fewest peers train on, and answers other peers until the signal fires.
 *
 * A newcomer tells its tentative claim to every peer that it hears of, and yields to settled peers and to lower ids. Of two that negotiate
 * at once, the later to reach a common member is referred to the other, so they cannot both settle unaware.
 */
export async function takePartition(components: Components, init: PartitionInit, signal: AbortSignal): Promise<number> {
  const { count, fixed, preferred = random(components.transport.id).integer(count) } = init
  if (count === 1) return fixed ?? 0
  const claims = new PartitionClaims(components, init.run)
  claims.claim(fixed === undefined ? preferred : fixed, fixed !== undefined)
  await claims.serve()
  const partition = fixed === undefined ? await negotiate(components, claims, { ...init, preferred }, signal) : fixed
  watch(components, claims, { ...init, partition }, signal).catch(discard('watching partitions')) // the peer has stopped
  return partition ?? 0
}

async function negotiate(
  { transport, clock }: Components,
  claims: PartitionClaims,
  { count, preferred, expectsOthers }: PartitionInit & { preferred: number },
  signal: AbortSignal,
): Promise<number> {
  const giveUp = clock.now() + (expectsOthers ? SEARCH_MS.isolated : 0)
  while (transport.connected().length === 0 && clock.now() < giveUp) await clock.sleep(SEARCH_MS.poll, signal)
  const begun = clock.now()
  const told = new Set<PeerId>()
  const silent = new Set<PeerId>()
  const referred = new Set<PeerId>()
  const untold = () => {
    for (const peer of claims.others.keys()) if (referred.size < Math.min(2 * count, MAX_DIALLED)) referred.add(peer)
    return [...new Set([...transport.connected(), ...referred])].filter(peer => !told.has(peer) && !silent.has(peer))
  }
  let partition = preferred
  while (clock.now() - begun < NEGOTIATION_MS) {
    await Promise.all(untold().map(async peer => ((await claims.swap(peer, signal)) ? told : silent).add(peer)))
    signal.throwIfAborted()
    const best = leastUsed(claims.others, { self: transport.id, partition, count })
    if (best !== partition) {
      partition = best
      claims.claim(partition, false)
      told.clear()
    }
    if (untold().length > 0) continue
    if (claims.others.values().some(({ settled }) => settled) || clock.now() - begun >= SEARCH_MS.connected) break
    await clock.sleep(SEARCH_MS.poll, signal)
    silent.clear()
  }
  claims.claim(partition, true)
  return partition
}

function leastUsed(
  claims: ReadonlyMap<PeerId, Claim>,
  { self, partition, count }: { self: PeerId; partition: number; count: number },
): number {
  const senior = [...claims].filter(([peer, { settled }]) => settled || peer < self)
  const open = fewest([...Array(count).keys()], senior)
  if (open.includes(partition)) return partition
  const choices = fewest(open, [...claims])
  return choices[random(self).integer(choices.length)]!
}

function fewest(partitions: readonly number[], claims: readonly [PeerId, Claim][]): number[] {
  const claimed = Map.groupBy(claims, ([, { partition }]) => partition)
  const users = (partition: number) => claimed.get(partition)?.length ?? 0
  const least = partitions.reduce((min, partition) => Math.min(min, users(partition)), Infinity)
  return partitions.filter(partition => users(partition) === least)
}

/** Swaps claims with peers that connect later, and warns if two settled on one partition before they could reach each other. */
async function watch(
  { transport, clock, telemetry }: Components,
  claims: PartitionClaims,
  { count, fixed, partition }: PartitionInit & { partition: number | null },
  signal: AbortSignal,
): Promise<void> {
  let attempts = new Map<PeerId, number>()
  let mayWarn = fixed === undefined
  for (; ; await clock.sleep(WATCH.everyMs, signal)) {
    attempts = new Map(transport.connected().map(peer => [peer, (attempts.get(peer) ?? 0) + 1]))
    const due = [...attempts].filter(([peer, times]) => times <= WATCH.attempts && !claims.others.get(peer)?.settled)
    await Promise.all(due.map(([peer]) => claims.swap(peer, signal)))
    const twin = claims.live().find(([, claim]) => claim.settled && claim.partition === partition)
    if (!mayWarn || !twin || new Set(claims.others.values().map(claim => claim.partition)).size >= count) continue
    mayWarn = false
    const message = `Peer ${twin[0]} trains on the same partition while another is unused: restart one of the two`
    warn(telemetry, 'partition-shared', message)
  }
}
