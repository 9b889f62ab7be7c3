import type { TensorSpec } from '../../core/model/layout.ts'
import type { AdapterSettings } from './adapter.ts'

// The sum of two LoRAs is one LoRA with their ranks side by side. So a shared adapter and a site's expert are computed, served and
// exported as one ordinary adapter, and no graph knows of experts.

type Tensors = readonly Pick<TensorSpec, 'name' | 'shape'>[]

/** Returns the settings of a shared adapter and its expert as one LoRA. The scale `alpha / rank` stays the same. */
export const joinedSettings = <Settings extends AdapterSettings>(settings: Settings): Settings => ({
  ...settings,
  rank: 2 * settings.rank,
  alpha: 2 * settings.alpha,
})

const rankAxis = (name: string): number => (name.endsWith('.lora_A.weight') ? 0 : 1)

/** Returns the tensors of a LoRA with `factor` times the rank. */
export const scaleRanks = <T extends Tensors[number]>(tensors: readonly T[], factor: number): T[] =>
  tensors.map(tensor => ({
    ...tensor,
    shape: tensor.shape.map((size, axis) => (axis === rankAxis(tensor.name) ? factor * size : size)),
  }))

/** Writes two adapters with these tensors into one of twice the rank. */
export function joinAdapters(
  tensors: Tensors,
  shared: Float32Array,
  expert: Float32Array,
  into: Float32Array = new Float32Array(2 * shared.length),
): Float32Array {
  eachRun(tensors, (start, end) => {
    for (let i = start; i < end; i++) {
      into[start + i] = shared[i]!
      into[end + i] = expert[i]!
    }
  })
  return into
}

/**
 * Splits the gradient of a joined adapter. The shared adapter's half replaces `shared`, and the expert's half is added
 * to `expertSum`.
 */
export function splitGradient(
  tensors: Tensors,
  joined: Float32Array,
  shared: Float32Array,
  expertSum: Float32Array,
): void {
  eachRun(tensors, (start, end) => {
    for (let i = start; i < end; i++) {
      shared[i] = joined[start + i]!
      expertSum[i]! += joined[end + i]!
    }
  })
}

/** Visits the ranges that stay in one piece when two adapters are joined: all of an A, and each row of a B. */
function eachRun(tensors: Tensors, visit: (start: number, end: number) => void): void {
  let start = 0
  for (const { name, shape } of tensors) {
    const [rows, columns] = shape as [number, number]
    const length = rankAxis(name) === 0 ? rows * columns : columns
    for (const end = start + rows * columns; start < end; start += length) visit(start, start + length)
  }
}
