import * as z from 'zod'
import type { Clock } from '../../core/clock.ts'
import { withDeadline } from '../../core/deadline.ts'
import type { Shard } from '../../core/layout.ts'
import { type Telemetry, warn } from '../../core/telemetry.ts'
import type { Membership } from '../../network/membership/membership.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { request } from '../../network/request.ts'
import type { PeerId, Transport } from '../../network/transport.ts'
import { ANSWER_TIMEOUT } from './state-protocol.ts'

/**
 * The last host of an expert, a stage or a slice asks another peer to keep a copy before it leaves. That one fetches the shards and answers
 * whether it has them.
 */
const PROTOCOL = '/murmuration/keep/1.0.0'

const askSchema = z.strictObject({ run: z.string().max(128), shard: z.string().max(64) })
const answerSchema = z.strictObject({ kept: z.boolean() })

interface HandOverComponents {
  transport: Transport
  clock: Clock
  telemetry: Telemetry
  membership: Pick<Membership, 'peers' | 'hosts'>
  run: string
}

/** Milliseconds to hand a shard over, bytes a millisecond below which that is given up, and peers that are asked at most. */
const HAND_OVER = { ms: 2000, slowest: 1000, asked: 8 }

/** Answers those who leave. @param keep fetches a shard from a peer; returns false if it does not want it */
export async function serveKeeping(
  { transport, clock, run: own }: Pick<HandOverComponents, 'transport' | 'clock' | 'run'>,
  keep: (shard: string, from: PeerId, signal: AbortSignal) => Promise<boolean>,
): Promise<void> {
  await transport.handle(PROTOCOL, async (channel, signal) => {
    const { run, shard } = await withDeadline(clock, ANSWER_TIMEOUT, 'keeping a shard', signal, inner =>
      receiveMessage(channel, askSchema, inner),
    )
    const kept = run === own && (await keep(shard, channel.peer, signal))
    await sendMessage(channel, { kept }, signal)
  })
}

/** Hands each shard that no other peer hosts to one that trains on and has room for it. Never rejects. */
export async function handOver(components: HandOverComponents, shards: readonly Shard[]): Promise<void> {
  const { membership, telemetry, clock } = components
  const heirs = membership
    .peers()
    .filter(({ state }) => state === 'training')
    .toSorted((a, b) => a.shards.length - b.shards.length)
    .slice(0, HAND_OVER.asked)
    .map(({ peer }) => peer)
  if (heirs.length === 0) return
  for (const { name, length } of shards.filter(({ name }) => membership.hosts(name).length === 0)) {
    const ms = HAND_OVER.ms + (4 * length) / HAND_OVER.slowest
    const kept = await withDeadline(clock, ms, `handing ${name} over`, undefined, deadline =>
      offer(components, heirs, name, deadline),
    ).catch(() => false)
    if (kept) continue
    warn(
      telemetry,
      'shard-lost',
      new Error(`No other peer hosts ${name} or took it over: restart this peer to bring it back`),
    )
  }
}

/** @returns whether one of them keeps it */
async function offer(
  components: HandOverComponents,
  heirs: readonly PeerId[],
  shard: string,
  signal: AbortSignal,
): Promise<boolean> {
  for (const heir of heirs) {
    signal.throwIfAborted()
    const detail = `handing ${shard} over to ${heir}`
    components.telemetry.record({ type: 'state', state: 'stopping', detail })
    if (await ask(components, heir, shard, signal).catch(() => false)) return true
  }
  return false
}

async function ask(
  { transport, run }: Pick<HandOverComponents, 'transport' | 'run'>,
  peer: PeerId,
  shard: string,
  signal: AbortSignal,
): Promise<boolean> {
  return await request(transport.open(peer, PROTOCOL, signal), async channel => {
    await sendMessage(channel, { run, shard }, signal)
    return (await receiveMessage(channel, answerSchema, signal)).kept
  })
}
