import { sequenceLoss } from '../compute/decoder/sequence-loss.ts'
import { MurmurError } from '../core/errors.ts'
import { heldOutText } from '../peer/language-model/held-out-text.ts'
import type { LanguageModel } from '../pretrained/language-model.ts'
import type { ComputeOptions } from './compute-options.ts'
import { openDecoder } from './open-decoder.ts'

interface EvaluateTextOptions extends ComputeOptions {
  data?: string[]
  batches?: number
}

/** How well a model predicts a text. */
interface TextEvaluation {
  /** Mean, in nats per token. */
  loss: number
  tokens: number
  bytesPerToken: number
}

/** Measures a model that has no run, and so no validation set, on a text. @throws MurmurError `USAGE`; see `heldOutText` */
export async function evaluateText(
  model: LanguageModel & { path: string },
  options: EvaluateTextOptions,
  signal: AbortSignal,
): Promise<TextEvaluation> {
  requireFollowed(options)
  const { threads, data, batches } = options
  const { sequences } = await heldOutText(model, data, batches)
  const decoder = await openDecoder(model, Math.max(...sequences.map(({ length }) => length)), threads)
  try {
    const loss = await sequenceLoss(decoder, sequences, signal)
    const predicted = sequences.map(sequence => sequence.subarray(1))
    const tokens = predicted.reduce((sum, { length }) => sum + length, 0)
    const bytes = predicted.reduce((sum, sequence) => sum + model.tokenizer.byteLength(sequence), 0)
    return { loss, tokens, bytesPerToken: bytes / tokens }
  } finally {
    await decoder.close()
  }
}

/** @throws MurmurError `USAGE` for options that concern the training graph: without one they would have no effect */
function requireFollowed({ backend, precision, memory }: ComputeOptions): void {
  const refuse = (expected: string, got: string) => {
    const message = `Expected ${expected} for a model that was not trained here, got ${got}`
    throw new MurmurError({ code: 'USAGE', message })
  }
  if (backend !== 'auto' && backend !== 'cpu') refuse('--backend cpu', backend)
  if (precision !== 'float32') refuse('--precision float32', precision)
  if (memory !== undefined) refuse('no --memory', `${memory} bytes`)
}
