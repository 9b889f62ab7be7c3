import { availableParallelism } from 'node:os'
import { isDeepStrictEqual } from 'node:util'
import { openTokenizer } from '../../compute/data/tokenizers/open-tokenizer.ts'
import { parseTokenizer } from '../../compute/data/tokenizers/parse-tokenizer.ts'
import { mixtureOf, transformerOf } from '../../compute/models/registry.ts'
import type { TransformerInit } from '../../compute/models/transformer.ts'
import { usage } from '../../core/errors.ts'
import { type Plan, type PlanInit, planForms } from '../../experiment/plan/plan-forms.ts'
import { timeParts } from '../../experiment/plan/time-parts.ts'
import { loadSpecification } from '../../run/specification/load.ts'
import { locateFiles } from '../../run/specification/locate-files.ts'
import type { Override } from '../../run/specification/overrides.ts'
import { parseSpecification } from '../../run/specification/parse.ts'
import { requireRoom } from '../../run/specification/peer-limit.ts'
import { resolveDefaults } from '../../run/specification/resolve-defaults.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { stageSettings } from '../../run/specification/stage-settings.ts'
import type { TaskContext } from '../context.ts'
import { formatBytes } from '../format.ts'
import { stalenessText } from '../staleness-text.ts'
import { type FoundSwarm, findSwarm, plannedLinks, plannedPeers, type TimedModel } from './described-peers.ts'
import { type FineTuningPlan, type PlanOptions, planFineTuning } from './plan-fine-tuning.ts'
import { type GenerationPlan, isPretrained, planModel } from './plan-model.ts'
import { planStages, type StagesPlan } from './plan-stages.ts'

/** Each kind of plan has its `figures`, and an `obstacle` if the machines cannot run it at all. */
export type RunPlan = (LayoutPlan | FineTuningPlan | StagesPlan | GenerationPlan) & { obstacle?: string | undefined }

interface LayoutPlan {
  kind: 'layouts'
  figures: Plan & Pick<PlanInit, 'peers' | 'links'>
  notes: string[]
}

/**
 * Estimates what a run or a model would cost. Nothing is trained.
 * @param run a run.yaml, an invitation, a peer's directory or a pretrained model
 */
export async function planRun(context: TaskContext, run: string | undefined, options: PlanOptions): Promise<RunPlan> {
  if (run !== undefined && (await isPretrained(run))) return await planModel(context, run, options)
  const swarm = await findSwarm(run, context.signal)
  const specification = await plannedSpecification(run, swarm, options.overrides, context)
  requireRoom(specification, options.peers ?? options.speeds?.length ?? 1)
  const isSecure = 'secure' in specification.averaging && specification.averaging.secure
  if (isSecure && swarm) context.output.warn('This plan leaves out secure aggregation: for its cost, pass the run.yaml')
  if ((specification.base || isSecure) && !swarm) return await planFineTuning(context, run, options)
  if (specification.base && specification.stages) return await planStages(context, specification, options, { swarm })
  if (options.data || options.validation || options.backend)
    context.output.warn('--data, --validation and --backend have no effect without a base')
  return await planLayouts(context, specification, swarm, options)
}

/** Compares full replicas, experts, stages and slices of a transformer that is trained from scratch. */
async function planLayouts(
  context: TaskContext,
  specification: RunSpecification,
  swarm: FoundSwarm | undefined,
  options: PlanOptions,
): Promise<RunPlan> {
  const { batch, optimizer, averaging } = specification
  const model = await languageModel(specification, swarm?.tokenizer)
  const { threads = availableParallelism() } = options
  context.output.line('Timing the parts of the model on this machine')
  const times = await timeParts(model, batch, threads)
  const every = averaging.algorithm === 'none' || averaging.every === 'auto' ? USUAL_PERIOD : averaging.every
  const peers = plannedPeers(options, swarm && { ...swarm, ...(await timedModel(swarm, { model, times }, threads)) })
  const links = plannedLinks(options, swarm)
  const staged =
    swarm && specification.stages ? specification : resolveDefaults({ ...specification, stages: 2 }, { start: {} })
  const init: PlanInit = {
    pipeline: stageSettings(staged),
    model,
    mixture: mixtureOf(specification.model),
    batch,
    optimizer,
    every,
    peers,
    links,
    times,
  }
  const planned = await planForms(init)
  const pipelines = planned.forms.filter(({ form }) => form.startsWith('stages'))
  const notes = [...planned.notes, ...pipelines.map(({ form, choice }) => `${form}: ${stalenessText(staged, choice)}`)]
  const plan = { kind: 'layouts', figures: { peers, links, ...planned }, notes } as const
  if (planned.chosen !== null) return plan
  const least = formatBytes(Math.min(...planned.forms.map(form => form.memory)))
  const given = formatBytes(Math.min(...peers.map(({ memory }) => memory)))
  const advice = peers.length <= model.layers ? ': with more peers, the model can be split into more stages' : ''
  return {
    ...plan,
    obstacle: `Expected --memory of at least ${least}, which the smallest layout needs, got ${given}${advice}`,
  }
}

/** The local steps between two exchanges that a plan assumes, if the run names no fixed period. */
const USUAL_PERIOD = 20

/** Returns the specification of a file or of a running swarm, with the user's changes. */
async function plannedSpecification(
  run: string | undefined,
  swarm: FoundSwarm | undefined,
  overrides: readonly Override[],
  { output }: TaskContext,
): Promise<RunSpecification> {
  if (!swarm) {
    return locateFiles((await loadSpecification(run, { overrides })).specification, { path: run, overrides }, output)
  }
  return parseSpecification(JSON.stringify(swarm.specification), { overrides })
}

/** Times the model that the swarm is training on this machine. The peers' reported speeds refer to that model. */
async function timedModel(
  { specification, tokenizer }: FoundSwarm,
  planned: TimedModel,
  threads: number,
): Promise<TimedModel> {
  const model = await languageModel(specification, tokenizer)
  if (isDeepStrictEqual(model, planned.model)) return planned
  return { model, times: await timeParts(model, specification.batch, threads) }
}

/**
 * Returns the settings of the run's transformer, without experts.
 * @param file the contents of the tokenizer file, if the specification comes from a swarm
 */
async function languageModel({ model, data }: RunSpecification, file?: Uint8Array): Promise<TransformerInit> {
  const transformer = transformerOf(model)
  if (!transformer || data.kind !== 'text')
    throw usage(`Expected a run with model.kind gpt or llama, which can be divided, got ${model.kind}`)
  const isFetched = file && data.tokenizer.kind === 'file' && data.tokenizer.sha256 !== ''
  const { vocabulary } = isFetched
    ? await parseTokenizer(file, "the run's tokenizer")
    : await openTokenizer(data.tokenizer, process.cwd())
  return { ...transformer, ...(transformer.kind === 'gpt' && { experts: undefined, route: undefined }), vocabulary }
}
