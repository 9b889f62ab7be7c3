import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import type { Clock } from '../../core/time/clock.ts'
import { batchWeight } from '../data/batch-weight.ts'
import { answersOf } from '../data/examples/answers.ts'
import { exampleBatch, examplesIn, trainedTokens } from '../data/examples/example-batch.ts'
import { type Batch, type MeasureInit, type Measurement, meanMeasurement } from '../engine/engine.ts'
import type { Replica } from '../replica/replica.ts'
import type { SiteExpert } from '../replica/site-expert.ts'
import type { LabelCheck, PredictedAnswer } from './foreign-labels.ts'
import type { EvaluateInit, Evaluation } from './trainer.ts'

export interface ValidationSetComponents {
  clock: Clock
  replica: Replica
  validation: readonly Batch[]
  /** Validation examples with answers, each as a batch. Those of `validation` come first. */
  answers?: readonly Batch[] | undefined
  checkLabels?: LabelCheck | undefined
  /** The site's pinned expert that `replica` computes with, if any. */
  expert?: SiteExpert | undefined
}

/**
 * Evaluates a replica on the validation data. Results for examples are cached while the parameters stay the same,
 * because the loss curve and the report both ask about the first and the last model.
 */
export class ValidationSet {
  readonly #c: ValidationSetComponents
  readonly #tokensPerStep: number
  #known = { model: '', batches: new WeakMap<Batch, Measurement>() }

  constructor(components: ValidationSetComponents, tokensPerStep: number) {
    const { replica, validation } = components
    const together = validation[0]?.sizes && replica.scoredTogether
    this.#c = together ? { ...components, validation: regrouped(validation, together) } : components
    this.#tokensPerStep = tokensPerStep
  }

  async evaluate(init: EvaluateInit, signal?: AbortSignal): Promise<Omit<Evaluation, 'step'>> {
    const { validation, answers, checkLabels } = this.#c
    const model = answers ? this.#identify() : ''
    if (!model || model !== this.#known.model) this.#known = { model, batches: new WeakMap() }
    const asked = init.answers ? answers?.slice(0, init.answers) : undefined
    const batches =
      asked && (await this.#measure(validation[0]!, signal)).best ? this.#batched(asked) : (asked ?? validation)
    const parts: Measurement[] = []
    // The report has the scores of the answers or, for data without any, those of a validation.
    const isExact = asked !== undefined || !answers
    for (const batch of batches) parts.push(await this.#measure(batch, signal, { isExact }))
    const weights = batches.map(batch => batchWeight(batch, this.#tokensPerStep))
    const tokens = Math.round(weights.reduce((sum, weight) => sum + weight, 0) * this.#tokensPerStep)
    const { loss, metrics, best } = meanMeasurement(parts, weights)
    const predicted = best && predictions(batches, best)
    const foreignLabels = predicted && checkLabels?.(predicted.flat())
    const evaluation = { loss, metrics, tokens, ...(foreignLabels && { foreignLabels }) }
    if (!asked || metrics.accuracy === undefined) return evaluation
    // Greedy decoding gives an answer's tokens exactly if each is the most probable after those before it, so no decoder is needed.
    const exact =
      predicted?.filter(turns => turns.every(turn => turn.answer.join() === turn.best.join())) ??
      parts.filter((part, i) => (1 - part.metrics.accuracy!) * trainedTokens(batches[i]!)!.length < 0.5)
    return { ...evaluation, metrics: { ...metrics, exactMatch: exact.length / asked.length }, count: asked.length }
  }

  /** Returns a text that changes with the model; it is empty where that cannot be told. */
  #identify(): string {
    const { replica, expert } = this.#c
    const { changes, parameters } = replica
    if (changes !== undefined) return `${changes} ${expert?.isLeftOut}`
    if (!parameters) return ''
    const vectors = expert && !expert.isLeftOut ? [parameters, expert.parameters] : [parameters]
    return vectors.map(values => sha256Of(rawBytes(values))).join('')
  }

  async #measure(batch: Batch, signal?: AbortSignal, init?: MeasureInit): Promise<Measurement> {
    const { replica, clock } = this.#c
    signal?.throwIfAborted()
    const measured = this.#known.batches.get(batch) ?? (await replica.evaluate(batch, init).finally(() => clock.turn()))
    // Only whole models report `best`, so only they are cached. The loss of a stage also depends on other peers'
    // parameters.
    if (measured.best) this.#known.batches.set(batch, measured)
    return measured
  }

  #batched(answers: readonly Batch[]): Batch[] {
    const { validation, replica } = this.#c
    const size = replica.scoredTogether ?? validation[0]!.sizes!.length
    return Array.from({ length: Math.ceil(answers.length / size) }, (_, i) => {
      const some = answers.slice(i * size, (i + 1) * size)
      return validation[i]?.sizes?.length === some.length ? validation[i] : exampleBatch(some.flatMap(examplesIn))
    })
  }
}

/** Puts the examples of some batches into batches of another size. */
function regrouped(batches: readonly Batch[], size: number): Batch[] {
  const examples = batches.flatMap(examplesIn)
  const count = Math.ceil(examples.length / size)
  return Array.from({ length: count }, (_, i) => exampleBatch(examples.slice(i * size, (i + 1) * size)))
}

/** Returns for each example its answers, each with the tokens that the model predicted in its place. */
function predictions(batches: readonly Batch[], best: readonly number[]): PredictedAnswer[][] {
  let end = 0
  return batches.flatMap(examplesIn).map(example =>
    answersOf(example).map(({ answer }) => {
      end += answer.length
      return { answer, best: best.slice(end - answer.length, end) }
    }),
  )
}
