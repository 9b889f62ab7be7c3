import type { TelemetryEvent } from '../../src/core/events/telemetry.ts'
import { random } from '../../src/core/math/random.ts'
import { VirtualTime } from '../../src/core/time/virtual-time.ts'
import { rootMeanSquare } from '../../src/core/vectors/vector.ts'
import type { AveragerFactory, SavedOuterState } from '../../src/exchange/averager.ts'
import { withReplaceableHandlers } from '../../src/network/replaceable-handlers.ts'
import { createLinks } from '../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../src/network/simulation/simulated-network.ts'
import type { Transport } from '../../src/network/transport.ts'
import { ExternalHost } from '../../src/peer/external/external-host.ts'
import { externalSpecification } from '../../src/peer/external/external-specification.ts'
import type { ExternalStep, ExternalTrainer } from '../../src/peer/external/external-trainer.ts'
import { matchTensors } from '../../src/peer/external/match-tensors.ts'
import { MemoryNeed } from '../../src/peer/external/memory-need.ts'
import { layoutOfList, tensorListSchema } from '../../src/peer/external/tensor-list.ts'
import type { Reading } from '../../src/peer/member/vitals.ts'
import { createPeer } from '../../src/peer/peer.ts'
import type { CheckpointStore } from '../../src/run/checkpoint/checkpoint-store.ts'

/** Times are virtual seconds. */
export interface VirtualLoop {
  /** Factors by which it departs from a careful site. */
  rate?: number
  inputs?: number
  loss?: number
  /** Of a step. @default 0.4 */
  step?: number
  joins?: number
  stops?: number
  /** After it has stopped, it starts again without its mistakes. */
  mends?: boolean
  /** The time from its stop to that start. @default 0.1 */
  away?: number
  /** The step from which its rate is right, without a restart. */
  mendsRateAt?: number
  hasPlan?: boolean
  shareMetrics?: boolean
  /** Puts something else in its loop's place. */
  wrap?(loop: ExternalTrainer, clock: VirtualTime): ExternalTrainer
  /** The same for its transport. */
  tap?(transport: Transport): Transport
  kept?: CheckpointStore['kept']
  /** Added to its labels. A site that gives this has all classes; the others have two each. */
  shift?: number
}

type Checkpoint = Parameters<CheckpointStore['write']>[0]

const [CLASSES, FEATURES, BATCH, STEPS] = [10, 24, 16, 60]
const WEIGHTS = CLASSES * FEATURES
const tensors = [
  { name: 'weight', shape: [CLASSES, FEATURES], role: 'trained' },
  { name: 'running_var', shape: [1], role: 'statistic' },
] as const
const draws = random('centres')
const centres = Array.from({ length: CLASSES }, () => Array.from({ length: FEATURES }, () => 0.7 * draws.normal()))

function examples(seed: string, classes: readonly number[], count: number) {
  const stream = random(seed)
  return Array.from({ length: count }, (_, i) => {
    const label = classes[i % classes.length]!
    return { label, x: centres[label]!.map(centre => centre + stream.normal()) }
  })
}

function softmax(values: Float32Array, x: readonly number[]): number[] {
  const logits = centres.map((_, c) => x.reduce((sum, value, i) => sum + value * values[c * FEATURES + i]!, 0))
  const odds = logits.map(logit => Math.exp(logit - Math.max(...logits)))
  const total = odds.reduce((a, b) => a + b)
  return odds.map(each => each / total + 1e-12)
}

const classesOf = (id: string): number[] => [0, 1].map(i => (2 * (id.charCodeAt(0) - 97) + i) % CLASSES)

/** Softmax regression with SGD, behind a normalization of its inputs. */
function loopOf(
  id: string,
  site: VirtualLoop,
  values: Float32Array,
  time: VirtualTime,
  endMs: number,
): ExternalTrainer {
  const { inputs = 1, loss: factor = 1, step: seconds = 0.4, hasPlan = true, shift } = site
  const batch = (seed: string, count: number) =>
    examples(seed, shift === undefined ? classesOf(id) : [...centres.keys()], count).map(({ x, label }) => ({
      x,
      label: (label + (shift ?? 0)) % CLASSES,
    }))
  const train = (step: number): ExternalStep => {
    const rate = step < (site.mendsRateAt ?? Infinity) ? (site.rate ?? 1) : 1
    const gradient = new Float32Array(WEIGHTS)
    let loss = 0
    for (const { x, label } of batch(`${id} ${step}`, BATCH))
      for (const [c, p] of softmax(values, x).entries()) {
        if (c === label) loss -= (factor * Math.log(p)) / BATCH
        for (const [i, value] of x.entries())
          gradient[c * FEATURES + i]! += (factor * (p - Number(c === label)) * value) / BATCH
      }
    for (const [i, value] of gradient.entries()) values[i]! -= 0.05 * rate * value
    values[WEIGHTS]! += 0.1 * (inputs ** 2 - values[WEIGHTS]!)
    const readings: Omit<Reading, 'ceiling'>[] = [
      { measure: 'rate', of: 'SGD', value: 0.05 * rate },
      { measure: 'statistic', of: 'running_var', value: inputs ** 2 },
      { measure: 'gradient', of: '', value: rootMeanSquare(gradient) },
    ]
    return { step, loss, readings: readings.map(reading => ({ ...reading, ceiling: reading.value })) }
  }
  return {
    tensors,
    plan: hasPlan ? { steps: STEPS, skips: true } : {},
    evaluatesFirst: true,
    recover() {}, // plain SGD has no state
    evaluate: () => batch('held', 50).reduce((sum, { x, label }) => sum - Math.log(softmax(values, x)[label]!) / 50, 0),
    read: (offset, into) => into.set(values.subarray(offset, offset + into.length)),
    write: (offset, given) => values.set(given, offset),
    add(offset, delta, scale) {
      for (const [i, value] of delta.entries()) values[offset + i]! += scale * value
    },
    async run({ from, until }, onStep, signal) {
      for (let step = from + 1; step <= Math.min(until, STEPS) && time.now() < endMs && !signal.aborted; step++) {
        await time.sleep(1000 * seconds)
        onStep(train(step))
      }
    },
  }
}

/** Users' own loops, named by letters, train in virtual time. The first is the founder. */
export async function trainLoops(
  sites: Record<string, VirtualLoop>,
  settings: Record<string, unknown> = {},
  averager?: AveragerFactory,
) {
  const ids = Object.keys(sites)
  const specification = externalSpecification({ tensors }, { 'sites.pace': 'auto', ...settings })
  const layout = layoutOfList(tensorListSchema.parse({ tensors }), specification)
  const [time, stream] = [new VirtualTime(), random('loops')]
  const links = createLinks({ kind: 'uniform', latency: 10, up: 100, down: 100 }, ids, stream.fork('links'))
  const network = simulatedNetwork({ time, random: stream.fork('network'), links })
  const events: (TelemetryEvent & { by: string; at: number })[] = []
  const models: Record<string, Float32Array> = {}
  const checkpoints: Record<string, Checkpoint[]> = Object.fromEntries(ids.map(id => [id, []]))
  const outerStates = new Map<string, SavedOuterState & { step: number }>()
  const outerOf = (id: string): CheckpointStore['outer'] => ({
    write: async (state, step) => void outerStates.set(id, { ...state, step }),
    read: async () => outerStates.get(id),
  })
  const live = async (id: string, site: VirtualLoop, resumed?: Checkpoint) => {
    await time.sleep(1000 * (site.joins ?? 0))
    const initial = random(id)
    models[id] = Float32Array.from({ length: WEIGHTS + 1 }, (_, i) => (i < WEIGHTS ? 0.1 * initial.normal() : 1))
    const loop = loopOf(id, site, models[id], time, 1000 * (specification.time ?? Infinity))
    const need = new MemoryNeed({ record() {} }, { specification, layout, free: { memory: 1e12, disk: 1e12 } })
    const trainer = new ExternalHost(
      {
        trainer: site.wrap?.(loop, time) ?? loop,
        clock: time,
        need,
        averagesGradients: specification.averaging.algorithm === 'all-reduce',
        scratch: length => new Float32Array(length),
      },
      { layout, spans: matchTensors(layout, loop) },
    )
    if (resumed) await trainer.restore(resumed)
    const transport = withReplaceableHandlers(network.transport(id))
    await transport.start()
    const stop = new AbortController()
    if (site.stops) time.schedule(1000 * site.stops, () => stop.abort('stopped'))
    const write: CheckpointStore['write'] = async state => {
      checkpoints[id]!.push(state)
      return { path: id, bytes: 0 }
    }
    const record = (event: TelemetryEvent) => void events.push({ ...event, by: id, at: time.now() / 1000 })
    await createPeer(
      {
        transport: site.tap?.(transport) ?? transport,
        trainer,
        checkpoints: { write, kept: site.kept, outer: averager && outerOf(id) },
        clock: time,
        random: stream.fork(`${id} ${!resumed}`),
        telemetry: { record },
      },
      {
        specification,
        name: id,
        averager,
        resumed,
        shareMetrics: site.shareMetrics,
        introducer: id === ids[0] ? undefined : ids[0],
        quorum: site.joins ? 1 : ids.filter(each => !sites[each]!.joins).length,
      },
    ).run(stop.signal)
    await time.sleep(100) // its last messages are under way
    network.kill(id)
    if (site.mends) await live(id, { joins: site.away ?? 0.1 }, checkpoints[id]!.at(-1))
  }
  await time.run(Promise.all(ids.map(id => live(id, sites[id]!))))
  const all = <K extends TelemetryEvent['type']>(id: string, type: K) =>
    events.filter((event): event is Extract<(typeof events)[0], { type: K }> => event.by === id && event.type === type)
  return {
    all,
    checkpoints,
    seconds: time.now() / 1000,
    result: (id: string) => all(id, 'result').at(-1)!,
    said: (id: string, reason: string) => all(id, 'warning').filter(warning => warning.reason === reason),
    variance: (id: string) => models[id]![WEIGHTS]!,
    /** Of the first of these sites' model, on the classes of them all. */
    accuracy: (judged: readonly string[]) =>
      examples('test', judged.flatMap(classesOf), 1000).filter(({ x, label }) => {
        const odds = softmax(models[judged[0]!]!, x)
        return odds[label] === Math.max(...odds)
      }).length / 1000,
  }
}
