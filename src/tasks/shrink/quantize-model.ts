import { sequenceLoss } from '../../compute/decoder/sequence-loss.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { fakeQuantize } from '../../compute/weights/fake-quantize.ts'
import { readGgufParameters } from '../../pretrained/gguf/open-gguf.ts'
import { planGguf } from '../../pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../pretrained/gguf/write-gguf.ts'
import { heldOutText } from '../../run/model/held-out-text.ts'
import type { OpenedLanguageModel } from '../../run/model/open-language-model.ts'
import { openDecoder } from '../models/open-scorer.ts'
import type { AwareTraining, TrainingPlanInit } from './aware-training.ts'
import type { TrainInPlaceInit } from './retrain-model.ts'

interface QuantizeInit extends TrainingPlanInit, Omit<TrainInPlaceInit, 'directory' | 'onProgress'> {
  /** The GGUF file to write. */
  path: string
  /** Reports progress. @param done the share of the task that is done, from 0 to 1 */
  onProgress(task: string, done: number): void
}

type Phase = 'before' | 'after'

export interface QuantizedModel {
  path: string
  weights: WeightFormat
  /** The size of the parameters: before in float32, and after in the file. */
  bytes: Readonly<Record<Phase, number>>
  /** The loss, in nats per token. */
  loss: Readonly<Record<Phase | 'difference', number>>
  text: string
  tokens: number
  /** The quantization-aware training, if any. `roundedLoss` is what `loss.after` would have been without it. */
  training?: { steps: number; learningRate: number; roundedLoss: number }
}

/**
 * Writes a model with integer weights, and measures it before and after on the same text. Afterwards, `model` holds the
 * file's rounded parameters.
 * @throws MurmurError see `planGguf`, `heldOutText`, `openAwareTraining` and `writeGguf`; the signal's reason
 */
export async function quantizeModel(
  model: OpenedLanguageModel,
  init: QuantizeInit,
  signal: AbortSignal,
): Promise<QuantizedModel> {
  const { path, weights, steps, onProgress } = init
  const { memory } = model
  const planned = await planGguf(model, weights) // like the decoder, it reads the parameters where they are
  for (const warning of planned.warnings) init.onWarning?.(warning)
  const { aware, examples, text } = await prepare(model, init, signal)
  const decoder = await openDecoder(model, Math.max(...examples.map(({ tokens }) => tokens.length)), init.threads)
  const measure = (phase: string): Promise<number> =>
    sequenceLoss(decoder, examples, signal, done => onProgress(`measuring the loss ${phase}`, done))
  try {
    const before = await measure('before')
    const write = async (): Promise<number> => {
      await writeGguf(path, planned, signal)
      await readGgufParameters(path, memory)
      return await measure('after')
    }
    let training: QuantizedModel['training']
    const original = aware && memory.parameters.slice()
    if (aware) {
      fakeQuantize(model.model, weights, memory, memory)
      training = { steps, learningRate: aware.learningRate, roundedLoss: await measure('of rounding alone') }
      onProgress('training', 0)
      await aware.train({ ...init, onProgress: step => onProgress(`training, step ${step} of ${steps}`, step / steps) })
    }
    let after = await write()
    if (original && training && !(after <= training.roundedLoss)) {
      init.onWarning?.(
        `Training did worse than rounding alone, so the file is only rounded: try a --learning-rate below ${training.learningRate}`,
      )
      memory.parameters.set(original)
      after = await write()
    }
    await aware?.remove()
    return {
      path,
      weights,
      bytes: { before: memory.parameters.byteLength, after: planned.bytes },
      loss: { before, after, difference: after - before },
      text,
      tokens: examples.flatMap(({ trained }) => trained.slice(1)).filter(Boolean).length,
      ...(training && { training }),
    }
  } finally {
    await decoder.close()
  }
}

/** Opens the quantization-aware training, if there are steps, and chooses the examples to measure on. */
async function prepare(
  model: OpenedLanguageModel,
  init: QuantizeInit,
  signal: AbortSignal,
): Promise<{ aware?: AwareTraining; examples: AwareTraining['validation']; text: string }> {
  if (init.steps === 0) {
    const { scored, source } = await heldOutText(model, init.data)
    return { examples: scored, text: source }
  }
  init.onProgress('preparing the teacher and the data', 0)
  const { openAwareTraining } = await import('./aware-training.ts')
  const aware = await openAwareTraining(model, `${init.path}.training`, init, signal)
  const source = init.data?.join(', ') ?? (model.run ? "the run's data" : 'Moby-Dick')
  return { aware, examples: aware.validation, text: `the held-out part of ${source}` }
}
