import { layoutParameters } from '../../core/model/layout.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import type { SequenceModel } from '../models/model.ts'
import type { ModelMemory } from '../models/model-memory.ts'
import type { TransformerConfig } from '../models/registry.ts'
import { transformer } from '../models/transformer.ts'
import type { Branch, BranchKind, UnitTensor } from './branches.ts'

/** A transformer with its parameters. */
export interface Transformer {
  settings: TransformerConfig
  model: SequenceModel
  memory: ModelMemory
}

/** The units of a branch that stay, in their order. */
export interface RemainingUnits {
  branch: Branch
  units: readonly number[]
}

/** Returns a copy of a model with only the heads and feed-forward units in `kept`. */
export function pruneModel({ settings, model, memory }: Transformer, kept: readonly RemainingUnits[]): Transformer {
  const served = settings.kind === 'llama' ? settings.heads / settings.keyValueHeads : 1
  const countsOf = (kind: BranchKind, scale: number) =>
    kept.filter(({ branch }) => branch.kind === kind).map(({ units }) => scale * units.length)
  const pruned = { heads: countsOf('heads', served), inner: countsOf('inner', 1) }
  const smaller = { ...settings, pruned }
  const own = transformer({ ...smaller, vocabulary: model.vocabulary })
  const layout = layoutParameters(own.parameters)
  const parameters = sharedFloats(layout.length)
  const cuts = new Map(
    kept.flatMap(({ branch, units }) =>
      branch.tensors.map(tensor => [tensor.name, { tensor, branch, units }] as const),
    ),
  )
  for (const { name, offset, length } of layout.tensors) {
    const whole = memory.layout.tensors.find(slot => slot.name === name)!
    const values = memory.parameters.subarray(whole.offset, whole.offset + whole.length)
    const into = parameters.subarray(offset, offset + length)
    const cut = cuts.get(name)
    if (cut) copyUnits(values, into, cut.tensor, cut.branch.units, cut.units)
    else into.set(values)
  }
  return { settings: smaller, model: own, memory: { layout, parameters } }
}

/** Copies a tensor's values for the given `units`, out of `count`. */
function copyUnits(
  from: Float32Array,
  into: Float32Array,
  { shape, axis, groups }: UnitTensor,
  count: number,
  units: readonly number[],
): void {
  const size = from.length / shape.slice(0, axis).reduce((product, length) => product * length, groups * count)
  let end = 0
  for (let start = 0; start < from.length; start += size * count) {
    for (const unit of units) {
      into.set(from.subarray(start + unit * size, start + (unit + 1) * size), end)
      end += size
    }
  }
}
