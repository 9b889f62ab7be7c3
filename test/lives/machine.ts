import type { PeerTrainer } from '../../src/compute/trainer/trainer.ts'
import { MurmurError } from '../../src/core/errors.ts'
import type { Clock } from '../../src/core/time/clock.ts'
import { sharedFloats } from '../../src/core/vectors/parameters.ts'
import { ExternalHost } from '../../src/peer/external/external-host.ts'
import type { ExternalTrainer } from '../../src/peer/external/external-trainer.ts'
import { matchTensors } from '../../src/peer/external/match-tensors.ts'
import { MemoryNeed } from '../../src/peer/external/memory-need.ts'
import { layoutOfList, tensorListSchema } from '../../src/peer/external/tensor-list.ts'
import type { PeerComponents } from '../../src/peer/peer.ts'
import type { CheckpointStore } from '../../src/run/checkpoint/checkpoint-store.ts'
import type { ShardCopy } from '../../src/run/checkpoint/copy-store.ts'
import { inMemory } from '../../src/run/checkpoint/model-state.ts'
import type { RunSpecification } from '../../src/run/specification/schema.ts'
import type { Fault, Life } from './life.ts'
import { freshOptimizer, type Mark, markingLoop, type Optimizer } from './marking-loop.ts'
import { lossOf, MATRIX, startingModel } from './model.ts'
import type { Secrecy } from './secrecy.ts'
import { ageOf, shardTrainer } from './shard-trainer.ts'

export type Checkpoint = Parameters<CheckpointStore['write']>[0]

/** What all machines of a life share: see the class of this name. */
interface Play {
  readonly life: Life
  readonly specification: RunSpecification
  readonly now: number
  readonly orderAt: number
  readonly slowestStep: number
  readonly secrecy: Secrecy
  readonly marks: Mark[]
  readonly models: Record<string, Float32Array>
  readonly checkpoints: Record<string, Checkpoint>
  onGivenUp(site: string, model: Float32Array): void
}

/** Tells vectors apart. */
const digestOf = (values: Float32Array): number => values.reduce((sum, value, i) => sum + value * (i + 1), 0)

const matrixOf = (model: Float32Array): Float32Array => model.slice(MATRIX.offset, MATRIX.offset + MATRIX.length)

export function hostOf(loop: ExternalTrainer, specification: RunSpecification, clock: Clock): PeerTrainer {
  const { averaging } = specification
  const layout = layoutOfList(tensorListSchema.parse({ tensors: loop.tensors }), specification)
  const need = new MemoryNeed({ record() {} }, { specification, layout, free: { memory: 1e12, disk: 1e12 } })
  const averagesGradients = averaging.algorithm === 'all-reduce'
  return new ExternalHost(
    { trainer: loop, clock, need, scratch: sharedFloats, averagesGradients, averaging },
    { layout, spans: matchTensors(layout, loop) },
  )
}

/** A site's trainer and its disk, which outlasts its processes. Both note what the checks need. */
export class Machine {
  /** The stage or expert that it hosts. */
  part: number
  /** What its loop meets in its next step. */
  readonly due = new Set<Fault['kind']>()
  /** The true validation loss of each model that it has scored, and of each that it has kept as the best. */
  readonly scored: number[] = []
  readonly best: number[] = []
  /** Its all-reduce steps, with what it applied the gradient to. */
  readonly rounds: { at: number; gradient: number; matrix: Float32Array; optimizer: number }[] = []
  /** Its steps on a split model, and the ages of the other parts that it has collected. */
  readonly trained: { at: number; shard: string; age: number }[] = []
  readonly collected: Record<string, number> = {}
  readonly #site: string
  readonly #play: Play
  readonly #copies = new Map<string, ShardCopy>()
  #optimizer = freshOptimizer()
  #savedOptimizer: Optimizer = freshOptimizer()
  #best: Checkpoint | undefined

  constructor(play: Play, site: string) {
    this.#play = play
    this.#site = site
    this.part = play.life.sites[site]!.hosts ?? 0
  }

  openTrainer(clock: Clock, isOver: () => boolean): PeerTrainer {
    const [play, site] = [this.#play, this.#site]
    const { life, specification } = play
    const { split, ballast, isBusy, hasDeadline } = life
    const { step: seconds, plans = life.length, validates, examples } = life.sites[site]!
    const onTrained = (shard: string, age: number): void => void this.trained.push({ at: play.now, shard, age })
    if (split) return shardTrainer({ clock, split, part: this.part, seconds, onTrained })
    const [values, optimizer] = [startingModel(ballast), structuredClone(this.#savedOptimizer)]
    play.models[site] = values
    this.#optimizer = optimizer
    const loop = markingLoop({
      ...{ site, clock, values, optimizer, ballast, isBusy, seconds, marks: play.marks, isOver },
      evaluate: validates ? () => this.#score(values) : undefined,
      onGradient: () => play.secrecy.onGradient(site),
      onAveraged: gradient => this.#onAveraged(gradient, values),
      meetsNaN: () => this.due.delete('nan'),
      isEmpty: () => this.due.delete('empty'),
      examples,
      reloads: () => this.due.delete('reload'),
      stepsPerMark: Math.ceil(hasDeadline ? (4 * play.slowestStep) / seconds : 4),
      steps: hasDeadline ? undefined : plans || undefined,
    })
    return hostOf(loop, specification, clock)
  }

  #onAveraged(gradient: Float32Array, values: Float32Array): void {
    const { life, secrecy, marks, now } = this.#play
    if (life.isMasked) secrecy.onApplied(this.#site, gradient, marks)
    if (!gradient.some(Boolean)) return // a secure step without a sum
    const optimizer = digestOf(this.#optimizer.first) + digestOf(this.#optimizer.second)
    this.rounds.push({ at: now, gradient: digestOf(matrixOf(gradient)), matrix: matrixOf(values), optimizer })
  }

  /** @param dead fires when the process is killed */
  openDisk(dead: AbortSignal): Pick<PeerComponents, 'checkpoints' | 'storePart' | 'copies'> {
    const [play, site] = [this.#play, this.#site]
    const isFull = ({ kind, sites, at, to }: Fault): boolean =>
      kind === 'full-disk' && sites.includes(site) && at <= play.now && play.now < Math.min(to, play.orderAt)
    const stored = (state: Checkpoint): Checkpoint => {
      if (dead.aborted || play.life.faults.some(isFull))
        throw new MurmurError({ code: 'STORAGE_FAILED', message: 'The disk is full', details: { cause: 'ENOSPC' } })
      // A clone would still share the trainer's memory.
      const vectors = Object.entries(state.optimizer).map(([name, each]) => [
        name,
        { ...each, values: each.values.slice() },
      ])
      return structuredClone({ ...state, parameters: state.parameters.slice(), optimizer: Object.fromEntries(vectors) })
    }
    return {
      checkpoints: {
        write: async state => {
          play.checkpoints[site] = stored(state)
          this.#savedOptimizer = structuredClone(this.#optimizer)
          return { path: site, bytes: 0 }
        },
        writeAside: async ({ parameters }, path) => {
          play.onGivenUp(site, parameters.slice())
          return { path }
        },
        kept: {
          writeBest: async state => {
            this.#best = stored({ ...state, parameters: await inMemory(state.parameters) })
            this.best.push(lossOf(this.#best.parameters, play.life.overfitsAt))
          },
          read: async which => (which === 'best' ? this.#best : undefined),
        },
      },
      copies: {
        write: async (name, copy) => void this.#copies.set(name, copy),
        read: async name => this.#copies.get(name),
      },
      storePart: async ({ name, parameters, isBest }) => {
        if (!isBest) this.collected[name] = ageOf(name, parameters)
      },
    }
  }

  #score(model: Float32Array): number {
    this.scored.push(lossOf(model, this.#play.life.overfitsAt))
    return this.scored.at(-1)!
  }
}
