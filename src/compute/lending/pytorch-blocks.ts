import type { BlockStep, LentBlocks } from '../../core/model/lent-blocks.ts'
import type { StepDecoder } from '../decoder/cached-generator.ts'
import type { DecoderStep } from '../decoder/decoder.ts'
import type { PythonWorker } from '../pytorch/python-worker.ts'

/**
 * Computes blocks in a Python worker that has loaded a later pipeline stage for generation, and holds their KV caches.
 */
export class PytorchBlocks implements LentBlocks {
  readonly #worker: PythonWorker

  constructor(worker: PythonWorker) {
    this.#worker = worker
  }

  async run({ first, lengths, states }: BlockStep): Promise<Float32Array> {
    return (await this.#worker.request('extend', { first, lengths }, { values: states })).values
  }

  async close(): Promise<void> {
    await this.#worker.close()
  }
}

interface FirstStageInit extends Pick<StepDecoder, 'context' | 'vocabulary' | 'sequences'> {
  /** The number of values of a hidden state. */
  width: number
}

/**
 * Returns a decoder whose Python worker has the embedding, the first blocks and the head, while `later` computes the
 * other blocks.
 */
export function firstStageDecoder(
  worker: PythonWorker,
  later: LentBlocks,
  { width, ...sizes }: FirstStageInit,
): StepDecoder {
  return {
    ...sizes,
    textContext: sizes.context,
    shortestPiece: 1,
    canCopy: false,
    async run({ first, lengths, tokens, wanted }: DecoderStep): Promise<Float32Array> {
      const { values } = await worker.request('extend', { first, lengths, tokens: [...tokens] })
      const states = await later.run({ first, lengths, states: values })
      const added = tokens.length / lengths.length
      const rows = lengths.flatMap((_, i) => Array.from(wanted ?? [added - 1], position => i * added + position))
      const picked = new Float32Array(rows.length * width)
      for (const [i, row] of rows.entries()) picked.set(states.subarray(row * width, (row + 1) * width), i * width)
      return (await worker.request('logits', {}, { values: picked })).values
    },
    softPromptOf: () => undefined,
    close: () => worker.close(),
  }
}
