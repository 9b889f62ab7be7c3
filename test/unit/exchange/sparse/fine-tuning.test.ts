// Short fine-tunings of a real LoRA adapter, small enough for a few seconds: y = (W + BA) x, trained by Adam.
import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { layoutParameters } from '../../../../src/core/model/layout.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { sumOfSquares } from '../../../../src/core/vectors/vector.ts'
import { sparse } from '../../../../src/exchange/algorithms/sparse.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'
import { UNMIXED } from '../../../../src/peer/progress/mixing.ts'
import { averagingSwarm } from '../../../support/averaging-pair.ts'
import { noise } from '../../../support/sparse-updates.ts'

const WIDTH = 1024
const RANK = 8
const HALF = WIDTH * RANK
const STEPS = 60
const STEP_MS = 500
const IDS = ['peer-000', 'peer-001', 'peer-002', 'peer-003']
const { signal } = new AbortController()
const { tensors } = layoutParameters([
  { name: 'layer.lora_A.weight', part: 'all', shape: [RANK, WIDTH] },
  { name: 'layer.lora_B.weight', part: 'all', shape: [RANK, WIDTH] },
])
const START = Float32Array.from({ length: 2 * HALF }).fill(0)
START.set(noise(HALF, 'A', WIDTH ** -0.5))

/** A peer gives so short a run the shortest period. */
const contribution = {
  weight: () => 1,
  period: () => 1,
  furthest: 0.5,
  moments: 'none',
  hasEqualSteps: true,
  isCoordinated: true,
} as const

/** Each fact is an input, and what the adapter should add to the base's output for it. */
const factOf = (name: string) => ({ input: noise(WIDTH, `x ${name}`, 1), output: noise(WIDTH, `y ${name}`, 1) })
type Fact = ReturnType<typeof factOf>
const [COMMON, ...OWN] = ['common', ...IDS].map(factOf) as [Fact, ...Fact[]]

/** @returns the mean squared error on a fact, whose gradient it adds to `gradient` */
function errorOn({ input, output }: Fact, values: Float32Array, gradient = new Float32Array(2 * HALF)) {
  const errors = output.map(value => -value)
  const hidden = Array.from({ length: RANK }, (_, r) =>
    input.reduce((sum, x, i) => sum + x * values[r * WIDTH + i]!, 0),
  )
  for (let r = 0; r < RANK; r++)
    for (let i = 0; i < WIDTH; i++) errors[i]! += values[HALF + r * WIDTH + i]! * hidden[r]!
  for (let r = 0; r < RANK; r++) {
    const back = errors.reduce((sum, error, i) => sum + error * values[HALF + r * WIDTH + i]!, 0)
    for (let i = 0; i < WIDTH; i++) {
      gradient[r * WIDTH + i]! += back * input[i]!
      gradient[HALF + r * WIDTH + i]! += errors[i]! * hidden[r]!
    }
  }
  return errors.reduce((sum, error) => sum + error ** 2, 0) / WIDTH
}

/** @param rate the learning rate, which falls to zero over the run */
function adam(facts: Fact[], rate: number) {
  const first = new Float32Array(2 * HALF)
  const second = new Float32Array(2 * HALF)
  return (values: Float32Array, step: number) => {
    const gradient = new Float32Array(2 * HALF)
    for (const fact of facts) errorOn(fact, values, gradient)
    const size = (rate * (1 - step / STEPS) * Math.sqrt(1 - 0.95 ** step)) / (1 - 0.5 ** step)
    for (let i = 0; i < values.length; i++) {
      first[i] = 0.5 * first[i]! + 0.5 * gradient[i]!
      second[i] = 0.95 * second[i]! + 0.05 * gradient[i]! ** 2
      values[i]! -= (size * first[i]!) / (Math.sqrt(second[i]!) + 1e-8)
    }
  }
}

type Step = ReturnType<typeof adam>

function alone(train: Step) {
  const values = START.slice()
  for (let step = 1; step <= STEPS; step++) train(values, step)
  return values
}

/** @param ratio R, the steps that a link needs to send one byte a parameter */
function together(sites: Step[], ratio: number, isAlike = true) {
  const time = new VirtualTime()
  const speed = (2 * HALF) / (ratio * STEP_MS)
  const links = {
    ...createLinks({ kind: 'uniform', latency: 10 }, IDS, random(0)),
    bandwidth: () => ({ up: speed, down: speed }),
  }
  const network = simulatedNetwork({ time, random: random(1), links })
  const run = async () => {
    const { peers, stop } = await averagingSwarm({
      peers: IDS.length,
      groups: [2 * HALF],
      factory: components => sparse({})({ ...components, tensors, contribution, isAlike: () => isAlike }),
      initial: () => START,
      clock: time,
      transportOf: id => network.transport(id),
    })
    for (let step = 1; step <= STEPS; step++) {
      for (const [i, { host, averager }] of peers.entries()) {
        sites[i]!(host.values, step)
        averager.onStep(++host.step)
      }
      await time.sleep(STEP_MS)
      await Promise.all(peers.map(({ averager }) => averager.shared!.overdue(UNMIXED * STEPS, signal)))
    }
    await Promise.all(peers.map(({ averager }) => averager.shared!.flush(signal)))
    const model = new Float32Array(2 * HALF)
    await peers[0]!.averager.shared!.copy(model)
    await stop()
    const warnings = peers.map(({ events }) => events.flatMap(event => (event.type === 'warning' ? event.reason : [])))
    return { model, warnings }
  }
  return time.run(run())
}

const meanError = (values: Float32Array) =>
  OWN.reduce((sum, fact) => sum + errorOn(fact, values) + errorOn(COMMON, values), 0) / 8

for (const [ratio, rate] of [
  [5, 0.004],
  [17, 0.001],
] as const) {
  test(`a short LoRA run on a full link, at R = ${ratio}, ends ahead of a site alone`, async t => {
    const sites = () => OWN.map(fact => adam([COMMON, fact], rate))
    const { model } = await together(sites(), ratio)
    const [joint, lone] = [model, alone(sites()[0]!)].map(meanError)
    t.log(joint, lone)
    t.true(joint! < lone!)
  })
}

test('the only site that has much to learn is not clipped', async t => {
  // The others' steps are a tenth as long, as those of sites that have converged.
  const sites = OWN.map((fact, i) => (i === 3 ? adam([fact], 0.004) : adam([COMMON], 0.0004)))
  const { model, warnings } = await together(sites, 0.05)
  t.log(errorOn(OWN[3]!, model))
  t.true(errorOn(OWN[3]!, model) < 0.1 * errorOn(OWN[3]!, START))
  t.deepEqual(warnings.flat(), [])
})

test('what the bound cuts off the change of a site that is alike arrives later', async t => {
  const leap = noise(2 * HALF, 'leap', 0.02)
  // One site makes a step twenty times as long as any other, and never repeats it.
  const sites = IDS.map(
    (id): Step =>
      (values, step) => {
        const change = id === IDS[3] && step === 10 ? leap : noise(2 * HALF, `${id} ${step}`, 0.001)
        for (const [i, each] of change.entries()) values[i]! += each
      },
  )
  const { model } = await together(sites, 0.05)
  const along = leap.reduce((sum, each, i) => sum + each * (model[i]! - START[i]!), 0) / sumOfSquares(leap)
  t.log(along)
  t.true(along > 0.7)
})

test('a loop with a wrong learning rate, which was not found alike, hardly counts and is told', async t => {
  const sites = OWN.map((fact, i) => (i === 3 ? adam([fact], 0.4) : adam([COMMON], 0.004)))
  const { model, warnings } = await together(sites, 0.05, false)
  t.log(errorOn(COMMON, model))
  t.true(errorOn(COMMON, model) < 0.1 * errorOn(COMMON, START))
  t.deepEqual(warnings, [[], [], [], ['updates-clipped']])
})
