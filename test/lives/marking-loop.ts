import { random } from '../../src/core/math/random.ts'
import type { Clock } from '../../src/core/time/clock.ts'
import type { ExternalTrainer, LoopListener } from '../../src/peer/external/external-trainer.ts'
import { MARKS, MATRIX, RATE, SLOPE, startingModel, TARGET, tensorsOf } from './model.ts'

// A loop whose work can be recognized in any model. Every few steps it takes a value that nobody has moved, and raises it.
// It also trains a matrix by Adam, on noisy gradients.

/** Common values that all sites pull to one target. */
const PULLED = 16

/** The draws that move a busy run's ballast. A step begins anywhere among them, which costs less than new ones. */
const JITTER = 4099

/** Some steps of one site in a row. */
export interface Mark {
  index: number
  site: string
  steps: number
  /** Virtual seconds of the last one. */
  at: number
}

/** The factor with which these steps count in a model: 1/n in the mean of n sites. */
export const weightIn = (model: Float32Array, { index, steps }: Mark): number =>
  model[MARKS.offset + index]! / (steps * RATE.mark)

/** Adam's moments of the matrix. */
export const freshOptimizer = () => ({
  first: new Float32Array(MATRIX.length),
  second: new Float32Array(MATRIX.length).fill(2),
})

export type Optimizer = ReturnType<typeof freshOptimizer>

interface LoopInit {
  site: string
  clock: Clock
  values: Float32Array
  optimizer: Optimizer
  ballast: number | undefined
  /** See `Life.isBusy`. */
  isBusy: boolean | undefined
  /** Of all sites. */
  marks: Mark[]
  /** Of a step. */
  seconds: number
  stepsPerMark: number
  steps: number | undefined
  evaluate: (() => number) | undefined
  onGradient(): void
  /** Called with what all-reduce has made of a gradient, before the update. */
  onAveraged(gradient: Float32Array): void
  isOver(): boolean
  meetsNaN(): boolean
  isEmpty(): boolean
  examples: number | undefined
  /** Whether it loads the starting model now. */
  reloads(): boolean
}

export function markingLoop(init: LoopInit): ExternalTrainer {
  const { site, clock, values, optimizer, marks, steps } = init
  const gradient = new Float32Array(values.length)
  const noise = random(`${site} ${clock.now()}`)
  const jitter = Float32Array.from({ length: init.isBusy ? JITTER : 0 }, () => RATE.matrix * (noise.next() - 0.5))
  let mark: Mark | undefined
  let peer: LoopListener
  const differentiate = (): void => {
    if (!mark || mark.steps >= init.stepsPerMark || clock.now() / 1000 > mark.at + 15) {
      if (marks.length === MARKS.length) throw new Error('This life needs more marks')
      mark = { index: marks.length, site, steps: 0, at: 0 }
      marks.push(mark)
    }
    Object.assign(mark, { steps: mark.steps + 1, at: clock.now() / 1000 })
    gradient.fill(0)[MARKS.offset + mark.index] = -1
    for (let i = 0; i < PULLED; i++) gradient[i] = values[i]! - TARGET[i]!
    for (let i = 0; i < MATRIX.length; i++) gradient[MATRIX.offset + i] = 4 * (noise.next() - 0.5) - SLOPE[i]!
    if (init.meetsNaN()) gradient[0] = Number.NaN
  }
  const update = (): void => {
    const { first, second } = optimizer
    for (let i = 0; i < PULLED; i++) values[i]! -= RATE.mark * gradient[i]!
    for (let i = MARKS.offset; i < MARKS.offset + marks.length; i++) values[i]! -= RATE.mark * gradient[i]!
    for (let i = 0; i < MATRIX.length; i++) {
      const slope = gradient[MATRIX.offset + i]!
      first[i]! += 0.5 * (slope - first[i]!)
      second[i]! += 0.05 * (slope ** 2 - second[i]!)
      values[MATRIX.offset + i]! -= (RATE.matrix * first[i]!) / Math.sqrt(second[i]! / 2)
    }
    if (!init.isBusy) return
    const shift = noise.integer(JITTER)
    for (let i = MARKS.offset + MARKS.length; i < values.length; i++) values[i]! += jitter[(i + shift) % JITTER]!
  }
  return {
    tensors: tensorsOf(init.ballast),
    plan: { steps, skips: true, examples: init.examples },
    gradients: true,
    evaluate: init.evaluate,
    recover: () => void Object.assign(optimizer, freshOptimizer()),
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
    readMoment(moment, offset, into) {
      into.fill(0)
      inMatrix(offset, into.length, (own, at) => {
        into[at] = optimizer[moment][own]!
      })
    },
    mixMoment(moment, offset, given, share) {
      inMatrix(offset, given.length, (own, at) => {
        optimizer[moment][own] = (1 - share) * optimizer[moment][own]! + share * given[at]!
      })
    },
    onMoments() {},
    async run({ from, until, averageGradient }, onStep, signal) {
      for (let step = from + 1; step <= Math.min(until, steps ?? Infinity); step++) {
        if (signal.aborted || init.isOver()) return
        if (init.reloads()) {
          values.set(startingModel())
          mark = undefined
          return peer.discard('reload')
        }
        await clock.sleep(1000 * init.seconds)
        if (init.isEmpty()) gradient.fill(0)
        else differentiate()
        init.onGradient()
        await averageGradient?.(gradient)
        if (averageGradient) init.onAveraged(gradient)
        update()
        onStep({ step, loss: 1, tokens: 1, stepMs: 1000 * init.seconds })
      }
    },
  }
}

/** Visits the matrix's entries in a range of the model, with their places in both. */
function inMatrix(offset: number, length: number, visit: (own: number, at: number) => void): void {
  const end = Math.min(offset + length, MATRIX.offset + MATRIX.length)
  for (let i = Math.max(offset, MATRIX.offset); i < end; i++) visit(i - MATRIX.offset, i - offset)
}
