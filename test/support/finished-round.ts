import { mkdir, writeFile } from 'node:fs/promises'
import { random } from '../../src/core/math/random.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { writeCheckpoint } from '../../src/run/checkpoint/checkpoint.ts'
import type { RunPaths } from '../../src/run/checkpoint/run-directory.ts'
import { canonicalSpecification, runId } from '../../src/run/specification/run-id.ts'
import { storedYaml } from '../../src/run/specification/stored-yaml.ts'
import { tinySpecification } from './swarm-in-process.ts'

const VALUES = 300

export const specificationOfRound = (round: number) =>
  tinySpecification('text.txt', round > 1 ? { round, parent: '1'.repeat(32) } : {})

/** A round whose model's hash repeats `digit`, from which its parameters count up. With null it has not finished. */
export async function writeRound(
  paths: RunPaths,
  round: number,
  { digit = round, sharedWith = [] }: { digit?: number | null; sharedWith?: string[] } = {},
): Promise<void> {
  const specification = specificationOfRound(round)
  await mkdir(paths.checkpoints, { recursive: true })
  await writeFile(paths.specification, storedYaml(specification))
  const model = `${digit}`.repeat(64)
  const result = {
    model,
    finalMean: true,
    sharedWith: sharedWith.map(peer => ({ peer, name: peer })),
    notSharedWith: [],
    missing: [],
    remedy: null,
  }
  const state = {
    tensors: [{ name: 'w', shape: [VALUES], offset: 0, length: VALUES, shard: 'all' }],
    parameters: sharedFloats(VALUES).map((_, i) => (digit ?? 0) + i),
    ...{ optimizer: {}, optimizerAge: 0, tokens: 0, step: specification.steps!, batches: random('batches').save() },
    ...{ runId: runId(specification), specification: canonicalSpecification(specification) },
    progress: { sites: [], ...(digit && { done: 1, result }) },
  }
  await writeCheckpoint(paths.checkpoints, state, { keep: 1 })
}
