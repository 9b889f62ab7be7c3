import type { Computation } from '../../compute/pipeline/computing-queue.ts'
import { inFlight } from '../../compute/pipeline/open-stage.ts'
import { StageGraph } from '../../compute/pipeline/stage-graph.ts'
import type { StageSlot } from '../../compute/pipeline/stage-row.ts'
import { type Arena, createArena } from '../../core/arena.ts'
import { layoutParameters } from '../../core/layout.ts'
import { random } from '../../core/random.ts'
import { Reputation } from '../../core/reputation.ts'
import { silentTelemetry } from '../../core/telemetry.ts'
import { VirtualTime } from '../../core/virtual-time.ts'
import { NextStage } from '../../exchange/pipeline/next-stage.ts'
import { StageServer } from '../../exchange/pipeline/stage-server.ts'
import { createLinks, type LinksInit } from '../../network/simulation/links.ts'
import { simulatedNetwork } from '../../network/simulation/simulated-network.ts'

/** Milliseconds that a stage computes for one micro-batch. Only the first one has a head. */
export type StageTimes = Readonly<Record<'forward' | 'backward', number>> & { readonly head?: number }

export interface PipelineScenario {
  stages: readonly StageTimes[]
  /** Speed of each peer that hosts each stage: at 2, it takes half of the stage's times. */
  hosts: readonly (readonly number[])[]
  links: LinksInit
  /** As with a base: steps do not overlap, and activations travel as float16. @default false */
  fineTunes?: boolean
  microBatches: number
  /** Of one micro-batch. */
  tokens: number
  /** Values that a micro-batch has between two stages. */
  activations: number
  /** Of each peer with text. */
  steps: number
}

export interface PipelineOutcome {
  tokensPerSecond: number
  /** What all peers send for each token. */
  bytesPerToken: number
  /** Share of the peers' time in which they compute nothing: the bubble. */
  bubble: number
}

/** Finds out how fast a pipeline is: the same queues, calls and codecs as in a real one, on modelled links in virtual time. */
export async function simulatePipeline(scenario: PipelineScenario): Promise<PipelineOutcome> {
  const { stages, hosts, steps, microBatches, tokens, fineTunes } = scenario
  const time = new VirtualTime()
  const arena = createArena() // most of the time goes into encoding activations
  const ids = hosts.map((speeds, stage) => speeds.map((_, i) => `stage-${stage}-${i}`))
  const links = createLinks(scenario.links, ids.flat(), random('plan').fork('links'))
  const slots = Math.min(inFlight(stages.length), microBatches)
  const overlap = fineTunes ? 0 : Math.min(slots, microBatches - 1)
  const network = simulatedNetwork({ time, random: random('plan'), links }, { neighbours: 0 })
  const format = fineTunes ? ('float16' as const) : undefined
  let busy = 0
  const open = async (id: string, index: number, speed: number) => {
    const times = stages[index]!
    const compute = async <T>(kind: Computation, task: () => Promise<T>) => {
      const ms = kind === 'update' ? 0 : (times[kind] ?? 0) / speed
      await time.sleep(ms)
      busy += ms
      return await task()
    }
    const graph = new StageGraph(
      { clock: time, compute, ...emptyGraphs(arena, scenario.activations, slots, index === 0) },
      {
        ...{ index, count: stages.length, activations: scenario.activations, layouts: [], threads: 1 },
        ...{ microBatches, overlap },
      },
    )
    const transport = network.transport(id)
    await transport.start()
    const reputation = new Reputation(time)
    const components = {
      transport,
      clock: time,
      telemetry: silentTelemetry,
      reputation,
      stage: graph,
      run: 'plan',
      format,
    }
    const next = new NextStage({ ...components, hosts: stage => ids[stage]! })
    graph.connect(next)
    await new StageServer({ ...components, next, parameters: { allocate: arena.floats.bind(arena) } }).start()
    return { graph, transport }
  }
  const train = async () => {
    const peers = []
    for (const [stage, names] of ids.entries()) {
      for (const [i, id] of names.entries()) peers.push(await open(id, stage, hosts[stage]![i]!))
    }
    for (const { transport } of peers) {
      for (const other of peers) await transport.learn(other.transport.id, other.transport.addresses())
    }
    const over = new AbortController()
    const own = { inputs: new Int32Array(microBatches), targets: new Int32Array(microBatches) }
    const served = peers
      .filter(({ graph }) => graph.index > 0)
      .map(async ({ graph }) => {
        while (!over.signal.aborted) {
          await graph.lossAndGradients({}, over).catch(() => {}) // ended with the simulation
          graph.updated()
        }
      })
    const trained = peers
      .filter(({ graph }) => graph.index === 0)
      .map(async ({ graph }) => {
        for (let step = 0; step < steps; step++) {
          await graph.lossAndGradients(own)
          graph.updated()
        }
      })
    await Promise.all(trained)
    over.abort('over')
    await Promise.all(served)
  }
  await time.run(train())
  const all = hosts[0]!.length * (steps * microBatches - overlap) * tokens // the last ones are still on their way
  const peers = ids.flat()
  const sent = peers.reduce((sum, id) => sum + network.traffic(id).streams.sent, 0)
  return {
    tokensPerSecond: (1000 * all) / time.now(),
    bytesPerToken: sent / all,
    bubble: 1 - busy / (time.now() * peers.length),
  }
}

/** Graphs that compute nothing, on memory that all slots share. */
function emptyGraphs(
  arena: Arena,
  activations: number,
  slots: number,
  isFirst: boolean,
): Omit<ConstructorParameters<typeof StageGraph>[0], 'clock'> {
  const [output, outputGradient] = [arena.floats(activations), arena.floats(activations)]
  const slot: StageSlot = {
    output,
    outputGradient,
    forward: (_, { turn }) => turn(async () => {}),
    backward: ({ lastTurn }) => lastTurn(async () => {}),
  }
  const release = async () => {}
  return {
    row: { slots: Array.from({ length: slots }, () => slot), keptBytes: 0, release },
    head: isFirst
      ? {
          lossAndGradients: async () => ({ loss: 0, gradient: output }),
          evaluate: async () => ({ loss: 0, metrics: {} }),
          release,
        }
      : undefined,
    orthogonalizers: { run: async () => {}, release },
    memory: { layout: layoutParameters([]), gradients: arena.floats(0) },
  }
}
