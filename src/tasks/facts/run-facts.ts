import { existsSync } from 'node:fs'
import { hubNameOf } from '../../pretrained/locate-model.ts'
import { runPaths } from '../../run/checkpoint/run-directory.ts'
import { readEvents } from '../../run/records/read-events.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'

/** Returns a base model's name without its folders, which may name a person. */
const baseName = (file: string): string => hubNameOf(file)?.repository ?? file.split(/[\\/]/).findLast(Boolean) ?? ''

/** Returns the settings of a run that may be published: no paths, column names or system prompt. */
export function runFacts(
  run: RunSpecification,
  algorithms: string = run.averaging.algorithm,
): [name: string, value: string][] {
  const { model, base, optimizer, schedule, batch, seed } = run
  const adapter =
    model.kind === 'adapter' &&
    (model.virtualTokens
      ? `prompt tuning, ${model.virtualTokens} virtual tokens`
      : `LoRA, rank ${model.rank}, alpha ${model.alpha}${model.expert ? ', with an expert at each site' : ''}`)
  // Muon leaves all tensors of an adapter to AdamW.
  const update = adapter && optimizer.kind === 'muon' ? 'adamw' : optimizer.kind
  const facts = {
    'Base model': base && baseName(base.file),
    Method:
      adapter ||
      (model.kind === 'external'
        ? "the sites' own training loops"
        : `all weights of ${model.kind === 'mlp' ? 'an' : 'a'} ${model.kind}`),
    ...(model.kind !== 'external' && {
      Optimizer: `${update}, learning rate ${optimizer.learningRate}, ${schedule.kind} schedule`,
      'Batch size': `${batch}`,
      Seed: `${seed}`,
    }),
    Averaging: algorithms,
  }
  return Object.entries(facts).flatMap(([name, value]) => (value ? [[name, value]] : []))
}

export interface RunTimes {
  /** This site's name. */
  site: string | undefined
  /** The time of the report, in milliseconds since the Unix epoch. */
  ended: number
  /** The milliseconds from this site's first start to the report, with waits and interruptions. */
  ms: number
  /** The mean milliseconds of a step, without waits; 0 at a site that made none. */
  stepMs: number
}

/**
 * Reads a run's times from the event log. Returns undefined if the log has no report about the model with this hash.
 */
export async function runTimes(directory: string, model: string, signal: AbortSignal): Promise<RunTimes | undefined> {
  const { events } = runPaths(directory)
  let began = Infinity
  let steps = 0
  let stepMs = 0
  let site: string | undefined
  for await (const event of existsSync(events) ? readEvents(events, signal) : []) {
    began = Math.min(began, event.time)
    if (event.type === 'peer') site = event.name
    if (event.type === 'step') {
      const { merged = 1 } = event
      steps += merged
      stepMs += (merged * (event.stepMs - stepMs)) / steps
    }
    if (event.type === 'report' && event.model === model)
      return { site, ended: event.time, ms: event.time - began, stepMs }
  }
  return undefined
}
