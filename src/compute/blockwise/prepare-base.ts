import { sum } from 'd3-array'
import prettyBytes from 'pretty-bytes'
import { MurmurError } from '../../core/errors.ts'
import { collectGarbage } from '../../core/machine/collect-garbage.ts'
import { freeMemory, obtainableMemory } from '../../core/machine/free-memory.ts'
import type { AdaptedModel } from '../models/adapter.ts'
import type { Model } from '../models/model.ts'
import { BaseWeights, type Residency } from '../weights/base-weights.ts'
import { type MemoryNeeds, memoryNeeds, type Workload } from './memory-needs.ts'

/** How block-wise fine-tuning holds the frozen base and the activations, which trades memory for speed. */
export interface Strategy {
  residency: Residency
  /** The tensors in memory. The others stay on disk. */
  held: MemoryNeeds['tensors']
  recomputes: boolean
  /** The memory that this strategy adds to the process. */
  bytes: number
}

/** Returns the fastest strategy that fits into `room` bytes, or else the smallest. */
export function chooseStrategy(needs: MemoryNeeds, room: number): Strategy {
  const strategy = (residency: Residency, recomputes: boolean, held = needs.tensors): Strategy => {
    const weights = sum(held.map(tensor => tensor[residency])) + (residency === 'stored' ? needs.expanded : 0)
    const reading = held.length < needs.tensors.length ? needs.readAhead : 0
    return {
      residency,
      held,
      recomputes,
      bytes: needs.working + weights + reading + (recomputes ? 0 : needs.activations),
    }
  }
  const inMemory = [strategy('float32', false), strategy('stored', false), strategy('stored', true)]
  const fitting = inMemory.find(({ bytes }) => bytes <= room)
  if (fitting) return fitting
  let left = room - strategy('stored', true, []).bytes
  const held = needs.tensors.filter(({ stored }) => {
    left -= stored
    return left >= 0
  })
  return strategy('stored', true, held)
}

/** Returns a line such as `base in Q4_K (3 GB of 4.5 GB read from disk), activations recomputed`. */
export function describeStrategy({ residency, held, recomputes }: Strategy, { tensors }: MemoryNeeds): string {
  const bytesOf = (some: MemoryNeeds['tensors']): number => sum(some.map(tensor => tensor[residency]))
  const [commonest] = [...Map.groupBy(tensors, ({ format }) => format)].sort(
    ([, a], [, b]) => bytesOf(b) - bytesOf(a),
  )[0]!
  const [all, onDisk] = [prettyBytes(bytesOf(tensors)), bytesOf(tensors) - bytesOf(held)]
  const size = onDisk > 0 ? `${prettyBytes(onDisk)} of ${all} read from disk` : all
  return `base in ${residency === 'float32' ? 'float32' : commonest} (${size}), activations ${recomputes ? 'recomputed' : 'kept'}`
}

/** The share of the free memory that is the limit without `--memory`. Other programs and peers need some too. */
const FREE_SHARE = 0.6
/** The share of the limit that a plan may use. The rest covers the error of the prediction. */
const PLANNED_SHARE = 0.9

/**
 * The sizes at which one graph for the whole model is some percent faster than computing it block by block, and a step
 * is long enough to repay compiling that graph.
 */
const ONE_GRAPH = { leastTokens: 256, mostTokens: 512, mostWeights: 5e8 }
/** The number of copies of the logits that the whole model's graph holds, fitted to a measured peak. */
const LOGIT_COPIES = 4
/** The whole model's graph is chosen only if it fits into memory this many times. */
const AMPLE = 2

export type BlockwiseModel = AdaptedModel & { frozen: BaseWeights }

/** Returns whether a model is an adapter whose base is read from a file as needed. */
export const isBlockwise = (model: Model): model is BlockwiseModel =>
  model.frozen instanceof BaseWeights && model.parts?.every(part => 'base' in part) === true

export interface PrepareBaseInit extends Workload {
  /** The bytes that the caller will allocate later, such as for optimizer state. */
  reservedBytes: number
  /** The limit on the process's resident bytes. @default a share of the free memory */
  memory?: number | undefined
  /** The tokens in every micro-batch, if the caller can run the model as one graph. @default it cannot */
  graphTokens?: number | undefined
  signal?: AbortSignal | undefined
}

export interface BasePlan {
  weights: BaseWeights
  recomputes: boolean
  /** Whether the model runs as one graph instead of block by block. */
  isOneGraph?: boolean
  /** The predicted peak of the process's resident memory. */
  predictedBytes: number
  /** One line that tells the user what was chosen. */
  summary: string
  /** A message for the user if even the smallest plan exceeds `memory`. */
  warning?: string | undefined
}

/**
 * Chooses how to hold a base and its activations, and loads the weights that stay in memory.
 * @throws MurmurError `USAGE` if this machine cannot hold one block; `STORAGE_FAILED`, `CHECKPOINT_INVALID`
 */
export async function prepareBase(
  { frozen: weights, vocabulary }: BlockwiseModel,
  init: PrepareBaseInit,
): Promise<BasePlan> {
  const { memory, reservedBytes, graphTokens = 0, signal } = init
  await weights.hold([], 'stored') // frees the weights that a failed backend may have loaded
  // Tracing allocates an attention mask in float32, and the runtime another.
  requireObtainable(8 * Math.max(...init.shapes.map(({ time }) => time)) ** 2, memory)
  const needs = await memoryNeeds(weights, init)
  collectGarbage()
  const resident = process.memoryUsage.rss()
  const limit =
    memory === undefined ? resident + FREE_SHARE * freeMemory() : Math.min(memory, resident + obtainableMemory())
  const room = PLANNED_SHARE * limit - resident - reservedBytes
  const strategy = chooseStrategy(needs, room)
  const graphBytes = chooseStrategy(needs, Infinity).bytes + LOGIT_COPIES * 4 * graphTokens * vocabulary
  const isOneGraph =
    graphTokens >= ONE_GRAPH.leastTokens &&
    graphTokens <= ONE_GRAPH.mostTokens &&
    weights.layout.length <= ONE_GRAPH.mostWeights &&
    AMPLE * graphBytes <= room
  requireObtainable(reservedBytes + strategy.bytes, memory)
  const held = isOneGraph ? [] : strategy.held.map(({ name }) => name) // one graph reads `weights.parameters`
  await weights.hold(held, strategy.residency, signal)
  const predictedBytes = Math.round(resident + reservedBytes + (isOneGraph ? graphBytes : strategy.bytes))
  const about = `about ${prettyBytes(predictedBytes)} of memory`
  return {
    weights,
    recomputes: strategy.recomputes,
    isOneGraph,
    predictedBytes,
    summary: `${describeStrategy(strategy, needs)}, ${isOneGraph ? 'as one graph' : 'loss in chunks'}: ${about}`,
    warning:
      memory !== undefined && predictedBytes > memory
        ? `Even with the base on disk, fine-tuning takes ${about}, more than --memory ${prettyBytes(memory)}: ${REMEDY}`
        : undefined,
  }
}

const REMEDY = 'lower adapter.context or adapter.rank, or choose a smaller base'

function requireObtainable(needed: number, memory = 0): void {
  const available = Math.max(obtainableMemory(), memory)
  if (needed <= available) return
  throw new MurmurError({
    code: 'USAGE',
    message: `Fine-tuning needs at least ${prettyBytes(needed)} of memory with the base on disk, and ${prettyBytes(available)} are available: ${REMEDY}. To count on swap, pass a larger --memory`,
    details: { needed, available },
  })
}
