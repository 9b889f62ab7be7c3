import type { PeerTrainer } from '../../src/compute/trainer/trainer.ts'
import { random } from '../../src/core/math/random.ts'
import type { ParameterLayout } from '../../src/core/model/layout.ts'
import type { StageHost, StageLink } from '../../src/core/model/shard-host.ts'
import { layoutHosted, layoutPath, layoutSplitShard, splitShardName } from '../../src/core/model/shard-layout.ts'
import type { Clock } from '../../src/core/time/clock.ts'
import { Condition } from '../../src/core/time/condition.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { bareState } from '../../src/run/checkpoint/model-state.ts'
import type { Split } from './life.ts'

// The trainer of a stage, or of the trunk and an expert. A step moves each shard in a direction of its own, so its values show its age.

const [LENGTH, RATE, ACTIVATIONS] = [256, 0.001, 16]

const draws = random('parts')
const START = Array.from({ length: LENGTH }, () => draws.normal())

/** Rows of a Hadamard matrix: one shard's values have the age 0 as another's. */
const directionOf = (shard: string, i: number): number =>
  (i >> (shard === 'trunk' ? 7 : Number(shard.at(-1)))) & 1 ? 1 : -1

/** The steps that these values of a shard hold. */
export const ageOf = (shard: string, values: Float32Array): number =>
  Math.round(START.reduce((sum, start, i) => sum + directionOf(shard, i) * (values[i]! - start), 0) / (LENGTH * RATE))

export function layoutOf({ kind }: Split, part: number): ParameterLayout {
  const tensor = (name: string) => ({ name, part: name, shape: [16, LENGTH / 16] })
  return kind === 'stage'
    ? layoutSplitShard([tensor(`blocks-${part}`)], splitShardName(kind, part), 1)
    : layoutHosted(layoutPath([tensor('attention'), { ...tensor('mlp'), expert: true }], 1), [part])
}

export const agesIn = ({ shards }: ParameterLayout, values: Float32Array): Record<string, number> =>
  Object.fromEntries(shards.map(({ name, offset }) => [name, ageOf(name, values.subarray(offset))]))

interface ShardInit {
  clock: Clock
  split: Split
  part: number
  /** Of a step. */
  seconds: number
  onTrained(shard: string, age: number): void
}

export function shardTrainer({ clock, split, part, seconds, onTrained }: ShardInit): PeerTrainer {
  const layout = layoutOf(split, part)
  const values = Float32Array.from({ length: layout.length }, (_, i) => START[i % LENGTH]!)
  const stage = split.kind === 'stage' ? new Stage(clock, split, part) : undefined
  let trained = layout.shards
  let step = 0
  const adopt = async (parameters: Float32Array, at: number): Promise<void> => {
    values.set(parameters)
    step = at
  }
  return {
    layout,
    stage,
    description: { backend: 'test', threads: 1, data: '', dataShare: stage && part > 0 ? 0 : 1, tokensPerStep: 1 },
    allocate: sharedFloats,
    adopt,
    restore: state => adopt(state.parameters, state.step),
    save: async () => ({ ...bareState(step), parameters: values.slice() }),
    leadSchedule(_lead, _steps, _scale, trunkLead) {
      trained = layout.shards.filter(({ name }) => name !== 'trunk' || trunkLead !== Infinity)
    },
    async snapshot(offset, into) {
      into.set(values.subarray(offset, offset + into.length))
      return { step }
    },
    async apply(offset, delta, scale) {
      for (let i = 0; i < delta.length; i++) values[offset + i]! += scale * delta[i]!
      return { step }
    },
    // An expert fits the trunk with which it was trained.
    async evaluate() {
      const [trunk = 0, expert = trunk] = Object.values(agesIn(layout, values))
      return { loss: 1 + 100 / (100 + expert) + Math.abs(trunk - expert) / 400, metrics: {}, step, tokens: 1 }
    },
    async run(until, onStep, signal) {
      while (step < until && !signal.aborted) {
        if (!stage?.index) await clock.sleep(1000 * seconds)
        if (stage && !(await stage.nextBatch(signal))) return
        for (const { name, offset } of trained) {
          for (let i = 0; i < LENGTH; i++) values[offset + i]! += RATE * directionOf(name, i)
          onTrained(name, ageOf(name, values.subarray(offset)))
        }
        const ms = 1000 * seconds
        onStep({ step: ++step, loss: 1, learningRate: RATE, gradientNorm: 1, stepMs: ms, wallMs: ms })
      }
    },
  }
}

/** Passes micro-batches on unchanged. */
class Stage implements StageHost {
  readonly index: number
  readonly count: number
  readonly layouts: readonly ParameterLayout[]
  readonly activations: number
  readonly places = 4
  readonly #passed: Condition
  #batches = 0
  #next!: StageLink

  constructor(clock: Clock, split: Split, index: number) {
    this.index = index
    this.count = split.count
    this.activations = split.activations ?? ACTIVATIONS
    this.layouts = Array.from({ length: split.count }, (_, part) => layoutOf(split, part))
    this.#passed = new Condition(clock)
  }

  connect(next: StageLink): void {
    this.#next = next
  }

  async pass(...[call, values, answer, signal]: Parameters<StageLink['pass']>): Promise<number> {
    if (this.index === 0) answer.fill(1)
    else await this.#next.pass(call, values, answer, signal)
    this.#batches += Number(call.trains)
    this.#passed.notifyAll()
    return 1
  }

  /** Resolves when a micro-batch has come back through this stage. @returns false if the signal fired first */
  async nextBatch(signal: AbortSignal): Promise<boolean> {
    if (this.index === 0)
      await this.#next
        .pass(
          { id: crypto.randomUUID(), trains: true },
          sharedFloats(this.activations).fill(1),
          sharedFloats(this.activations),
          signal,
        )
        .catch((error: unknown) => {
          if (!signal.aborted) throw error
        })
    while (this.#batches === 0 && !signal.aborted) await this.#passed.wait(60_000, signal)
    this.#batches = 0
    return !signal.aborted
  }
}
