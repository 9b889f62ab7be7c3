import { keep, type Tensor } from '@tensorflow/tfjs-core'
import type { LayersModel, LayerVariable } from '@tensorflow/tfjs-layers'

/** A weight of a LayersModel as a parameter of the run. */
export interface LayerWeight {
  /** The name in tfjs, such as `dense_Dense1/kernel`, but numbered within this model. */
  name: string
  /** The part that the weight belongs to: `layers-0` for the model's first layer, and so on. */
  part: string
  variable: LayerVariable
  /** False for frozen weights and for statistics such as a moving mean. */
  trainable: boolean
  /** See `TensorSpec`. */
  matrices: number | undefined
}

/** How many matrices lie side by side in the weights of a layer, by its class in tfjs. */
const fusedMatrices: Readonly<Record<string, number>> = {
  Dense: 1,
  Conv1D: 1,
  Conv2D: 1,
  Conv3D: 1,
  SimpleRNN: 1,
  GRU: 3,
  LSTM: 4,
}

/** Returns the weights of a built model, layer by layer. Shared weights occur once. */
export function layerWeights(model: LayersModel): LayerWeight[] {
  const trainable = new Set(model.trainableWeights.map(({ id }) => id))
  const rename = ownNumbers()
  const seen = new Set<number>()
  const names = new Map<string, number>()
  const kinds = model.layers.map(layer => fusedMatrices[layer.getClassName()])
  const head = kinds.findLastIndex(matrices => matrices)
  return model.layers.flatMap((layer, i) =>
    layer.weights
      .filter(({ id }) => !seen.has(id) && seen.add(id))
      .map(variable => {
        const name = unique(variable.originalName.split('/').map(rename).join('/'), names)
        const between = trainable.has(variable.id) && variable.shape.length > 1 && i < head
        return {
          name,
          part: `layers-${i}`,
          variable,
          trainable: trainable.has(variable.id),
          matrices: between ? kinds[i] : undefined,
        }
      }),
  )
}

/**
 * Returns a function that renumbers layers without explicit names. tfjs numbers them over the whole process; here the
 * n-th layer of its kind in this model gets number n.
 */
function ownNumbers(): (part: string) => string {
  const given = new Map<string, string>()
  const counts = new Map<string, number>()
  return part => {
    const [, kind] = /^([a-z0-9_]+_[A-Z]\w*?)\d+$/.exec(part) ?? []
    if (kind === undefined) return part
    const known = given.get(part)
    if (known !== undefined) return known
    const count = (counts.get(kind) ?? 0) + 1
    counts.set(kind, count)
    given.set(part, `${kind}${count}`)
    return `${kind}${count}`
  }
}

function unique(name: string, names: Map<string, number>): string {
  const count = names.get(name) ?? 0
  names.set(name, count + 1)
  return count === 0 ? name : unique(`${name}_${count}`, names)
}

/** The weights that layers read and wrote in one pass over a model. */
export interface WeightPass {
  /** Ids of the variables that were read. */
  readonly read: ReadonlySet<number>
  /** The last written value by variable id. */
  readonly written: ReadonlyMap<number, Tensor>
}

/**
 * Runs `task` with `valueFor` in place of each weight's value. Layers access weights only through `LayerVariable.read`
 * and `write`, so both are overridden on the model's variables and restored afterwards.
 */
export function withWeights<T>(
  weights: readonly LayerWeight[],
  valueFor: (weight: LayerWeight) => Tensor,
  task: (pass: WeightPass) => T,
): T {
  const read = new Set<number>()
  const written = new Map<number, Tensor>()
  for (const weight of weights) {
    const { variable } = weight
    variable.read = () => {
      read.add(variable.id)
      return valueFor(weight)
    }
    variable.write = value => {
      written.get(variable.id)?.dispose()
      written.set(variable.id, keep(value))
      return variable
    }
  }
  try {
    return task({ read, written })
  } finally {
    for (const { variable } of weights) {
      Reflect.deleteProperty(variable, 'read')
      Reflect.deleteProperty(variable, 'write')
    }
    for (const value of written.values()) value.dispose()
  }
}
