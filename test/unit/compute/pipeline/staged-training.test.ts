import { setImmediate as nextTurn } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { GatheredGradients } from '../../../../src/compute/pipeline/gathered-gradients.ts'
import { microBatchesOf } from '../../../../src/compute/pipeline/open-stage.ts'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import type { TrainerConfig } from '../../../../src/compute/trainer/trainer-config.ts'
import { workerTrainer } from '../../../../src/compute/trainer/worker-trainer.ts'
import type { StageLink } from '../../../../src/core/model/shard-host.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { stageTrainer } from '../../../support/stage-trainer.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

const config = tinyTrainerConfig(tinyTextFile(processFolder()), {
  model: { kind: 'gpt', layers: 3, width: 16, heads: 2, context: 16 },
  // The gradient of the keys' bias is rounding error alone, which Adam's default epsilon would turn into steps.
  optimizer: { kind: 'muon', learningRate: 0.01, epsilon: 1e-5 } as TrainerConfig['optimizer'],
  gradientClip: 0,
})
const forever = new AbortController().signal

async function open(
  t: ExecutionContext,
  build: (config: TrainerConfig) => Promise<Trainer>,
  place: { stages?: number; stage?: number } = {},
): Promise<Trainer> {
  const { stages, stage } = place
  const division = stages === undefined ? undefined : ({ kind: 'stage', count: stages } as const)
  const trainer = await build({ ...config, division, own: { ...config.own, part: stage } })
  t.teardown(() => trainer.close())
  return trainer
}

const inThread = (given: TrainerConfig) => stageTrainer(given, { clock: systemClock })

/** Each hands on to the next one, and the last to the first. @param link what lies between two of them */
async function ring(
  t: ExecutionContext,
  stages: number,
  build = inThread,
  link = (next: StageLink): StageLink => next,
) {
  const peers: Trainer[] = []
  for (let stage = 0; stage < stages; stage++) peers.push(await open(t, build, { stages, stage }))
  for (const [i, { stage }] of peers.entries()) stage!.connect(link(peers[(i + 1) % stages]!.stage!))
  return peers
}

async function train(peers: readonly Trainer[], steps: number): Promise<number[]> {
  const losses: number[] = []
  const runs = peers.map((peer, i) => peer.run(steps, ({ loss }) => i === 0 && losses.push(loss), forever))
  await Promise.all(runs)
  return losses
}

async function tensors(peers: readonly Trainer[]): Promise<Map<string, Float32Array>> {
  const all = new Map<string, Float32Array>()
  for (const peer of peers) {
    const { parameters } = await peer.save()
    for (const { name, offset, length } of peer.layout.tensors) all.set(name, parameters.slice(offset, offset + length))
  }
  return all
}

const furthest = (a: Float32Array, b: Float32Array) => Math.max(...a.map((value, i) => Math.abs(value - b[i]!)))

for (const count of [2, 3]) {
  test(`${count} peers with a stage each train like one with the whole model`, async t => {
    const whole = await open(t, buildTrainer)
    const peers = await ring(t, count)
    const expected = await train([whole], 12)
    const losses = await train(peers, 12)
    t.is(losses.length, 12)
    for (const [i, loss] of losses.entries()) t.true(Math.abs(loss - expected[i]!) < 1e-5, `${loss}, ${expected[i]}`)
    const [found, original] = [await tensors(peers), await tensors([whole])]
    t.is(found.size, original.size)
    for (const [name, values] of original) t.true(furthest(values, found.get(name)!) < 1e-4, name)
    t.true(Math.abs((await peers[0]!.evaluate()).loss - (await whole.evaluate()).loss) < 1e-5)
    t.deepEqual(peers[1]!.layout.shards[0]!.name, 'stage-1')
  })
}

test('in threads of their own and without waiting for the end of each step, they learn as much', async t => {
  const whole = await open(t, buildTrainer)
  const peers = await ring(t, 2, workerTrainer)
  peers[0]!.stage!.pace!({ staleness: 1, inFlight: 0 })
  const [expected, losses] = [await train([whole], 40), await train(peers, 40)]
  const last = (values: number[]) => values.slice(-10).reduce((sum, value) => sum + value, 0) / 10
  t.true(last(expected) < expected[0]! - 0.5)
  // Gradients and losses come up to a step late each, while the loss still falls fast.
  t.true(
    Math.abs(last(losses) - last(expected)) < 0.1 * (expected[0]! - last(expected)),
    `${last(losses)}, ${last(expected)}`,
  )
  t.true((await peers[0]!.evaluate()).loss < expected[0]!)
})

test('stale stages make one step for each batch, also across an evaluation, and none after the last', async t => {
  const short = (given: TrainerConfig) => inThread({ ...given, steps: 4 })
  const [first, second] = await ring(t, 2, short)
  first!.stage!.pace!({ staleness: 1, inFlight: 0 })
  const over = new AbortController()
  const steps: number[] = []
  const served = second!.run(Infinity, ({ step }) => steps.push(step), over.signal)
  for (const until of [2, 4]) {
    await first!.run(until, () => {}, forever)
    for (let time = 0; time < 2; time++) await first!.evaluate() // meanwhile all that is on its way arrives
  }
  over.abort('over')
  await served
  t.deepEqual(steps, [1, 2, 3, 4])
})

test('an exchange between two stale steps moves the predicted weights with the parameters', async t => {
  /** Returns the outputs of the first stage, which it computes at predicted weights. */
  const outputs = async (exchange: (first: Trainer, delta: Float32Array<SharedArrayBuffer>) => Promise<unknown>) => {
    const sent: Float32Array[] = []
    const note = (next: StageLink): StageLink => ({
      pass(call, values, ...rest) {
        if (call.trains && call.owner === undefined) sent.push(values.slice())
        return next.pass({ ...call, owner: 'site' }, values, ...rest)
      },
    })
    const still = (given: TrainerConfig) =>
      inThread({
        ...given,
        optimizer: { kind: 'sgd', learningRate: 1e-9, momentum: 0 },
      })
    const [first, second] = await ring(t, 2, still, note)
    const delta = first!.allocate(first!.layout.length)
    for (const i of delta.keys()) delta[i] = 0.05 * Math.sin(i)
    first!.stage!.pace!({ staleness: 1, inFlight: 0 })
    const over = new AbortController()
    const served = second!.run(Infinity, () => {}, over.signal)
    await exchange(first!, delta)
    await first!.run(5, () => {}, forever)
    await first!.evaluate() // meanwhile all that is on its way arrives
    over.abort('over')
    await served
    return sent
  }
  // The steps move nothing, so a right prediction equals the parameters, whenever the exchange has come.
  const early = await outputs((first, delta) => first.apply(0, delta, 1))
  const late = await outputs(async (first, delta) => {
    await first.run(4, () => {}, forever)
    await first.evaluate()
    await first.apply(0, delta, 1)
  })
  const isSame = early.map((values, i) => furthest(values, late[i]!) < 1e-4)
  // Four stale steps have sent five batches before the late exchange.
  const before = 5 * microBatchesOf(config.batch)
  t.true(early.length > before)
  t.deepEqual(
    isSame,
    isSame.map((_, i) => i >= before),
  )
})

test('a call that is repeated counts once', async t => {
  const whole = await open(t, buildTrainer)
  const again = (next: StageLink): StageLink => ({
    async pass(...call) {
      await next.pass(...call)
      return await next.pass(...call)
    },
  })
  const peers = await ring(t, 2, undefined, again)
  for (const each of [peers, [whole]]) await train(each, 1)
  const original = await tensors([whole])
  for (const [name, values] of await tensors([peers[1]!])) t.true(furthest(values, original.get(name)!) < 1e-5, name)
})

test('a stage that waits for others can be read and changed, and stops when it is asked to', async t => {
  const [, second] = await ring(t, 2)
  const stop = new AbortController()
  const running = second!.run(5, () => t.fail('nobody sent it anything'), stop.signal)
  const values = second!.allocate(8)
  await second!.snapshot(0, values)
  const before = values[0]!
  await second!.apply(0, second!.allocate(8).fill(1), 0.5)
  await second!.snapshot(0, values)
  t.is(values[0], Math.fround(before + 0.5))
  stop.abort()
  await running
})

test('a stage that begins to wait answers whoever asked just before', async t => {
  const [, second] = await ring(t, 2)
  const values = second!.allocate(8)
  const unanswered: number[] = []
  for (let ticks = 0; ticks < 20; ticks++) {
    const over = new AbortController()
    const running = second!.run(1, () => {}, over.signal)
    for (let tick = 0; tick < ticks; tick++) await null
    let isAnswered = false
    const asked = second!.snapshot(0, values).then(() => {
      isAnswered = true
    })
    for (let turn = 0; turn < 10; turn++) await nextTurn()
    if (!isAnswered) unanswered.push(ticks)
    over.abort('over')
    await Promise.all([running, asked])
  }
  t.deepEqual(unanswered, [])
})

test('a stage takes no micro-batch for one of its own that it did not send', async t => {
  const [first] = await ring(t, 2)
  const values = first!.allocate(first!.stage!.activations)
  const call = { id: 'made up', trains: true }
  await t.throwsAsync(first!.stage!.pass(call, values, values, forever), { code: 'MESSAGE_INVALID' })
})

test('values of another peer that overflow cost a step, and end no training', async t => {
  let calls = 0
  const overflowing = (next: StageLink): StageLink => ({
    async pass(call, activations, gradient, signal) {
      const loss = await next.pass(call, activations, gradient, signal)
      if (calls++ === 0) gradient.fill(3e38)
      return loss
    },
  })
  const peers = await ring(t, 2, undefined, overflowing)
  const losses = await train(peers, 12)
  t.true(losses.at(-1)! < losses[0]!)
})

test('a failure between two steps ends the next one', async t => {
  const gathered = new GatheredGradients({ clock: systemClock, queue: { busyMs: 0 } }, new Float32Array(1))
  gathered.fail(new Error('diverged'))
  await t.throwsAsync(gathered.step(), { message: 'diverged' })
})
