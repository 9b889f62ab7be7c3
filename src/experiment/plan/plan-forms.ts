import { mean } from 'd3-array'
import prettyBytes from 'pretty-bytes'
import { MOST_EXPERTS } from '../../compute/data/routing/router.ts'
import type { ExpertSettings } from '../../compute/models/expert-settings.ts'
import { mostSlices } from '../../compute/models/registry.ts'
import { cutSlices } from '../../compute/models/slices.ts'
import { cutStages } from '../../compute/models/stages.ts'
import { type TransformerInit, transformer } from '../../compute/models/transformer.ts'
import type { OptimizerConfig } from '../../compute/optim/registry.ts'
import { microBatchesOf, slotsFor } from '../../compute/pipeline/open-stage.ts'
import { SLICED_MICRO_BATCHES } from '../../compute/slices/open-slice.ts'
import { feedbackBytes, trainingBytes } from '../../compute/trainer/memory-limit.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { layoutModel, layoutPath, trunkLength } from '../../core/model/shard-layout.ts'
import type { LinksInit } from '../../network/simulation/links.ts'
import { sliceWork, stageWork, wholeWork } from './shard-work.ts'
import { type PipelineOutcome, type PipelineScenario, simulatePipeline } from './simulate-pipeline.ts'
import type { PartTimes } from './time-parts.ts'

export interface PlannedPeer {
  /** The peer's speed, where the timed machine is 1. */
  speed: number
  /** The bytes available for parameters, gradients, optimizer state and activations. */
  memory: number
}

export interface PlanInit {
  /** The dense model, without experts. */
  model: TransformerInit
  /** The settings that make the run's model a mixture of experts, if it is one. */
  mixture?: ExpertSettings | undefined
  batch: number
  optimizer: OptimizerConfig
  /** The number of local steps between two exchanges of a peer. */
  every: number
  peers: readonly PlannedPeer[]
  /** The bandwidth in megabits a second, each way, and the latency in milliseconds, one way. */
  links: { bandwidth: number; latency: number }
  times: PartTimes
  /** The settings of a pipeline. @default those of a new run */
  pipeline?: Pick<PipelineScenario, 'format' | 'staleness'>
}

/** A way to distribute a model, and what is expected of it. */
interface PlannedForm {
  /** The layout as run.yaml spells it: `whole`, `experts: 4`, `stages: 2` or `slices: 2`. */
  form: string
  /** The bytes that each peer needs. */
  memory: number
  /** Whether enough peers have that much memory. The others then do not train. */
  fits: boolean
  /** The throughput of all peers together. */
  tokensPerSecond: number
  /** The bytes that all peers send for each token. */
  bytesPerToken: number
  /** The share of their time in which peers wait for others. */
  bubble: number
  /** The staleness that a pipeline chooses under `staleness: auto`. */
  choice?: PipelineOutcome['choice']
}

export interface Plan {
  forms: readonly PlannedForm[]
  /** The `form` that suits best. Null if none fits. */
  chosen: string | null
  /** Why that form suits best, or why none fits. */
  reason: string
  /** What the comparison leaves out, a line each. */
  notes: readonly string[]
}

/** A form in which no peer waits for another. */
interface Independent {
  planned: PlannedForm
  /** The number of local steps that pass while one exchange travels. */
  exchangeSteps: number
}

/** Parameters travel as int8, with a scale for each block. */
const BYTES_PER_PARAMETER = 1 + 4 / 256

/** The longest round trip, in milliseconds, at which slices are considered. They wait for four in every block. */
const SLICES_ROUND_TRIP = 1

/** The cost of a pass between slices: the bytes of a value, and the milliseconds and rate measured on loopback. */
const PASS = { bytesPerValue: 2, ms: 1, bytesPerMs: 90_000 }

/** The number of steps for which a pipeline is simulated. */
const STEPS = 4

/**
 * Estimates memory, speed and traffic for each way (*form*) in which some peers could train a model, and recommends
 * one, for `murmur plan`. The forms are whole replicas, pinned experts, pipeline stages and tensor-parallel slices.
 */
export async function planForms(init: PlanInit): Promise<Plan> {
  const { peers, model, mixture, links } = init
  const most = Math.min(peers.length, model.layers + 1, 64)
  const counts = [2, 3, 4, 6, 8, 12, 16, 24, 32, 48, 64].filter(count => count <= most)
  const whole = wholeModel(init)
  const hasExperts = model.kind === 'gpt' && peers.length > 1 && peers.length <= MOST_EXPERTS
  const experts = hasExperts ? withExperts(init) : undefined
  const forms = [whole.planned, ...(experts ? [experts.planned] : [])]
  for (const count of counts) forms.push(await inStages(init, count))
  const notes = mixture ? [mixtureNote(init, mixture)] : []
  const roundTrip = 2 * links.latency
  if (roundTrip < SLICES_ROUND_TRIP) {
    forms.push(...counts.filter(count => count <= mostSlices(model).count).map(count => inSlices(init, count)))
  } else {
    const ms = Number(roundTrip.toPrecision(3))
    notes.push(`Slices are left out: they need a round trip under ${SLICES_ROUND_TRIP} ms, and it takes ${ms} ms`)
  }
  return { forms, ...choose(init, forms, whole, experts), notes }
}

function choose(
  { every }: PlanInit,
  forms: readonly PlannedForm[],
  whole: Independent,
  experts: Independent | undefined,
): Pick<Plan, 'chosen' | 'reason'> {
  const fitting = forms.filter(({ fits }) => fits).toSorted((a, b) => b.tokensPerSecond - a.tokensPerSecond)
  if (!fitting[0]) return { chosen: null, reason: 'No layout fits the memory of these peers' }
  // Slices depend on their network most, so they come last even where they are faster.
  const best = fitting.find(({ form }) => !form.startsWith('slices'))
  if (!best) return { chosen: fitting[0].form, reason: 'Only slices fit the memory of these peers' }
  // Experts change the model, which is worth it only if their exchanges are in time or take half as long.
  const helps = experts?.planned.fits && experts.exchangeSteps <= Math.max(every, whole.exchangeSteps / 2)
  if (best === whole.planned && whole.exchangeSteps > every && helps) {
    const [all, trunk] = [whole, experts].map(({ exchangeSteps }) => Math.ceil(exchangeSteps))
    const reason = `These links are too slow for a period of ${every}: an exchange takes ${all} steps for the whole model, and ${trunk} with experts`
    return { chosen: experts.planned.form, reason }
  }
  const reason =
    best === fitting[0]
      ? 'No layout that fits is faster'
      : 'Of the layouts that fit, only slices are faster, and they depend most on the network'
  return { chosen: best.form, reason }
}

/**
 * Returns the note on a mixture of experts. It is not timed and cannot be cut, but its memory is known: that of a peer
 * that trains all experts.
 */
function mixtureNote(init: PlanInit, mixture: ExpertSettings): string {
  const { model, peers, optimizer } = init
  const layout = layoutModel(transformer({ ...model, ...mixture }).parameters, 1)
  const memory =
    trainingBytes(layout, optimizer) + (mixture.feedback ? feedbackBytes(layout) : 0) + activationBytes(init)
  const able = peers.filter(peer => peer.memory >= memory).length
  return `This plan is for the dense model: the mixture cannot be cut, needs about ${prettyBytes(memory)} a peer, and fits ${able} of ${peers.length}`
}

/** Plans the form in which every peer has all parameters, and averages them with another peer now and then. */
function wholeModel(init: PlanInit): Independent {
  const { model, peers, optimizer } = init
  const layout = layoutParameters(transformer(model).parameters)
  const memory = trainingBytes(layout, optimizer) + activationBytes(init)
  return independent(init, { form: 'whole', ...hostsOf(peers, memory, 1), averaged: layout.length })
}

/**
 * Plans the form in which each peer has the trunk and an expert of its own. A step takes as long as in the whole model,
 * but fewer parameters are averaged.
 */
function withExperts(init: PlanInit): Independent {
  const { model, peers, optimizer } = init
  const path = layoutPath(transformer(model).parameters, 1)
  const hosts = hostsOf(peers, trainingBytes(path, optimizer) + activationBytes(init), 2)
  return independent(init, { form: `experts: ${hosts.speeds.length}`, ...hosts, averaged: trunkLength(path) })
}

interface Hosts extends Pick<PlannedForm, 'memory' | 'fits'> {
  speeds: readonly number[]
}

/** Returns the speeds of the peers with enough memory, or of all peers if fewer than `least` have enough. */
function hostsOf(peers: readonly PlannedPeer[], memory: number, least: number): Hosts {
  const able = peers.filter(peer => peer.memory >= memory)
  const fits = able.length >= least
  return { memory, fits, speeds: (fits ? able : peers).map(({ speed }) => speed) }
}

/** Returns the bytes of the activations of a whole batch. */
const activationBytes = ({ times, model, batch }: PlanInit): number =>
  times.savedBytes * model.layers * microBatchesOf(batch)

function independent(
  { model, batch, every, times, links }: PlanInit,
  { form, memory, fits, speeds, averaged }: Hosts & { form: string; averaged: number },
): Independent {
  const tokens = batch * model.context
  const bytes = speeds.length > 1 ? averaged * BYTES_PER_PARAMETER : 0
  const period = (every * microBatchesOf(batch) * wholeWork(model, times)) / mean(speeds)!
  // Exchanges never hold training up: a slow link makes them rarer.
  const transfer = bytes / (125 * links.bandwidth)
  const planned = {
    form,
    memory,
    fits,
    tokensPerSecond: (1000 * speeds.length * tokens * every) / period,
    bytesPerToken: (bytes * Math.min(1, period / Math.max(transfer, 1e-9))) / (every * tokens),
    bubble: 0,
  }
  return { planned, exchangeSteps: (every * transfer) / period }
}

async function inStages(init: PlanInit, count: number): Promise<PlannedForm> {
  const { model, batch, optimizer, peers, times, links } = init
  const microBatches = microBatchesOf(batch)
  const cut = cutStages(transformer(model), count)
  const slots = slotsFor(count, microBatches)
  const memory = Math.max(
    ...cut.map(({ parameters, row }) => {
      const kept = times.savedBytes * row.length * slots
      return trainingBytes(layoutParameters(parameters), optimizer) + kept
    }),
  )
  const { speeds, fits } = hostsOf(peers, memory, count)
  const tokens = (batch / microBatches) * model.context
  const scenario: PipelineScenario = {
    stages: cut.map(({ row }, stage) => stageWork(row.length, stage === 0, times)),
    hosts: cut.map((_, stage) => speeds.filter((_, peer) => peer % count === stage)),
    links: { kind: 'uniform', latency: links.latency, up: links.bandwidth, down: links.bandwidth } satisfies LinksInit,
    work: { microBatches, tokens, activations: tokens * model.width },
    ...(init.pipeline ?? { format: 'int6', staleness: 'auto' }),
    steps: STEPS,
  }
  return { form: `stages: ${count}`, memory, fits, ...(await simulatePipeline(scenario)) }
}

/**
 * Plans tensor parallelism in groups of `count` peers, each group as fast as its slowest peer. While the values of one
 * micro-batch travel, a group computes the other.
 */
function inSlices({ model, batch, optimizer, peers, times, links }: PlanInit, count: number): PlannedForm {
  const { layers, width, context } = model
  const slices = cutSlices(transformer(model), count)
  const kept = (times.savedBytes * layers * microBatchesOf(batch)) / count
  const memory =
    Math.max(...slices.map(({ parameters }) => trainingBytes(layoutParameters(parameters), optimizer))) + kept
  const { speeds, fits } = hostsOf(peers, memory, count)
  const computing = (microBatchesOf(batch) * sliceWork(count, true, model, times)) / Math.min(...speeds)
  const passes = 4 * layers
  const bytesPerToken = 2 * passes * (count - 1) * width * PASS.bytesPerValue
  const tokens = batch * context
  const bytesPerMs = Math.min(125 * links.bandwidth, PASS.bytesPerMs)
  const travelling =
    SLICED_MICRO_BATCHES * passes * (2 * links.latency + PASS.ms) + (tokens * bytesPerToken) / bytesPerMs
  const ms = Math.max(computing, (computing + travelling) / SLICED_MICRO_BATCHES)
  return {
    form: `slices: ${count}`,
    memory,
    fits,
    tokensPerSecond: (1000 * Math.floor(speeds.length / count) * tokens) / ms,
    bytesPerToken,
    bubble: 1 - computing / ms,
  }
}
