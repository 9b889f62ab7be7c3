import { layoutParameters, type ParameterLayout, type TensorSpec } from './layout.ts'

/** How a model is split among peers. Stages follow each other; slices each hold a share of every layer. */
export interface Division {
  kind: 'stage' | 'slice'
  count: number
  /** The number of the base's blocks in each stage. @default stages take about equal time */
  blocks?: readonly number[] | undefined
}

/** The name of a stage or slice, which is also that of its first shard. */
export const splitShardName = (kind: Division['kind'], index: number): string => `${kind}-${index}`

/** Whether this names a whole stage, slice or expert. */
export const isSplitShard = (name: string): boolean => /^(stage|slice|expert)-\d+$/.test(name)

/** The names of all stages or slices, in the order of their indices. */
export const splitShardNames = ({ kind, count }: Division): string[] =>
  Array.from({ length: count }, (_, index) => splitShardName(kind, index))

/** The index of the stage or slice that a shard belongs to; undefined for a shard of a model that is not cut. */
export function splitIndexOf(shard: string): number | undefined {
  const [, index] = /^(?:stage|slice)-(\d+)(?:\.\d+)?$/.exec(shard) ?? []
  return index === undefined ? undefined : Number(index)
}

/**
 * Lays out the vector of a peer that hosts one stage or slice of a model. Its shards are named after it, so that
 * others find its hosts: `stage-1`, `stage-1.1`, `stage-1.2`.
 */
export function layoutSplitShard(
  specs: readonly TensorSpec[],
  part: string,
  shardCount: number | 'auto',
): ParameterLayout {
  const { tensors, shards, length } = layoutParameters(specs, shardCount)
  const names = new Map(shards.map(({ name }, i) => [name, i === 0 ? part : `${part}.${i}`]))
  return {
    tensors: tensors.map(slot => ({ ...slot, shard: names.get(slot.shard)! })),
    shards: shards.map(shard => ({ ...shard, name: names.get(shard.name)! })),
    length,
  }
}
