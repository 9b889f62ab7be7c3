import { decoderGraph, names } from '../../../src/compute/decoder/decoder-graph.ts'
import { Embedding } from '../../../src/compute/decoder/embedding.ts'
import { LiveWeights } from '../../../src/compute/decoder/graph-weights.ts'
import { KeyValueMemory } from '../../../src/compute/decoder/key-value-memory.ts'
import { QuantizedWeights } from '../../../src/compute/decoder/quantized-weights.ts'
import { rotaryInputs } from '../../../src/compute/decoder/rotary-inputs.ts'
import { ModelSession } from '../../../src/compute/engine/model-session.ts'
import type { Pass } from '../../inference/timed-passes.ts'
import type { Model, Sparsifier } from './sparse-weights.ts'
import type { Format } from './unit-rows.ts'

export const CONTEXT = 256

export interface SparseDecoder extends AsyncDisposable {
  /** @returns the logits after each token */
  run(pass: Pass): Promise<Float32Array>
}

/** The decoder's graph for one sequence on one thread; dense without a sparsifier. */
export async function openDecoder(
  { network, memory }: Model,
  format: Format,
  sparsifier?: Sparsifier,
): Promise<SparseDecoder> {
  const { width, vocabulary } = network
  const dense = format === 'int8' ? new QuantizedWeights(memory, 8) : new LiveWeights(memory)
  const multiply = sparsifier?.(dense) ?? dense.multiply.bind(dense)
  const weights = { roundsAlike: false, vector: dense.vector.bind(dense), multiply }
  const session = await ModelSession.open(decoderGraph(network, weights, CONTEXT, 'logits'), 1)
  const embedding = new Embedding(network, memory, true)
  const cache = new KeyValueMemory(network, 1, CONTEXT).of(0, 1)
  const present = session.place(cache.map(part => [names.present(part.kind, part.block), part]))
  const fixed = session.place([
    ...(dense instanceof LiveWeights ? dense.inputs : []),
    ...rotaryInputs(network, CONTEXT),
    ...cache.map(part => [names.past(part.kind, part.block), part] as const),
  ])
  return {
    async run({ past, tokens }) {
      const { length } = tokens
      const embedded = new Float32Array(length * width)
      for (const [i, token] of tokens.entries()) embedding.write(token, past + i, embedded.subarray(i * width))
      const inputs = session.place([
        [names.embedded, { values: embedded, shape: [1, length, width] }],
        [names.wanted, { values: Int32Array.from(tokens.keys()), shape: [length] }],
        [names.last, { values: Int32Array.of(past + length - 1), shape: [1] }],
        [names.longest, { values: Int32Array.of(past + length), shape: [] }],
      ])
      const logits = new Float32Array(length * vocabulary)
      const result = session.place([[names.result, { values: logits, shape: [1, length, vocabulary] }]])
      await session.run({ ...fixed, ...inputs }, { ...present, ...result })
      return logits
    },
    [Symbol.asyncDispose]: () => session.release(),
  }
}
