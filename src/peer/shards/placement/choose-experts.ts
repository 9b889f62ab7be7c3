import { usage } from '../../../core/errors.ts'
import { random } from '../../../core/math/random.ts'
import type { Clock } from '../../../core/time/clock.ts'
import type { Status } from '../../../network/membership/status.ts'
import { StatusObserver } from '../../../network/membership/status-observer.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'

/**
 * Refuses `--own-text`, which gives one expert all text of a machine. Call it for a model that does not route whole
 * texts to experts.
 * @throws MurmurError `USAGE`
 */
export function refuseOwnText(ownText: boolean | undefined): void {
  if (!ownText) return
  throw usage('--own-text needs sequence-routed experts: set `route: sequence`, or leave it out')
}

/**
 * Returns how many peers of a run host each of some shards. It listens to them for two heartbeats, before this peer
 * announces itself.
 */
export async function countHosts(
  { transport, clock }: { transport: Transport; clock: Clock },
  { run, shards: open, heartbeat }: { run: string; shards: readonly string[]; heartbeat: number },
  signal: AbortSignal,
): Promise<number[]> {
  const hosted = new Map<PeerId, readonly string[]>()
  const onStatus = (peer: PeerId, { state, shards }: Status) => {
    hosted.set(peer, state === 'leaving' ? [] : shards)
  }
  const observer = new StatusObserver({ transport, clock }, { run, onStatus })
  await observer.start(signal)
  try {
    await clock.sleep(2000 * heartbeat, signal)
  } finally {
    observer.stop()
  }
  const all = [...hosted.values()].flat()
  return open.map(shard => all.filter(name => name === shard).length)
}

/** Returns those of some shards that the fewest peers of a run host, in an order that this peer's id decides. */
export async function leastHosted(...asked: Parameters<typeof countHosts>): Promise<string[]> {
  const [{ transport }, { shards: open }] = asked
  const counts = await countHosts(...asked)
  const fewest = open.filter((_, i) => counts[i] === Math.min(...counts))
  const first = random(transport.id).fork('host').integer(fewest.length)
  return [...fewest.slice(first), ...fewest.slice(0, first)]
}
