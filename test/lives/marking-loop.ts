import type { Clock } from '../../src/core/clock.ts'
import { random } from '../../src/core/random.ts'
import type { ExternalTrainer, LoopListener } from '../../src/peer/external/external-trainer.ts'

// A loop whose work can be recognized in any model. Every few steps it takes a value that nobody has moved, and raises it.

/** Whole quantization blocks, so that checkpoints have no padding. */
const [COMMON, MARKS] = [256, 768]

/** Common values that all sites pull to one target. */
const PULLED = 16

/** What a step adds to its mark. */
const RATE = 0.002

export const TENSORS = [
  { name: 'common', shape: [COMMON], role: 'trained' },
  { name: 'marks', shape: [MARKS], role: 'trained' },
] as const

/** Some steps of one site in a row. */
export interface Mark {
  index: number
  site: string
  steps: number
  /** Virtual seconds of the last one. */
  at: number
}

const draws = random('target')
const TARGET = Array.from({ length: COMMON }, () => draws.normal())

export const startingModel = (): Float32Array =>
  Float32Array.from({ length: COMMON + MARKS }, (_, i) => 0.98 * (TARGET[i] ?? 0))

/** The factor with which these steps count in a model: 1/n in the mean of n sites. */
export const weightIn = (model: Float32Array, { index, steps }: Mark): number => model[COMMON + index]! / (steps * RATE)

interface LoopInit {
  site: string
  clock: Clock
  values: Float32Array
  /** Of all sites. */
  marks: Mark[]
  /** Of a step, in a burst and in the long run. */
  seconds: number
  sustainedSeconds: number
  stepsPerMark: number
  steps: number | undefined
  validates: boolean | undefined
  isOver(): boolean
  meetsNaN(): boolean
  /** Whether it loads the starting model now. */
  reloads(): boolean
}

export function markingLoop(init: LoopInit): ExternalTrainer {
  const { site, clock, values, marks, steps } = init
  const gradient = new Float32Array(values.length)
  let mark: Mark | undefined
  let peer: LoopListener
  let made = 0
  const began = clock.now()
  const differentiate = (): void => {
    if (!mark || mark.steps >= init.stepsPerMark || clock.now() / 1000 > mark.at + 15) {
      if (marks.length === MARKS) throw new Error('This life needs more marks')
      mark = { index: marks.length, site, steps: 0, at: 0 }
      marks.push(mark)
    }
    Object.assign(mark, { steps: mark.steps + 1, at: clock.now() / 1000 })
    gradient.fill(0)[COMMON + mark.index] = -1
    for (let i = 0; i < PULLED; i++) gradient[i] = values[i]! - TARGET[i]!
    if (init.meetsNaN()) gradient[0] = Number.NaN
  }
  /** The loss is the number of this site's marks that the model lacks. */
  const evaluate = async () => ({
    loss: marks.filter(each => each.site === site && weightIn(values, each) < 0.002).length,
  })
  return {
    tensors: TENSORS,
    plan: { steps, skips: true },
    gradients: true,
    recover() {},
    ...(init.validates && { evaluate }),
    connect(listener) {
      peer = listener
    },
    read: (offset, into) => into.set(values.subarray(offset, offset + into.length)),
    write(offset, given) {
      values.set(given, offset)
      mark = undefined
    },
    add(offset, delta, scale) {
      for (let i = 0; i < delta.length; i++) values[offset + i]! += scale * delta[i]!
    },
    async run({ from, until, averageGradient }, onStep, signal) {
      for (let step = from + 1; step <= Math.min(until, steps ?? Infinity); step++) {
        if (signal.aborted || init.isOver()) return
        if (init.reloads()) {
          values.set(startingModel())
          mark = undefined
          return peer.discard('reload')
        }
        // Alone, a fast site would make thousands of steps, which cost time and show nothing new.
        const isFarAhead = made++ > 40 + (clock.now() - began) / (1000 * init.sustainedSeconds)
        await clock.sleep(1000 * (isFarAhead ? init.sustainedSeconds : init.seconds))
        differentiate()
        await averageGradient?.(gradient)
        for (let i = 0; i < values.length; i++) values[i]! -= RATE * gradient[i]!
        onStep({ step, loss: 1, tokens: 1, stepMs: 1000 * init.seconds })
      }
    },
  }
}
