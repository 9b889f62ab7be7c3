import { answersOf } from '../../../compute/data/examples/answers.ts'
import { examplesIn } from '../../../compute/data/examples/example-batch.ts'
import { batchedSequences } from '../../../compute/decoder/batched-sequences.ts'
import {
  answerContext,
  answerMetrics,
  answersTogether,
  type GeneratedAnswer,
  generateAnswers,
  MOST_GENERATED,
} from '../../../compute/generate/generated-answers.ts'
import { openPartition } from '../../../compute/trainer/open-run.ts'
import type { Trainer } from '../../../compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../../compute/trainer/trainer-config.ts'
import { isErrorCode } from '../../../core/errors.ts'
import type { Clock } from '../../../core/time/clock.ts'
import { settledDeadline } from '../../../core/time/deadline.ts'
import { followTraining, trainedLanguageModel } from '../../../run/model/trained-language-model.ts'
import type { JudgeAnswers } from './scorecard.ts'

/** Roughly the bytes that a base in int8 takes for each parameter, with its KV cache and buffers. */
const BYTES_PER_PARAMETER = 2

/** The number of answers in a batch. Each has its own copy of the adapter. */
const SEQUENCES = 8

/**
 * Returns the function that generates answers to validation prompts, and scores them for the report. A trainer cannot
 * generate, so that function opens the base beside it, as `--serve` does.
 */
export function answerJudge(
  config: TrainerConfig,
  { layout, description, expert }: Trainer,
  clock: Pick<Clock, 'sleep'>,
): JudgeAnswers {
  const backend = description.backend === 'pytorch' ? 'pytorch' : 'cpu'
  const { memory } = config.own.compute
  const fits = (parameters: number): boolean =>
    memory === undefined ||
    (backend === 'cpu' && process.memoryUsage.rss() + BYTES_PER_PARAMETER * parameters <= memory)

  /** Yields all adapters' answers to one prompt after the other. */
  async function* answer(
    ...[adapters, { specification, most }, signal]: Parameters<JudgeAnswers>
  ): AsyncGenerator<GeneratedAnswer[]> {
    let current = adapters[0]!
    const snapshot: Trainer['snapshot'] = async (_, into) => {
      into.set(current)
      return { step: 0, waitedMs: 0 }
    }
    // The first adapter is the final one, and any other is the starting one.
    const site = expert && { expert: { read: () => expert.read(current === adapters[0] ? 'now' : 'first') } }
    const model = await trainedLanguageModel({ specification, trainer: { layout, snapshot } }, site)
    if (!fits(model.memory.layout.length)) return
    const data = await openPartition(config, 0, { signal })
    data.train.close()
    const examples = data.answers!.slice(0, Math.min(most, MOST_GENERATED)).flatMap(examplesIn)
    const context = Math.min(model.model.context, Math.max(...examples.map(answerContext)))
    const sequences = memory === undefined ? batchedSequences(model, context, Math.min(SEQUENCES, examples.length)) : 1
    const generator = await followTraining(model, { backend, threads: description.threads, context, sequences, signal })
    try {
      // The deadline discards a whole batch, so the first ones are small, unless a GPU needs no longer for many.
      const full = answersTogether(generator, sequences)
      for (let size = generator.greedyTokens ? full : 1; examples.length > 0; size = Math.min(full, 2 * size)) {
        const wanted = examples.splice(0, size).map(example => answersOf(example).at(-1)!)
        const answers: GeneratedAnswer[][] = []
        for (current of adapters) answers.push(await generateAnswers({ ...model, generator }, wanted, signal))
        yield* wanted.map((_, i) => answers.map(each => each[i]!))
      }
    } finally {
      await generator.close()
    }
  }

  return async (adapters, init, signal) => {
    const rows: GeneratedAnswer[][] = []
    await settledDeadline(clock, init.ms, 'generating answers', signal, async inner => {
      for await (const row of answer(adapters, init, inner)) rows.push(row)
    }).catch((error: unknown) => {
      if (!isErrorCode(error, 'TIMED_OUT')) throw error
    })
    return adapters.map((_, i) => ({ generated: rows.length, metrics: answerMetrics(rows.map(row => row[i]!)) }))
  }
}
