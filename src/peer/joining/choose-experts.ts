import type { Clock } from '../../core/clock.ts'
import { MurmurError } from '../../core/errors.ts'
import { expertName } from '../../core/expert-layout.ts'
import { random } from '../../core/random.ts'
import type { Status } from '../../network/membership/status.ts'
import { StatusObserver } from '../../network/membership/status-observer.ts'
import type { PeerId, Transport } from '../../network/transport.ts'

/** What a user says to host every expert. */
export const ALL_EXPERTS = 'all'

/**
 * The experts that a user asked for.
 * @param wanted `expert-2`, or `all`
 * @param option with which the user named them, for the message
 * @returns their indices, ascending
 * @throws MurmurError `USAGE` for one that the model does not have
 */
export function namedExperts(wanted: readonly string[], experts: number | undefined, option = '--host'): number[] {
  const names = Array.from({ length: experts ?? 0 }, (_, index) => expertName(index))
  const unknown = wanted.find(name => name !== ALL_EXPERTS && !names.includes(name))
  if (experts === undefined || unknown !== undefined) {
    const expected =
      experts === undefined ? 'to be left out, as the model has no experts' : `to name experts: ${names.join(', ')}`
    throw new MurmurError({
      code: 'USAGE',
      message: `Expected ${option} ${expected}, got ${unknown ?? wanted.join(' ')}`,
      details: { wanted, experts: names },
    })
  }
  return [...names.keys()].filter(index => wanted.includes(ALL_EXPERTS) || wanted.includes(names[index]!))
}

/** @throws MurmurError `USAGE`, if a user gives an expert all text of a machine where nothing sorts texts by experts */
export function refuseOwnText(ownText: boolean | undefined): void {
  if (!ownText) return
  const message = '--own-text needs sequence-routed experts: set `route: sequence`, or leave it out'
  throw new MurmurError({ code: 'USAGE', message })
}

/**
 * The one of some shards that the fewest peers of a run host; of several, one that depends on this peer's id. Listens to the peers for two
 * heartbeats, before this one announces itself.
 */
export async function leastHosted(
  { transport, clock }: { transport: Transport; clock: Clock },
  { run, shards: open, heartbeat }: { run: string; shards: readonly string[]; heartbeat: number },
  signal: AbortSignal,
): Promise<string> {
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
  const counts = open.map(shard => all.filter(name => name === shard).length)
  const fewest = open.filter((_, i) => counts[i] === Math.min(...counts))
  return fewest[random(transport.id).fork('host').integer(fewest.length)]!
}
