import { layoutParameters, type ParameterLayout, type TensorSpec } from './layout.ts'

// A model with experts has a trunk, which all sequences pass, and for each expert its own copy of some tensors
// (`TensorSpec.expert`). A sequence takes a path: the trunk and one expert. A path has the tensors of the model without
// experts, so the same graph computes all of them.

/** The name of an expert's shard. */
export const expertName = (index: number): string => `expert-${index}`

export const isExpert = (shard: string): boolean => /^expert-\d+$/.test(shard)

/** The experts to which some tensors of a peer's vector belong. */
export function expertsIn(tensors: readonly { name: string }[]): string[] {
  return [...new Set(tensors.flatMap(({ name }) => /^expert-\d+(?=\.)/.exec(name) ?? []))]
}

/** Lays out one path: the trunk, then the tensors of an expert. */
export function layoutPath(specs: readonly TensorSpec[], shardCount: number | 'auto'): ParameterLayout {
  const expert = layoutParameters(specs.filter(({ expert }) => expert).map(spec => ({ ...spec, part: 'expert' })))
  return joinLayouts([
    layoutTrunk(
      specs.filter(({ expert }) => !expert),
      shardCount,
    ),
    expert,
  ])
}

/** Lays out a whole model. If some of its parts are experts, they follow the trunk, each as a shard of its own. */
export function layoutModel(specs: readonly TensorSpec[], shardCount: number | 'auto'): ParameterLayout {
  const [trunk, experts] = [false, true].map(are => specs.filter(({ part }) => isExpert(part) === are))
  if (experts!.length === 0) return layoutParameters(specs, shardCount)
  const apart = Map.groupBy(experts!, ({ part }) => part).values()
  return joinLayouts([layoutTrunk(trunk!, shardCount), ...apart.map(expert => layoutParameters(expert))])
}

function layoutTrunk(specs: readonly TensorSpec[], shardCount: number | 'auto'): ParameterLayout {
  const trunk = layoutParameters(specs, shardCount)
  return trunk.shards.length > 1 ? trunk : renamed(trunk, 'trunk')
}

/**
 * Lays out the vector of a peer that hosts some experts: the trunk, then one shard for each expert.
 * @param path a path's layout, or that of a state vector of its optimizer
 * @param experts the indices of the hosted experts
 */
export function layoutHosted(path: ParameterLayout, experts: readonly number[]): ParameterLayout {
  const border = trunkLength(path)
  const trunk = {
    tensors: path.tensors.filter(({ expert }) => !expert),
    shards: path.shards.filter(({ offset }) => offset < border),
    length: border,
  }
  const tensors = path.tensors.filter(({ expert }) => expert).map(slot => ({ ...slot, offset: slot.offset - border }))
  const length = path.length - border
  const own = experts.map(expertName).map(name => ({
    tensors: tensors.map(slot => ({ ...slot, name: `${name}.${slot.name}`, part: name, shard: name })),
    shards: [{ name, offset: 0, length }],
    length,
  }))
  return joinLayouts([trunk, ...own])
}

/** Lays out one expert alone. All experts have the same tensors, so it need not be among those in the given layout. */
export function expertLayout({ tensors, shards }: ParameterLayout, name: string): ParameterLayout {
  const { name: known, offset: start, length } = shards.find(shard => isExpert(shard.name))!
  const own = tensors
    .filter(({ shard }) => shard === known)
    .map(slot => ({
      ...slot,
      name: name + slot.name.slice(known.length),
      part: name,
      shard: name,
      offset: slot.offset - start,
    }))
  return { tensors: own, shards: [{ name, offset: 0, length }], length }
}

/** Strips the prefix `expert-<n>.` from the tensors' names, so that they match those of a model without experts. */
export function withoutExperts(layout: ParameterLayout): ParameterLayout {
  return { ...layout, tensors: layout.tensors.map(slot => ({ ...slot, name: slot.name.replace(/^expert-\d+\./, '') })) }
}

/** The length of the trunk, which is also the offset of the expert in a path. */
export function trunkLength({ tensors, length }: ParameterLayout): number {
  return tensors.find(({ expert }) => expert)?.offset ?? length
}

/** The names of the trunk's shards and of some experts. */
export function trainedShards({ shards }: ParameterLayout, experts: readonly string[]): string[] {
  return shards.map(({ name }) => name).filter(name => !isExpert(name) || experts.includes(name))
}

/** Lays out adjacent shards as a vector of their own, and gives its offset in the whole vector. */
export function layoutShards(
  { tensors, shards }: ParameterLayout,
  names: readonly string[],
): { offset: number; layout: ParameterLayout } {
  const own = shards.filter(({ name }) => names.includes(name))
  const offset = own[0]?.offset ?? 0
  const at = <T extends { offset: number }>(slot: T): T => ({ ...slot, offset: slot.offset - offset })
  const layout = {
    tensors: tensors.filter(({ shard }) => names.includes(shard)).map(at),
    shards: own.map(at),
    length: own.reduce((sum, { length }) => sum + length, 0),
  }
  return { offset, layout }
}

/** Concatenates layouts into that of one vector. */
export function joinLayouts(layouts: readonly ParameterLayout[]): ParameterLayout {
  let start = 0
  const moved = layouts.map(({ tensors, shards, length }) => {
    const at = <T extends { offset: number }>(slot: T): T => ({ ...slot, offset: slot.offset + start })
    const layout = { tensors: tensors.map(at), shards: shards.map(at) }
    start += length
    return layout
  })
  return {
    tensors: moved.flatMap(({ tensors }) => tensors),
    shards: moved.flatMap(({ shards }) => shards),
    length: start,
  }
}

function renamed({ tensors, shards, length }: ParameterLayout, name: string): ParameterLayout {
  const shard = name
  return { tensors: tensors.map(slot => ({ ...slot, shard })), shards: shards.map(each => ({ ...each, name })), length }
}

/** How a model is split among peers. Stages follow each other; slices each hold a share of every layer. */
export interface Division {
  kind: 'stage' | 'slice'
  count: number
  /** The number of the base's blocks in each stage. @default stages take about equal time */
  blocks?: readonly number[] | undefined
}

/** The name of a stage or slice, which is also that of its first shard. */
export const splitShardName = (kind: Division['kind'], index: number): string => `${kind}-${index}`

/** The name under which peers ask for a shard's values in the best model. */
export const atBest = (shard: string): string => `best ${shard}`

/** Renames a layout's shards, so that fetching them gives their values in the best model. */
export function layoutAtBest({ tensors, shards, length }: ParameterLayout): ParameterLayout {
  return {
    tensors: tensors.map(slot => ({ ...slot, shard: atBest(slot.shard) })),
    shards: shards.map(shard => ({ ...shard, name: atBest(shard.name) })),
    length,
  }
}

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
