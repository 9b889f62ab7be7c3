import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { systemClock } from '../../../core/time/clock.ts'
import type { Transport } from '../../../network/transport.ts'
import type { RunDirectory } from '../../../run/checkpoint/run-directory.ts'
import { runId } from '../../../run/specification/run-id.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { takePartition } from '../joining/take-partition.ts'

interface PartitionRole {
  specification: RunSpecification
  directory: RunDirectory
  transport: Transport
  telemetry: Telemetry
  /** The partition of the data to train on. @default negotiated with the other peers */
  partition?: number | undefined
  /** The index of the stage or slice that the peer hosts. Only the first reads data. */
  part?: number | undefined
  quorum?: number | undefined
}

/**
 * Returns the partition of the data that this session trains on: that of the last session, unless the swarm needs
 * another more. It stays claimed until `resources` are disposed of.
 */
export async function claimPartition(
  { specification, directory, partition, part, quorum = 1, ...components }: PartitionRole,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<number> {
  const over = new AbortController()
  resources.defer(() => over.abort())
  const path = join(directory.paths.root, 'partition.txt')
  const count = specification.data.partitions
  const last = Number.parseInt(await readFile(path, 'utf8').catch(() => ''), 10) // only a preference
  const preferred = last >= 0 && last < count ? last : undefined
  const fixed = part ? null : partition
  const chosen = await takePartition(
    { ...components, clock: systemClock },
    { run: runId(specification), count, fixed, preferred, expectsOthers: quorum > 1 },
    AbortSignal.any([signal, over.signal]),
  )
  if (fixed === undefined && count > 1) {
    await writeFile(path, `${chosen}\n`).catch(error => warn(components.telemetry, 'partition-not-stored', error))
  }
  return chosen
}
