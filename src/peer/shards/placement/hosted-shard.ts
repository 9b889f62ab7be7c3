import { discard } from '../../../core/debug-log.ts'
import { MurmurError } from '../../../core/errors.ts'
import { splitShardNames } from '../../../core/model/shard-layout.ts'
import { systemClock } from '../../../core/time/clock.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { lastShardIndex } from '../../../run/checkpoint/checkpoint.ts'
import type { RunDirectory } from '../../../run/checkpoint/run-directory.ts'
import { mayIgnoreData } from '../../../run/migrations/hosted-shard.ts'
import { dataFiles } from '../../../run/specification/data-files.ts'
import { divisionOf } from '../../../run/specification/division.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { askForExpert } from './assign-experts.ts'
import { countHosts, leastHosted, refuseOwnText } from './choose-experts.ts'
import type { HostingInit } from './hosted-experts.ts'

interface ShardPeer {
  specification: RunSpecification
  directory: RunDirectory
  transport: Transport
  isFirst: boolean
  /** The member whose invitation the peer has followed. */
  introducer?: PeerId | undefined
  /** Whether the peer names text of its own, which the first stage or slice needs. */
  hasText: boolean
  /** Whether the peer's user has named files with `--data`. @default false */
  bringsData?: boolean
}

/** Which pipeline stage or tensor slice a peer hosts, by index. */
export interface ShardRole {
  part: number
  /** The stages or slices for which the peer may leave its own, if they need it more. */
  movesTo: readonly number[]
}

/**
 * Decides which stage or slice of a model a peer hosts: the one that its user names, else that of the last session.
 * Otherwise the first peer of a run takes the first one, and each other peer the one with the fewest hosts. Its
 * introducer breaks a tie, since that knows of joiners who are still loading. Only the first stage or slice reads data,
 * so a site with its own data hosts that one, and never moves.
 * @returns undefined for a model that is not cut into stages or slices
 * @throws MurmurError `USAGE`
 */
export async function chooseShard(
  { specification, directory, transport, isFirst, introducer, hasText, bringsData }: ShardPeer,
  { experts: wanted, ownText }: HostingInit,
  signal: AbortSignal,
): Promise<ShardRole | undefined> {
  const division = divisionOf(specification)
  if (!division) return undefined
  refuseOwnText(ownText)
  const names = splitShardNames(division)
  const last = await lastShardIndex(directory.paths.checkpoints)
  const listener = { transport, clock: systemClock }
  const run = { run: runId(specification), heartbeat: specification.heartbeat.interval }
  // If the introducer has gone, the peer takes the first of its choices.
  const choose = async (among: number[]): Promise<number> => {
    const asking = introducer && askForExpert(listener, introducer, names.length, signal, among)
    const told = asking ? await asking.catch(discard('asking which stage or slice to host')) : undefined
    signal.throwIfAborted()
    return told ?? among[0]!
  }
  if (bringsData && !dividesCorpus(specification) && !mayIgnoreData(specification, last)) {
    const part = wanted ? namedShard(wanted, names) : (last ?? 0)
    if (part > 0) throw unusedData(`${names[part]} reads no data`, names, 'to train on your data')
    if (wanted || isFirst || last === 0) return { part, movesTo: [] }
    const vacant = (await countHosts(listener, { ...run, shards: names }, signal)).indexOf(0, 1)
    if (vacant > 0)
      throw unusedData(
        `The run needs a host for ${names[vacant]}, which reads no data`,
        names,
        'to train on your data once it has one',
      )
    return { part, movesTo: [] }
  }
  if (wanted) return { part: await choose([namedShard(wanted, names)]), movesTo: [] }
  // The first stage or slice trains on text. A peer that named none would read the files that the specification names,
  // and the specification may come from another peer.
  const open = hasText ? names : names.slice(1)
  const movesTo = open.map(name => names.indexOf(name))
  if (last !== undefined || isFirst) return { part: last ?? 0, movesTo }
  const fewest = await leastHosted(listener, { ...run, shards: open }, signal)
  return { part: await choose(fewest.map(name => names.indexOf(name))), movesTo }
}

/** Whether `--data` is only a copy of a corpus that all peers share. */
const dividesCorpus = (run: RunSpecification): boolean =>
  !run.sites && (run.data.partitions > 1 || !run.base) && dataFiles(run).length > 0

function unusedData(cause: string, [first]: readonly string[], purpose: string): MurmurError {
  const message = `${cause}. Leave out --data to host it, or pass --host ${first} ${purpose}`
  return new MurmurError({ code: 'USAGE', message, details: { option: '--data' } })
}

function namedShard(wanted: readonly string[], names: readonly string[]): number {
  const index = names.indexOf(wanted[0] ?? '')
  if (index >= 0 && wanted.length === 1) return index
  const message = `Expected --host to name one of ${names.join(', ')}, got ${wanted.join(' ')}`
  throw new MurmurError({ code: 'USAGE', message, details: { wanted, parts: names } })
}
