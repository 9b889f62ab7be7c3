import { openGenerator } from '../../compute/decoder/open-generator.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { calibrate } from '../../compute/generate/calibrate.ts'
import type { ConfidenceCurve } from '../../compute/generate/confidence.ts'
import type { LanguageModel } from '../../pretrained/language-model.ts'

interface MeasureConfidenceInit {
  weights: WeightFormat
  threads: number
  /** Tokens of texts that neither model learns from. */
  sequences: readonly Int32Array[]
}

/** The tokens of each prompt and its answer together, if the model's context has room for so many. */
const LONGEST = 96

/** The number of answers that are generated at a time. */
const TOGETHER = 8

/**
 * Calibrates a pruned model's confidence: it generates text, and the whole model checks each token. A server uses the
 * curve to decide when to escalate a request.
 * @throws MurmurError see `openGenerator`; the signal's reason
 */
export async function measureConfidence(
  smaller: LanguageModel,
  whole: LanguageModel,
  { sequences, ...init }: MeasureConfidenceInit,
  signal: AbortSignal,
): Promise<ConfidenceCurve> {
  const context = Math.min(LONGEST, smaller.model.context)
  const count = Math.floor(context / 3)
  const longest = Math.max(...sequences.map(tokens => tokens.length))
  // If all examples are shorter than a prompt, they are halved, because nothing follows a whole one.
  const length = longest < context - count ? Math.ceil(longest / 2) : context - count
  const prompts = sequences.flatMap(tokens =>
    Array.from({ length: Math.floor(tokens.length / length) }, (_, i) => [
      ...tokens.subarray(i * length, (i + 1) * length),
    ]),
  )
  const room = { ...init, sequences: TOGETHER, context, signal }
  await using opened = new AsyncDisposableStack()
  const open = async (model: LanguageModel) => {
    const generator = await openGenerator(model, room)
    opened.defer(() => generator.close())
    return generator
  }
  return await calibrate(await open(smaller), await open(whole), { prompts, count, ends: smaller.ends }, signal)
}
