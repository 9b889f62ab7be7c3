import { placeShard } from '../../compute/models/place-shard.ts'
import { cutSlices } from '../../compute/models/slices.ts'
import { cutStages } from '../../compute/models/stages.ts'
import { tensorValues } from '../../compute/replica/named-tensors.ts'
import { MurmurError } from '../../core/errors.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { layoutSplitShard, splitIndexOf, splitShardNames } from '../../core/model/shard-layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { divisionOf, undivided } from '../specification/division.ts'
import { collectedShards } from './collected-shards.ts'
import { type FetchShards, openShardsFor, swarmAt, wholeModel } from './complete-model.ts'
import type { OpenedCheckpoint } from './open-checkpoint.ts'

type Tensors = ReadonlyMap<string, Float32Array>

/**
 * Assembles the whole model of a checkpoint that holds one stage or slice of it, as the checkpoint of a model that is
 * not cut. Other checkpoints stay as they are.
 * @param from where the other stages or slices are: other peers' run directories or checkpoints, or an invitation to
 * the running swarm
 * @throws MurmurError `USAGE` if stages or slices are missing, `RUN_MISMATCH`; whatever `fetchShards` throws
 */
export async function withAllShards(
  { fetchShards }: { fetchShards: FetchShards },
  opened: OpenedCheckpoint,
  from: readonly string[] = [],
  signal: AbortSignal,
): Promise<OpenedCheckpoint> {
  const division = divisionOf(opened.specification)
  if (!division) return opened
  const { stages, stageBlocks } = opened.specification
  const specification = undivided(opened.specification)
  const model = await wholeModel(opened)
  const parts = stages === undefined ? cutSlices(model, division.count) : cutStages(model, stages, stageBlocks)
  const names = splitShardNames(division)
  const found = new Map([heldShard(opened)])
  const missing = () => [...parts.keys()].filter(index => !found.has(index))
  const sources = [...from, ...(await collectedShards(opened)).values()]
  let { progress } = opened.state
  for (const place of sources) {
    if (missing().length === 0) break
    const swarm = swarmAt(place, opened)
    if (!swarm) {
      const other = await openShardsFor(opened, place)
      if (!other) continue
      const [index, tensors] = heldShard(other)
      // What that peer has collected comes last, after the stages' own hosts.
      if (from.includes(place)) sources.push(...(await collectedShards(other)).values())
      if (found.has(index)) continue
      found.set(index, tensors)
      // With a shard of a host that did not end with the same model, the whole is not the run's result.
      if (from.includes(place) && other.state.progress?.result?.model !== progress?.result?.model) progress = undefined
      continue
    }
    const fetched = missing().map(async index => {
      const layout = layoutSplitShard(parts[index]!.parameters, names[index]!, specification.shards)
      const into = sharedFloats(layout.length)
      await fetchShards(swarm, { run: opened.state.runId, layout, into }, signal)
      found.set(index, tensorValues({ tensors: layout.tensors, values: into }))
    })
    await Promise.all(fetched)
  }
  requireAll(
    opened,
    missing().map(index => names[index]!),
  )
  const layout = layoutParameters(model.parameters, specification.shards)
  const parameters = sharedFloats(layout.length)
  const places = new Map(
    layout.tensors.map(({ name, offset, length }) => [name, parameters.subarray(offset, offset + length)]),
  )
  for (const [index, part] of parts.entries()) {
    placeShard(part.parameters, found.get(index)!, places)
  }
  return {
    ...opened,
    specification,
    state: { ...opened.state, tensors: layout.tensors, hosts: undefined, parameters, progress },
  }
}

function heldShard({ state }: OpenedCheckpoint): [index: number, Tensors] {
  const index = splitIndexOf(state.hosts?.[0] ?? '') ?? 0
  return [index, tensorValues({ tensors: state.tensors, values: state.parameters })]
}

function requireAll({ path }: OpenedCheckpoint, missing: readonly string[]): void {
  if (missing.length === 0) return
  const names = missing.join(', ')
  const message = `${path} lacks ${names}, which this needs: pass --from with the run directories of peers that host them, or with an invitation`
  throw new MurmurError({ code: 'USAGE', message, details: { path, missing: names } })
}
