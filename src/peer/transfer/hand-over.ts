import * as z from 'zod'
import { type Telemetry, warn } from '../../core/events/telemetry.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import type { Reputation } from '../../core/mesh/reputation.ts'
import type { Shard } from '../../core/model/layout.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { Membership } from '../../network/membership/membership.ts'
import type { Member } from '../../network/membership/membership-view.ts'
import { isEstablished } from '../../network/membership/status.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { askOn, inTime, request } from '../../network/request.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { ANSWER_TIMEOUT } from './state-protocol.ts'

const askSchema = z.strictObject({ run: z.string().max(128), shard: z.string().max(64) })
const answerSchema = z.strictObject({ kept: z.boolean() })

/**
 * The protocol by which the only host of an expert, a stage or a slice asks another peer, its heir, to keep a copy: now
 * and then, and before it leaves. The heir fetches the shards, and answers whether it has them.
 */
const PROTOCOL = declareProtocol({
  id: '/murmuration/keep/1.0.0',
  schemas: { question: askSchema, answer: answerSchema },
  deadlineMs: ANSWER_TIMEOUT,
  discloses: 'protocol',
  inSecureRun: 'refused',
})

interface HandOverComponents {
  transport: Transport
  clock: Clock
  telemetry: Telemetry
  membership: Pick<Membership, 'peers' | 'hosts'>
  /** The reputation that `serveState` uses, if the heir fetches from there. The heir is marked in it as invited. */
  reputation?: Reputation
  run: string
}

/**
 * The limits of a hand-over: the milliseconds for each shard, the bytes a millisecond below which it is given up, and
 * the most peers that are asked. A busy machine needs several seconds, and a lost shard costs more than a slow exit.
 */
const HAND_OVER = { ms: 10_000, slowest: 1000, asked: 8 }

/**
 * Answers hosts that ask this peer to keep a copy of a shard.
 * @param keep fetches a shard from a peer; returns false if this peer does not want it
 */
export async function serveKeeping(
  { transport, clock, run: own }: Pick<HandOverComponents, 'transport' | 'clock' | 'run'>,
  keep: (shard: string, from: PeerId, signal: AbortSignal) => Promise<boolean>,
): Promise<void> {
  await transport.handle(PROTOCOL.id, async (channel, signal) => {
    const { run, shard } = await inTime(clock, PROTOCOL, channel.peer, signal, inner =>
      receiveMessage(channel, askSchema, inner),
    )
    const kept = run === own && (await keep(shard, channel.peer, signal))
    await sendMessage(channel, { kept }, signal)
  })
}

/**
 * Returns the members to ask to keep a copy of a stage, slice or expert, the best first. Hosts of the one before it are
 * best, so that each link carries one copy in each direction.
 * @param parts the names of all stages, slices or experts of the model, in order
 */
export function heirsOf(membership: Pick<Membership, 'peers'>, part: string, parts: readonly string[]): PeerId[] {
  const before = parts.map((_, i) => parts.at(parts.indexOf(part) - 1 - i)!)
  const rank = ({ shards, state }: Member): number =>
    before.findIndex(name => shards.includes(name)) + (state === 'training' ? 0 : parts.length)
  return membership
    .peers()
    .filter(isEstablished)
    .sort((a, b) => rank(a) - rank(b) || a.shards.length - b.shards.length || (a.peer < b.peer ? -1 : 1))
    .slice(0, HAND_OVER.asked)
    .map(({ peer }) => peer)
}

/**
 * Hands each stage, slice or expert that no other peer hosts to a peer that trains on and has room for it. Never
 * rejects.
 * @param held the shards of each stage, slice or expert
 */
export async function handOver(
  components: HandOverComponents,
  held: readonly (readonly Shard[])[],
  parts: readonly string[],
): Promise<void> {
  const { membership, telemetry, clock } = components
  const training = membership.peers().filter(({ state }) => state === 'training')
  for (const shards of training.length > 0 ? held : []) {
    const { name } = shards[0]!
    if (membership.hosts(name).length > 0) continue
    const ms = shards.reduce((sum, { length }) => sum + HAND_OVER.ms + (4 * length) / HAND_OVER.slowest, 0)
    const kept = await withDeadline(clock, ms, `handing ${name} over`, undefined, async deadline => {
      for (const heir of heirsOf({ peers: () => training }, name, parts)) {
        deadline.throwIfAborted()
        const detail = `handing ${name} over to ${training.find(({ peer }) => peer === heir)!.name ?? heir}`
        telemetry.record({ type: 'state', state: 'stopping', detail })
        if (await offerShards(components, heir, shards, deadline)) return true
      }
      return false
    }).catch(() => false) // The warning below reports it.
    if (!kept)
      warn(telemetry, 'shard-lost', `No other peer hosts ${name} or took it over: restart this peer to bring it back`)
  }
}

/**
 * Asks a peer to keep some shards, one by one. Never rejects: a failure counts as a refusal.
 * @returns whether the peer has them all
 */
export async function offerShards(
  components: Pick<HandOverComponents, 'transport' | 'run' | 'reputation'>,
  peer: PeerId,
  shards: readonly Shard[],
  signal: AbortSignal,
): Promise<boolean> {
  for (const { name } of shards) if (!(await ask(components, peer, name, signal).catch(() => false))) return false
  return true
}

async function ask(
  { transport, run, reputation }: Pick<HandOverComponents, 'transport' | 'run' | 'reputation'>,
  peer: PeerId,
  shard: string,
  signal: AbortSignal,
): Promise<boolean> {
  reputation?.invite(peer)
  // The answer comes only after the peer has fetched the shard, so the caller sets the deadline.
  const stream = transport.open(peer, PROTOCOL.id, signal)
  return (await request(stream, channel => askOn(channel, PROTOCOL, { run, shard }, signal))).kept
}
