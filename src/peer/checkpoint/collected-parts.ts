import { readdir } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { random } from '../../core/random.ts'
import type { PartStore } from '../hosting/part-collection.ts'
import { canonicalSpecification, runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { listCheckpoints, writeCheckpoint } from './checkpoint.ts'

/** In a run directory: a folder for each stage, slice or expert that the peer collected, with one checkpoint in it. */
const FOLDER = 'parts'

/** Stores other peers' parts in a run directory. */
export function partStore(directory: string, specification: RunSpecification): PartStore {
  const run = { runId: runId(specification), specification: canonicalSpecification(specification) }
  const untrained = { optimizer: {}, optimizerAge: 0, tokens: 0, batches: random(run.runId).save() }
  return async ({ name, layout: { tensors, shards }, parameters, step }) => {
    const state = { ...run, ...untrained, tensors, hosts: shards.map(shard => shard.name), parameters, step }
    await writeCheckpoint(join(directory, FOLDER, name), state, { keep: 1 })
  }
}

/** The folders of the parts that were collected beside a checkpoint file, by name. */
export async function collectedParts(checkpoint: string): Promise<Map<string, string>> {
  const folder = join(dirname(dirname(resolve(checkpoint))), FOLDER)
  const parts = new Map<string, string>()
  for (const name of await readdir(folder).catch(() => [])) {
    const path = join(folder, name)
    if (/^(stage|slice|expert)-\d+$/.test(name) && (await listCheckpoints(path)).length > 0) parts.set(name, path)
  }
  return parts
}
