import test from 'ava'
import { PredictedWeights } from '../../../../src/compute/pipeline/predicted-weights.ts'
import { StageGraph } from '../../../../src/compute/pipeline/stage-graph.ts'
import type { StageSlot } from '../../../../src/compute/pipeline/stage-row.ts'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import type { StageLink } from '../../../../src/core/model/shard-host.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'

const nothing = async () => {}
const MICRO_BATCHES = 2

/** A stage whose one parameter counts its updates. It notes, for each gradient that stays in its sum, how the pass saw that parameter. */
function countingStage(time: VirtualTime, index: number) {
  const [parameters, gradients] = [sharedFloats(1), sharedFloats(MICRO_BATCHES)]
  const prediction = new PredictedWeights(parameters, { floats: sharedFloats })
  const passes: { batch: number; step: number; staleness: number; error: number }[] = []
  const slotOf = (): StageSlot => {
    const output = sharedFloats(1)
    let [actual, seen] = [0, 0]
    return {
      output,
      outputGradient: sharedFloats(1),
      forward: (input, { turn, predicted }) =>
        turn(async () => {
          output.set(input)
          ;[actual, seen] = [parameters[0]!, (predicted() ?? parameters)[0]!]
        }),
      backward: ({ lastTurn }) =>
        lastTurn(async counts => {
          const step = parameters[0]!
          if (counts) passes.push({ batch: output[0]!, step, staleness: step - actual, error: step - seen })
        }),
    }
  }
  const head = {
    lossAndGradients: async () => ({ loss: 0, gradient: new Float32Array(1) }),
    evaluate: async () => ({ loss: 0, metrics: {} }),
    release: nothing,
  }
  const graph = new StageGraph(
    {
      clock: time,
      prediction,
      row: { slots: Array.from({ length: 8 }, slotOf), savedBytes: 0, release: nothing },
      head: index === 0 ? head : undefined,
      orthogonalizers: { run: nothing, release: nothing },
      memory: { layout: layoutParameters([]), gradients },
    },
    { index, count: 2, activations: 1, layouts: [], threads: 1, microBatches: MICRO_BATCHES },
  )
  const train = async (steps: number, signal?: AbortSignal, before?: (step: number) => void) => {
    for (let step = 0; step < steps; step++) {
      before?.(step)
      await graph.lossAndGradients(
        { inputs: new Int32Array(MICRO_BATCHES).fill(step) },
        { signal, isLast: step === steps - 1 },
      )
      prediction.beforeUpdate()
      parameters[0]!++
      graph.updated()
    }
  }
  return { graph, passes, train }
}

/** Sites share one host of the second stage. @param delays of each site: milliseconds that its next pass takes to reach the head */
async function run(steps: number, stalenessAt: (step: number) => 0 | 1, ...delays: (() => number)[]) {
  const time = new VirtualTime()
  const host = countingStage(time, 1)
  const sites = delays.map(() => countingStage(time, 0))
  const slow = (next: StageLink, owner: string, ms: () => number): StageLink => ({
    async pass(call, ...rest) {
      await time.sleep(ms())
      const loss = await next.pass({ ...call, owner }, ...rest)
      await time.sleep(5)
      return loss
    },
  })
  for (const [i, { graph }] of sites.entries()) graph.connect(slow(host.graph, `${i}`, () => 5))
  host.graph.connect({
    pass: (call, ...rest) => slow(sites[+call.owner!]!.graph, '', delays[+call.owner!]!).pass(call, ...rest),
  })
  const over = new AbortController()
  const served = host.train(Infinity, over.signal).catch(() => {}) // ended by the signal
  const trained = sites.map(({ graph, train }) =>
    train(steps, undefined, step => graph.pace({ staleness: stalenessAt(step), inFlight: 0 })),
  )
  await time.run(Promise.all(trained))
  over.abort('over')
  await served
  return { site: sites[0]!.passes, host: host.passes, ms: time.now() }
}

const steady = () => 100
const most = (passes: { staleness: number }[]) => Math.max(...passes.map(({ staleness }) => staleness))

test('one stale step halves the time on a long link, and its passes see the weights that their gradient meets', async t => {
  const [flushed, stale] = [await run(20, () => 0, steady), await run(20, () => 1, steady)]
  t.true(stale.ms < 0.55 * flushed.ms)
  t.deepEqual([flushed.site, flushed.host, stale.site, stale.host].map(most), [0, 0, 1, 1])
  for (const passes of [flushed.site, flushed.host, stale.site, stale.host]) {
    t.is(passes.length, 20 * MICRO_BATCHES)
    t.true(passes.every(({ step, error }) => step < 3 || error === 0))
  }
})

test('a change of staleness repeats one batch, once, and skips none', async t => {
  const { site } = await run(9, step => (step % 4 < 2 ? 0 : 1), steady)
  t.deepEqual(
    site.filter((_, i) => i % MICRO_BATCHES === 0).map(({ batch }) => batch),
    [0, 1, 2, 2, 3, 4, 5, 6, 7],
  )
})

test('no gradient is two steps stale, however passes overtake each other and sites differ in speed', async t => {
  const stream = random('delays')
  const { site, host } = await run(
    30,
    () => 1,
    () => stream.integer(300),
    () => 10 + stream.integer(50),
  )
  t.deepEqual([site, host].map(most), [1, 1])
  t.true(site.every(({ batch, step }) => batch === Math.max(0, step - 1)))
  t.is(host.length, 2 * 30 * MICRO_BATCHES)
})

test('a site that keeps its passes holds up the steps of a later stage only for a while', async t => {
  const delays = [100_000]
  const { host } = await run(
    60,
    () => 0,
    () => delays.pop() ?? 10,
    () => 10,
  )
  t.is(host.length, 2 * 60 * MICRO_BATCHES - 1)
  t.is(most(host), 1)
  t.true(host.at(-1)!.step > 90)
})
