import { exampleBatch } from '../../compute/data/examples/example-batch.ts'
import type { Batch } from '../../compute/engine/engine.ts'
import { packedRow } from '../../compute/pipeline/adapted-stage.ts'
import type { Computation } from '../../compute/pipeline/computing-queue.ts'
import { slotsFor } from '../../compute/pipeline/open-stage.ts'
import { rowsOf } from '../../compute/pipeline/packed-passes.ts'
import { StageGraph, type StageGraphComponents } from '../../compute/pipeline/stage-graph.ts'
import type { StageSlot } from '../../compute/pipeline/stage-row.ts'
import type { PipelineEvent, TelemetryEvent } from '../../core/events/telemetry.ts'
import { random } from '../../core/math/random.ts'
import { Reputation } from '../../core/mesh/reputation.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { VirtualTime } from '../../core/time/virtual-time.ts'
import { type Arena, createArena } from '../../core/vectors/arena.ts'
import type { Staleness } from '../../exchange/pipeline/link-watch.ts'
import { NextStage } from '../../exchange/pipeline/next-stage.ts'
import type { ActivationFormat } from '../../exchange/pipeline/protocol.ts'
import { StageServer } from '../../exchange/pipeline/stage-server.ts'
import { createLinks, type LinksInit } from '../../network/simulation/links.ts'
import { simulatedNetwork } from '../../network/simulation/simulated-network.ts'

/**
 * The milliseconds that a stage computes for one micro-batch, or for a token of packed examples. Only the first stage
 * has a head.
 */
export type StageTimes = Readonly<Record<'forward' | 'backward', number>> & { readonly head?: number }

export interface PipelineScenario {
  stages: readonly StageTimes[]
  /** For each stage, the speeds of its hosts. At speed 2, a host takes half of the stage's times. */
  hosts: readonly (readonly number[])[]
  links: LinksInit
  work: EqualMicroBatches | PackedExamples
  format: ActivationFormat
  staleness: Staleness
  /** The measured steps of each peer with text. A few come before, which choose the staleness and fill the pipeline. */
  steps: number
}

/** The work of one step when a model is trained from scratch. */
interface EqualMicroBatches {
  microBatches: number
  /** The number of tokens of one micro-batch. */
  tokens: number
  /** The number of values that a micro-batch has between two stages. */
  activations: number
}

/** The work of one step of fine-tuning under PyTorch. */
interface PackedExamples {
  batch: number
  /** The number of tokens of one example. */
  tokens: number
  context: number
  /** The width of the simulated activations, which may be less than `modelWidth`. */
  width: number
  modelWidth: number
  /** A pass of fewer tokens than this takes as long as one of this many. */
  leastTokens: number
}

const UNMEASURED_STEPS = 4

export interface PipelineOutcome {
  tokensPerSecond: number
  /** The bytes that all peers send for each token. */
  bytesPerToken: number
  /** The share of the peers' time in which they compute nothing: the pipeline bubble. */
  bubble: number
  /** What a site has chosen under `staleness: auto`. */
  choice: PipelineEvent | undefined
}

/**
 * Finds out how fast pipeline parallelism would be. It runs the same queues, calls and codecs as a real pipeline, on
 * modelled links in virtual time, and sleeps instead of computing.
 */
export async function simulatePipeline(scenario: PipelineScenario): Promise<PipelineOutcome> {
  const { stages, hosts, steps, work, format, staleness } = scenario
  const time = new VirtualTime()
  const ids = hosts.map((speeds, stage) => speeds.map((_, i) => `stage-${stage}-${i}`))
  const links = createLinks(scenario.links, ids.flat(), random('plan').fork('links'))
  const network = simulatedNetwork({ time, random: random('plan'), links }, { neighbours: 0 })
  let busy = 0
  let choice: PipelineEvent | undefined
  const telemetry = {
    record(event: TelemetryEvent) {
      if (event.type === 'pipeline') choice = event
    },
  }
  const open = async (id: string, index: number, speed: number) => {
    const compute: Sleep = async (kind, units = 1) => {
      const ms = (units * (stages[index]![kind] ?? 0)) / speed
      await time.sleep(ms)
      busy += ms
    }
    const arena = createArena() // most of the time goes into encoding activations
    const place = { index, count: stages.length }
    const { activations, microBatches, ...graphs } =
      'batch' in work
        ? packedGraphs(work, compute, { ...place, arena })
        : equalGraphs(work, compute, { ...place, arena })
    const orthogonalizers = { run: nothing, release: nothing }
    const memory = { layout: layoutParameters([]), gradients: arena.floats(0) }
    const graph = new StageGraph(
      { ...graphs, clock: time, orthogonalizers, memory },
      { ...place, activations, microBatches, layouts: [], threads: 1 },
    )
    const transport = network.transport(id)
    await transport.start()
    const reputation = new Reputation(time)
    const components = { transport, clock: time, telemetry, reputation, stage: graph, run: 'plan', format, staleness }
    const next = new NextStage({ ...components, hosts: stage => ids[stage]! })
    graph.connect(next)
    await new StageServer({ ...components, next, parameters: { allocate: arena.floats.bind(arena) } }).start()
    return { graph, transport }
  }
  /** The running totals at the end of each step of any peer with text. */
  const marks: Record<'ms' | 'busy' | 'sent', number>[] = []
  const sites = hosts[0]!.length
  const train = async () => {
    const peers = []
    for (const [stage, names] of ids.entries()) {
      for (const [i, id] of names.entries()) peers.push(await open(id, stage, hosts[stage]![i]!))
    }
    for (const { transport } of peers) {
      for (const other of peers) await transport.learn(other.transport.id, other.transport.addresses())
    }
    const over = new AbortController()
    const batch = batchOf(work)
    const loops = peers.map(async ({ graph }) => {
      while (!over.signal.aborted) {
        await graph.lossAndGradients(batch, over).catch((error: unknown) => {
          if (!over.signal.aborted) throw error
        })
        graph.updated()
        if (graph.index > 0 || over.signal.aborted) continue
        const sent = ids.flat().reduce((sum, id) => sum + network.traffic(id).streams.sent, 0)
        if (marks.push({ ms: time.now(), busy, sent }) === sites * (UNMEASURED_STEPS + steps)) over.abort('over')
      }
    })
    await Promise.all(loops)
  }
  await time.run(train())
  const measured = (key: 'ms' | 'busy' | 'sent') => marks.at(-1)![key] - marks[sites * UNMEASURED_STEPS - 1]![key]
  const all = sites * steps * ('batch' in work ? work.batch : work.microBatches) * work.tokens
  return {
    tokensPerSecond: (1000 * all) / measured('ms'),
    bytesPerToken: measured('sent') / all,
    bubble: Math.max(0, 1 - measured('busy') / (measured('ms') * ids.flat().length)),
    choice,
  }
}

/** Waits for as long as a computation of so many micro-batches or tokens would take. */
type Sleep = (kind: Exclude<Computation, 'update'>, units?: number) => Promise<void>
type Place = { index: number; count: number; arena: Arena }
type EmptyGraphs = Pick<StageGraphComponents, 'row' | 'head' | 'divide'> & { activations: number; microBatches: number }

const nothing = async (): Promise<void> => {}

function batchOf(work: PipelineScenario['work']): Batch {
  if (!('batch' in work)) return { inputs: new Int32Array(work.microBatches) }
  const tokens = Array<number>(work.tokens + 1).fill(0)
  return exampleBatch(Array(work.batch).fill({ tokens, trained: tokens.map((_, i) => i > 0) }))
}

const emptyHead = (compute: (batch: Batch) => Promise<void>): StageGraphComponents['head'] => ({
  lossAndGradients: batch => compute(batch).then(() => ({ loss: 0, gradient: batch.inputs as Float32Array })),
  evaluate: async () => ({ loss: 0, metrics: {} }),
  release: nothing,
})

/** Builds a stage's stand-ins for equal micro-batches. They only sleep, so all slots share their memory. */
function equalGraphs(
  { activations, microBatches }: EqualMicroBatches,
  sleep: Sleep,
  { index, count, arena }: Place,
): EmptyGraphs {
  const slot: StageSlot = {
    output: arena.floats(activations),
    outputGradient: arena.floats(activations),
    forward: (_, { turn }) => turn(() => sleep('forward')),
    backward: ({ lastTurn }) => lastTurn(() => sleep('backward')),
  }
  return {
    row: { slots: Array(slotsFor(count, microBatches)).fill(slot), savedBytes: 0, release: nothing },
    head: index === 0 ? emptyHead(() => sleep('head')) : undefined,
    activations,
    microBatches,
  }
}

function packedGraphs(
  { batch, context, width, modelWidth, leastTokens }: PackedExamples,
  sleep: Sleep,
  place: Place,
): EmptyGraphs {
  const row = packedRow(
    {
      forward: (_, { packing }) => sleep('forward', Math.max(leastTokens, rowsOf(packing))),
      backward: (_, { length }) => sleep('backward', Math.max(leastTokens, length / width)),
      head: emptyHead(({ targets }) => sleep('head', Math.max(leastTokens, targets!.length))),
      release: nothing,
    },
    { ...place, batchSize: batch, context, width, modelWidth, backend: 'pytorch' },
  )
  return { ...row, microBatches: 1 }
}
