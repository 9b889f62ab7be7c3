import type { Clock } from '../../src/core/time/clock.ts'
import { statusTopic } from '../../src/network/membership/membership.ts'
import { encodeStatus, STATUS_VERSION, type Status } from '../../src/network/membership/status.ts'
import type { Transport } from '../../src/network/transport.ts'

export type Claims = Partial<Status>

/** The first status of a peer that says that it trains. */
export function claim(claims: Claims = {}): Status {
  return {
    version: STATUS_VERSION,
    sequence: 1,
    startedAt: 1,
    state: 'training',
    shards: ['shard-0'],
    step: 1,
    tokens: 64,
    loss: 3,
    staleness: 0,
    tokensPerSecond: 100,
    backend: 'onnx-cpu',
    addresses: [],
    ...claims,
  }
}

/** Relays what others publish, and publishes a peer's claims at every heartbeat, until the signal fires. Never rejects. */
export async function keepClaiming(
  { transport, clock }: { transport: Transport; clock: Clock },
  { run, heartbeat }: { run: string; heartbeat: number },
  claims: Claims | (() => Claims),
  signal: AbortSignal,
): Promise<void> {
  await transport.subscribe(statusTopic(run), () => 'accept')
  for (let sequence = 1; !signal.aborted; sequence++) {
    const status = { ...claim(typeof claims === 'function' ? claims() : claims), sequence }
    await transport.publish(statusTopic(run), encodeStatus(status)).catch(() => {})
    await clock.sleep(heartbeat * 1000, signal).catch(() => {})
  }
}
