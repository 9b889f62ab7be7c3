import { type Command, Option } from 'commander'
import { backendChoices } from '../../compute/engine/engine.ts'
import type { TransformerInit } from '../../compute/models/transformer.ts'
import type { PlanInit } from '../../experiment/plan/plan-forms.ts'
import type { Override } from '../../run/specification/overrides.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { bytes, integer, number, numbers } from '../arguments.ts'
import { addCommand, type CommandContext, type Runner } from '../command.ts'
import { formatBytes } from '../format.ts'
import { dataOption, PRETRAINED, validationOption } from '../path-options.ts'
import type { TimedModel } from '../plan/described-peers.ts'
import type { FoundSwarm } from '../plan/find-swarm.ts'
import type { PlanOptions } from '../plan/plan-fine-tuning.ts'
import { planText } from '../plan/plan-text.ts'
import { addSettingOptions, overridesOf } from '../setting-options.ts'

export function addPlan(program: Command, run: Runner): void {
  const command = addCommand(program, {
    name: 'plan',
    summary: 'Estimate what a fine-tuning costs, or how to split a model',
    description:
      'With a base or --secure, it times a few steps on your data, and estimates duration, memory, disk and traffic. With a base and `stages`, it divides the blocks by the memory of the GPUs instead, and says whether the links are the limit.\n\nOtherwise it times one block and the head of a `gpt` or `llama` on this machine, and estimates training speed with full replicas, experts, pipeline stages and, if the round trip is under a millisecond, tensor-parallel slices. Nothing is trained. The peers of a running swarm report their memory, speed and bandwidth; options override these reports.\n\nFor a `.gguf` file, it estimates generation speed with the layers split between two machines, as with `murmur lend`.',
    examples: [
      [
        'murmur plan --base HuggingFaceTB/SmolLM2-135M-Instruct --data ours.jsonl --peers 4',
        'Estimate a fine-tuning of four sites like this one',
      ],
      ['murmur plan run.yaml --peers 4 --memory 8GB', 'Plan for four peers like this machine, with 8 GB each'],
      ['murmur plan run.yaml --speeds 1,1,0.5', 'Plan for two peers like this machine and one that is half as fast'],
      [
        'murmur plan --set model.layers=24 --set model.width=1024 --peers 8 --bandwidth 20',
        'Plan for a large model on slow links',
      ],
      ["murmur plan '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'Plan for the peers of a running swarm'],
      [
        'murmur plan runs/murmuration --set model.layers=24',
        'Plan a larger model for the swarm of a peer on this machine',
      ],
      ['murmur plan model.gguf --memory 4GB', 'Compare generation on one machine with 4 GB and on two'],
    ],
  })
    .argument(
      '[run]',
      `Run specification; for a running swarm, an invitation or the run directory of a peer; or a ${PRETRAINED}`,
    )
    .option('--peers <n>', 'Number of peers (default: 2, with --secure 4, or those of the swarm)', integer(1, 1024))
    .option('--speeds <list>', 'Speed of each peer, where this machine is 1, such as 1,1,0.5', numbers(0.001, 1000))
    .option(
      '--memory <size>',
      'Memory of each peer or its GPU, such as 8GB or 24GB,8GB (default: as reported, or what is free here)',
      text => text.split(',').map(bytes),
    )
    .option(
      '--bandwidth <Mb/s>',
      'Bandwidth of each peer, up and down (default: as measured, or 100)',
      number(0.1, 1e6),
    )
    .option('--latency <ms>', 'Latency between two peers, one way (default: as measured, or 25)', number(0, 10_000))
    .option('--threads <n>', "Compute threads (default: this machine's cores)", integer(1))
    .addOption(dataOption())
    .addOption(validationOption())
    .addOption(
      new Option('--backend <name>', 'Compute backend of a fine-tuning (default: auto)').choices(backendChoices),
    )
  addSettingOptions(command).action(run(plan))
}

async function plan(context: CommandContext, options: PlanOptions, run: string | undefined): Promise<void> {
  const { isPretrained, planModel } = await import('../plan/plan-model.ts')
  if (run !== undefined && (await isPretrained(run))) return await planModel(context, run, options)
  const { findSwarm } = await import('../plan/find-swarm.ts')
  const swarm = await findSwarm(run, context.signal)
  const specification = await plannedSpecification(run, swarm, overridesOf(options), context)
  const { requireRoom } = await import('../../run/specification/peer-limit.ts')
  requireRoom(specification, options.peers ?? options.speeds?.length ?? 1)
  const isSecure = 'secure' in specification.averaging && specification.averaging.secure
  if (isSecure && swarm) context.output.warn('This plan leaves out secure aggregation: for its cost, pass the run.yaml')
  if ((specification.base || isSecure) && !swarm) {
    const { planFineTuning } = await import('../plan/plan-fine-tuning.ts')
    return await planFineTuning(context, run, options)
  }
  if (specification.base && specification.stages) {
    const { planStages } = await import('../plan/plan-stages.ts')
    return await planStages(context, specification, options, { swarm })
  }
  if (options.data || options.validation || options.backend)
    context.output.warn('--data, --validation and --backend have no effect without a base')
  const { availableParallelism } = await import('node:os')
  const { MurmurError } = await import('../../core/errors.ts')
  const { mixtureOf } = await import('../../compute/models/registry.ts')
  const { planForms } = await import('../../experiment/plan/plan-forms.ts')
  const { timeParts } = await import('../../experiment/plan/time-parts.ts')
  const { plannedLinks, plannedPeers } = await import('../plan/described-peers.ts')
  const { batch, optimizer, averaging } = specification
  const model = await languageModel(specification, swarm?.tokenizer)
  const { threads = availableParallelism() } = options
  context.output.line('Timing the parts of the model on this machine')
  const times = await timeParts(model, batch, threads)
  const every = averaging.algorithm === 'none' || averaging.every === 'auto' ? USUAL_PERIOD : averaging.every
  const peers = plannedPeers(options, swarm && { ...swarm, ...(await timedModel(swarm, { model, times }, threads)) })
  const links = plannedLinks(options, swarm)
  const { resolveDefaults } = await import('../../run/specification/resolve-defaults.ts')
  const { stageSettings } = await import('../../run/specification/stage-settings.ts')
  const { stalenessText } = await import('../staleness-text.ts')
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
  context.output.result({ peers, links, ...planned }, () => planText({ ...planned, notes }, init))
  if (planned.chosen !== null) return
  const least = formatBytes(Math.min(...planned.forms.map(form => form.memory)))
  const given = formatBytes(Math.min(...peers.map(({ memory }) => memory)))
  const advice = peers.length <= model.layers ? ': with more peers, the model can be split into more stages' : ''
  const message = `Expected --memory of at least ${least}, which the smallest layout needs, got ${given}${advice}`
  throw new MurmurError({ code: 'USAGE', message })
}

/** The local steps between two exchanges that a plan assumes, if the run names no fixed period. */
const USUAL_PERIOD = 20

/** Returns the specification of a file or of a running swarm, with the user's changes. */
async function plannedSpecification(
  run: string | undefined,
  swarm: FoundSwarm | undefined,
  overrides: readonly Override[],
  { output }: CommandContext,
): Promise<RunSpecification> {
  if (!swarm) {
    const { loadSpecification } = await import('../../run/specification/load.ts')
    const { locateFiles } = await import('../../run/specification/locate-files.ts')
    return locateFiles((await loadSpecification(run, { overrides })).specification, { path: run, overrides }, output)
  }
  const { parseSpecification } = await import('../../run/specification/parse.ts')
  return parseSpecification(JSON.stringify(swarm.specification), { overrides })
}

/** Times the model that the swarm is training on this machine. The peers' reported speeds refer to that model. */
async function timedModel(
  { specification, tokenizer }: FoundSwarm,
  planned: TimedModel,
  threads: number,
): Promise<TimedModel> {
  const { isDeepStrictEqual } = await import('node:util')
  const model = await languageModel(specification, tokenizer)
  if (isDeepStrictEqual(model, planned.model)) return planned
  const { timeParts } = await import('../../experiment/plan/time-parts.ts')
  return { model, times: await timeParts(model, specification.batch, threads) }
}

/**
 * Returns the settings of the run's transformer, without experts.
 * @param file the contents of the tokenizer file, if the specification comes from a swarm
 */
async function languageModel({ model, data }: RunSpecification, file?: Uint8Array): Promise<TransformerInit> {
  const { MurmurError } = await import('../../core/errors.ts')
  const { openTokenizer } = await import('../../compute/data/open-tokenizer.ts')
  const { parseTokenizer } = await import('../../compute/data/parse-tokenizer.ts')
  const { transformerOf } = await import('../../compute/models/registry.ts')
  const transformer = transformerOf(model)
  if (!transformer || data.kind !== 'text') {
    const message = `Expected a run with model.kind gpt or llama, which can be divided, got ${model.kind}`
    throw new MurmurError({ code: 'USAGE', message })
  }
  const isFetched = file && data.tokenizer.kind === 'file' && data.tokenizer.sha256 !== ''
  const { vocabulary } = isFetched
    ? await parseTokenizer(file, "the run's tokenizer")
    : await openTokenizer(data.tokenizer, process.cwd())
  return { ...transformer, ...(transformer.kind === 'gpt' && { experts: undefined, route: undefined }), vocabulary }
}
