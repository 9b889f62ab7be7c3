import { roundBlocks } from '../decoder/weight-blocks.ts'
import type { WeightFormat } from '../decoder/weight-format.ts'
import type { Model } from '../models/model.ts'
import { type ModelMemory, tensorOf } from '../models/model-memory.ts'
import { formatNumbers } from './block-formats.ts'
import { StoredRows } from './row-order.ts'
import { tensorFormat } from './tensor-format.ts'

/**
 * For each format, a function that rounds a row in place as encoding and decoding would. Really packing the codes would
 * take as long as a training step.
 */
const roundings: Readonly<Record<number, (row: Float32Array) => void>> = {
  [formatNumbers.F32]: () => {},
  [formatNumbers.F16]: row => row.set(new Float16Array(row)),
  [formatNumbers.Q8_0]: row => roundBlocks(row, 8),
  [formatNumbers.Q4_0]: row => roundBlocks(row, 4),
}

/**
 * Fills `into`, which may be `from`, with the parameters as they would be read back from a GGUF file.
 * Quantization-aware training computes with these.
 */
export function fakeQuantize(
  model: Pick<Model, 'parameters'>,
  weights: WeightFormat,
  from: ModelMemory,
  into: ModelMemory,
): void {
  for (const { name, shape, inputsAxis } of model.parameters) {
    const round = roundings[tensorFormat(model, name, weights)]!
    // Blocks run along a layer's inputs.
    const rowsOf = (memory: ModelMemory): StoredRows =>
      inputsAxis === 0
        ? new StoredRows({ kind: 'transposed' }, shape.toReversed(), tensorOf(memory, name))
        : new StoredRows({ kind: 'same' }, shape, tensorOf(memory, name))
    const [source, target] = [rowsOf(from), rowsOf(into)]
    const row = new Float32Array(source.columns)
    for (let i = 0; i < source.rows; i++) {
      source.get(i, row)
      round(row)
      target.set(i, row)
    }
  }
}
