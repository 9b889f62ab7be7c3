import type { Trainer } from '../../../compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../../compute/trainer/trainer-config.ts'
import { workerTrainer } from '../../../compute/trainer/worker-trainer.ts'
import { type Telemetry, warn } from '../../../core/events/telemetry.ts'
import { isExpert, splitIndexOf, trainedShards } from '../../../core/model/shard-layout.ts'
import { systemClock } from '../../../core/time/clock.ts'
import { tokenisingReport } from './tokenising-report.ts'

/**
 * Opens the built-in trainer in a thread of its own, and records its description and warnings. An adapter's trainer
 * also gets the means to judge long answers for the report.
 * @throws MurmurError see `workerTrainer`
 */
export async function openTrainer(config: TrainerConfig, telemetry: Telemetry, signal: AbortSignal): Promise<Trainer> {
  const trainer = await workerTrainer(config, {
    signal,
    onTokenising: tokenisingReport(telemetry, systemClock),
    onNotice: ({ message }) => warn(telemetry, 'backend-fallback', message),
  })
  const { layout, description } = trainer
  const { trains } = config.own
  const shards = trains ? trainedShards(layout, trains) : layout.shards.map(({ name }) => name)
  const { backend, threads, tokensPerStep, memory, privacyWarning } = description
  telemetry.record({ type: 'state', state: 'starting', detail: describe(trainer, shards) })
  telemetry.record({
    type: 'trainer',
    backend,
    threads,
    tokensPerStep,
    parameters: layout.length,
    shards,
    ...(memory && { memory: memory.summary }),
  })
  if (memory?.warning) warn(telemetry, 'memory-limit', memory.warning)
  for (const message of description.dataWarnings ?? []) warn(telemetry, 'data-skipped', message)
  if (privacyWarning) warn(telemetry, 'privacy-noise', privacyWarning)
  const { messagesDiffer, ...prompt } = description.prompt ?? {}
  if (messagesDiffer)
    warn(
      telemetry,
      'system-messages-differ',
      'The examples have different system messages, so none becomes the default: requests to this model must bring theirs',
    )
  Object.assign(trainer, prompt)
  if (!description.hasLongAnswers || config.model.kind !== 'adapter' || config.division) return trainer
  const { answerJudge } = await import('../../training/report/judge-answers.ts')
  return Object.assign(trainer, { judgeAnswers: answerJudge(config, trainer, systemClock) })
}

function describe({ description, layout, expert }: Trainer, shards: readonly string[]): string {
  const { backend, threads, data, privacy } = description
  const cores = navigator.hardwareConcurrency
  const parts = shards.filter(name => isExpert(name) || splitIndexOf(name) !== undefined)
  if (expert) parts.push('as many in an expert that stays at this site')
  const hosted = parts.length > 0 ? ` with ${parts.join(', ')}` : ''
  const noise = privacy
    ? `; noise ${privacy.noise.toPrecision(3)} for epsilon ${privacy.epsilon} on ${privacy.examples} examples`
    : ''
  return `${layout.length} parameters${hosted} on ${backend}, ${threads} thread${threads === 1 ? '' : 's'} of ${cores} cores; ${data}${noise}`
}
