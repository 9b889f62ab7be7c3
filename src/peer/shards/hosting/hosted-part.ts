import { systemClock } from '../../../core/clock.ts'
import { MurmurError } from '../../../core/errors.ts'
import { partNames } from '../../../core/part-layout.ts'
import type { Transport } from '../../../network/transport.ts'
import { lastPart } from '../../../run/checkpoint/checkpoint.ts'
import type { RunDirectory } from '../../../run/checkpoint/run-directory.ts'
import { divisionOf } from '../../../run/specification/division.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { leastHosted, refuseOwnText } from '../../starting/joining/choose-experts.ts'
import type { HostingInit } from './hosted-experts.ts'

interface PartPeer {
  specification: RunSpecification
  directory: RunDirectory
  transport: Transport
  isFirst: boolean
  /** Whether it names text of its own, which the first part needs. */
  hasText: boolean
}

/** Which part of a model a peer hosts. */
export interface PartRole {
  part: number
  /** Parts for which it may leave its own, where they need it more. */
  movesTo: readonly number[]
}

/**
 * Decides which stage or slice of a model a peer hosts: the one that its user names, else that of the last session. Else the first peer of a
 * run takes the first one, and each other peer that with the fewest hosts.
 * @returns undefined for a model that is not cut
 * @throws MurmurError `USAGE`
 */
export async function choosePart(
  { specification, directory, transport, isFirst, hasText }: PartPeer,
  { experts: wanted, ownText }: HostingInit,
  signal: AbortSignal,
): Promise<PartRole | undefined> {
  const division = divisionOf(specification)
  if (!division) return undefined
  refuseOwnText(ownText)
  const names = partNames(division)
  if (wanted) return { part: namedPart(wanted, names), movesTo: [] }
  // The first part trains on text. A peer that named none would take the files that the specification names, which may come from another peer.
  const open = hasText ? names : names.slice(1)
  const movesTo = open.map(name => names.indexOf(name))
  const last = await lastPart(directory.paths.checkpoints)
  if (last !== undefined || isFirst) return { part: last ?? 0, movesTo }
  const run = { run: runId(specification), shards: open, heartbeat: specification.heartbeat.interval }
  return { part: names.indexOf(await leastHosted({ transport, clock: systemClock }, run, signal)), movesTo }
}

function namedPart(wanted: readonly string[], names: readonly string[]): number {
  const index = names.indexOf(wanted[0] ?? '')
  if (index >= 0 && wanted.length === 1) return index
  const message = `Expected --host to name one of ${names.join(', ')}, got ${wanted.join(' ')}`
  throw new MurmurError({ code: 'USAGE', message, details: { wanted, parts: names } })
}
