import { sequenceLoss } from '../compute/decoder/sequence-loss.ts'
import type { WeightFormat } from '../compute/decoder/weight-format.ts'
import { heldOutText } from '../peer/language-model/held-out-text.ts'
import type { OpenedLanguageModel } from '../peer/language-model/open-language-model.ts'
import { readGgufParameters } from '../pretrained/gguf/open-gguf.ts'
import { planGguf } from '../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../pretrained/gguf/write-gguf.ts'
import { openDecoder } from './open-decoder.ts'

interface QuantizeInit {
  /** The GGUF file to write. */
  path: string
  weights: WeightFormat
  /** Text to measure the loss on. @default see `heldOutText` */
  data?: readonly string[] | undefined
  /** @param done part of the measurement */
  onProgress(phase: Phase, done: number): void
  onWarning?(message: string): void
}

type Phase = 'before' | 'after'

export interface QuantizedModel {
  path: string
  weights: WeightFormat
  /** Of the parameters: in float32, and in the file. */
  bytes: Readonly<Record<Phase, number>>
  /** Nats per token. */
  loss: Readonly<Record<Phase | 'difference', number>>
  text: string
  tokens: number
}

/**
 * Writes a model with integer weights, and measures it before and after on the same text. `model` has the file's parameters then.
 * @throws MurmurError see `planGguf`, `heldOutText` and `writeGguf`; the signal's reason
 */
export async function quantizeModel(
  model: OpenedLanguageModel,
  { path, weights, data, onProgress, onWarning }: QuantizeInit,
  signal: AbortSignal,
): Promise<QuantizedModel> {
  const planned = await planGguf(model, weights)
  for (const warning of planned.warnings) onWarning?.(warning)
  const text = await heldOutText(model, data)
  const decoder = await openDecoder(model, Math.max(...text.sequences.map(({ length }) => length)))
  const measure = (phase: Phase) => sequenceLoss(decoder, text.sequences, signal, done => onProgress(phase, done))
  try {
    const before = await measure('before')
    await writeGguf(path, planned, signal)
    await readGgufParameters(path, model.memory) // the decoder reads them where they are
    const after = await measure('after')
    return {
      path,
      weights,
      bytes: { before: model.memory.parameters.byteLength, after: planned.bytes },
      loss: { before, after, difference: after - before },
      text: text.source,
      tokens: text.tokens,
    }
  } finally {
    await decoder.close()
  }
}
