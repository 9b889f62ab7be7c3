import * as tf from '@tensorflow/tfjs-core'
import { layoutParameters, type ParameterLayout } from '../../core/model/layout.ts'
import { Semaphore } from '../../core/time/semaphore.ts'
import { sharedFloats } from '../../core/vectors/parameters.ts'
import { copyVector } from '../../core/vectors/vector.ts'
import type { Engine, InferenceGraph } from './engine.ts'

/**
 * a, b and c of a s + b s^3 + c s^5 for each iteration (Amsel et al. 2025, arXiv:2505.16932). Each polynomial has the least distance from 1
 * over the singular values s that the one before leaves, and 2% above them for rounding. Together they map 0.01 to 1 into 0.71 to 1.29.
 * Five iterations train no better (docs/internals/decisions/measured-defaults.md).
 */
const POLYNOMIALS = [
  [7.9424, -22.2873, 15.8239],
  [3.5875, -2.5845, 0.4893],
  [2.6604, -1.9134, 0.4194],
] as const
/** The smallest norm to divide by, so that the direction of a zero matrix stays zero. */
const SMALLEST_NORM = 1e-12
/** Root mean square of a direction's elements, about that of an update of AdamW (Liu et al. 2025, arXiv:2502.16982). */
const DIRECTION_SIZE = 0.2

/** A tensor that holds `TensorSpec.matrices` matrices. */
export interface MatrixTensor {
  value: tf.Tensor
  matrices: number
}

/**
 * Replaces the singular values of every matrix by about 1 and scales it by `DIRECTION_SIZE`. Matrices of equal shape
 * are stacked, so that each product is one operation for all of them.
 */
export function orthogonalize(tensors: readonly MatrixTensor[]): tf.Tensor[] {
  const results: tf.Tensor[] = []
  const apart = tensors.map(separate)
  for (const group of Map.groupBy(apart.keys(), i => apart[i]!.shape.slice(1).join()).values()) {
    const members = [...group]
    const counts = members.map(i => tensors[i]!.matrices)
    const directions = tf.split(newtonSchulz(tf.concat(members.map(i => apart[i]!))), counts)
    for (const [k, i] of members.entries()) results[i] = rejoin(directions[k]!, tensors[i]!.value.shape)
  }
  return results
}

/** Stacks a tensor's matrices: [...inputs, matrices x outputs] becomes [matrices, inputs, outputs]. */
function separate({ value, matrices }: MatrixTensor): tf.Tensor3D {
  const columns = value.shape.at(-1)! / matrices
  return tf.transpose(tf.reshape(value, [-1, matrices, columns]), [1, 0, 2]) as tf.Tensor3D
}

const rejoin = (matrices: tf.Tensor, shape: number[]): tf.Tensor => tf.reshape(tf.transpose(matrices, [1, 0, 2]), shape)

/**
 * Newton-Schulz iterations for a stack of matrices (Jordan et al. 2024): X <- P X with P = a I + b A + c A^2 and
 * A = X X^T. Where one side is at least twice the other, the P are multiplied first, with A <- P A P: X is then needed at
 * the start and at the end only, which takes 62% of the time for 128 x 512 and 118% for 128 x 128.
 */
function newtonSchulz(stack: tf.Tensor3D): tf.Tensor {
  const [, rows, columns] = stack.shape
  const tall = rows > columns
  const [shorter, longer] = tall ? [columns, rows] : [rows, columns]
  const apply = (p: tf.Tensor, x: tf.Tensor) => (tall ? tf.matMul(x, p) : tf.matMul(p, x))
  const gram = (x: tf.Tensor) => tf.matMul(x, x, tall, !tall)
  const unit = identity(shorter)
  // The first division keeps A within the range of float16. The root of A's norm is closer to the largest singular value than X's
  // norm, so the second one lifts the small ones further.
  const rough = tf.div(stack, tf.maximum(norms(stack), SMALLEST_NORM))
  const roughGram = gram(rough)
  // The floor is the least that a matrix of norm 1 can have. It keeps one below SMALLEST_NORM small, whose A may vanish in float16.
  const bound = tf.maximum(norms(roughGram), 1 / Math.sqrt(shorter))
  let x: tf.Tensor = tf.div(rough, tf.sqrt(bound))
  let a: tf.Tensor = tf.div(roughGram, bound)
  let product: tf.Tensor | undefined
  for (const [i, [linear, cubic, quintic]] of POLYNOMIALS.entries()) {
    const isLast = i === POLYNOMIALS.length - 1
    const p = tf.add(tf.add(tf.mul(unit, linear), tf.mul(a, cubic)), tf.mul(tf.matMul(a, a), quintic))
    if (longer >= 2 * shorter) {
      product = product ? tf.matMul(p, product) : p
      if (!isLast) a = tf.matMul(tf.matMul(p, a), p)
    } else {
      x = apply(p, x)
      if (!isLast) a = gram(x)
    }
  }
  return tf.mul(product ? apply(product, x) : x, DIRECTION_SIZE * Math.sqrt(longer))
}

/** The Frobenius norm of each matrix of a stack. */
const norms = (stack: tf.Tensor): tf.Tensor => tf.sqrt(tf.sum(tf.square(stack), [1, 2], true))

/** Computes an identity matrix in the graph, whose file would otherwise contain size^2 numbers. */
function identity(size: number): tf.Tensor {
  const places = tf.range(0, size, 1, 'int32')
  return tf.cast(tf.equal(tf.reshape(places, [size, 1]), places), 'float32')
}

type Compiler = Pick<Engine, 'backend' | 'threads' | 'compileInference'>
type Tensors = ParameterLayout['tensors']

/** Orthogonalises the matrices of vectors of any layout. Layouts with equal shapes share graphs. */
export class Orthogonalizers {
  readonly #engine: Compiler
  readonly #made = new Map<string, Orthogonalizer>()

  constructor(engine: Compiler) {
    this.#engine = engine
  }

  async run(vector: Float32Array, layout: ParameterLayout): Promise<void> {
    const key = JSON.stringify(layout.tensors.map(({ offset, shape, matrices }) => [offset, shape, matrices]))
    const orthogonalizer = this.#made.get(key) ?? new Orthogonalizer(this.#engine, layout)
    this.#made.set(key, orthogonalizer)
    await orthogonalizer.run(vector)
  }

  async release(): Promise<void> {
    for (const orthogonalizer of this.#made.values()) await orthogonalizer.release()
  }
}

/** Orthogonalises the matrices of flat vectors, a group of tensors at a time. The graphs are compiled at their first use. */
export class Orthogonalizer {
  readonly #engine: Compiler
  readonly #groups: readonly Tensors[]
  /** Only one run may go on at a time, because all write to the same output. */
  readonly #lock = new Semaphore(1)
  #output: Float32Array<SharedArrayBuffer> | undefined
  /** The compiled graphs, by the shapes of a group. */
  readonly #graphs = new Map<string, InferenceGraph>()

  constructor(engine: Compiler, layout: ParameterLayout) {
    this.#engine = engine
    this.#groups = groupsOf(
      layout.tensors.filter(({ matrices }) => matrices),
      groupLimit(engine),
    )
  }

  /** Orthogonalises a vector in place; see `TrainingGraph.orthogonalize`. */
  async run(vector: Float32Array): Promise<void> {
    await this.#lock.run(async () => {
      for (const group of this.#groups) await this.#replace(vector, group)
    })
  }

  async release(): Promise<void> {
    // After a run, which may still compile graphs.
    await this.#lock.run(async () => {
      for (const graph of this.#graphs.values()) await graph.release()
    })
  }

  async #replace(vector: Float32Array, group: Tensors): Promise<void> {
    const key = group.map(shapeKey).join(' ')
    const graph = this.#graphs.get(key) ?? (await this.#compile(group))
    this.#graphs.set(key, graph)
    const views = group.map(({ offset, length }) => vector.subarray(offset, offset + length))
    const [directions] = await graph.run(Object.fromEntries(views.map((view, i) => [inputName(i), view])))
    let start = 0
    for (const view of views) {
      copyVector(view, directions!.subarray(start, start + view.length))
      start += view.length
    }
  }

  #compile(group: Tensors): Promise<InferenceGraph> {
    const inputs = group.map(({ shape }, i) => ({ name: inputName(i), shape, dtype: 'float32' }) as const)
    this.#output ??= sharedFloats(Math.max(...this.#groups.map(lengthOf)))
    return this.#engine.compileInference(
      (_, batch) => {
        const given = group.map(({ matrices }, i) => ({ value: batch[inputName(i)]!, matrices: matrices! }))
        return tf.concat(orthogonalize(given).map(direction => tf.reshape(direction, [-1])))
      },
      inputs,
      { layout: layoutParameters([]), parameters: sharedFloats(0), output: this.#output.subarray(0, lengthOf(group)) },
    )
  }
}

/**
 * The most values of a group, unless one tensor has more. A graph keeps several times the memory of its group. Small groups are slower on
 * several threads, where each graph would also start threads of its own, and a device has a delay for each run.
 */
const groupLimit = ({ backend, threads }: Compiler): number => (backend === 'cpu' && threads === 1 ? 2 ** 20 : Infinity)

/** Tensors of one shape come together, so that the groups of equal layers share a graph. */
function groupsOf(tensors: Tensors, limit: number): Tensors[] {
  const groups: Tensors[number][][] = []
  for (const tensor of [...Map.groupBy(tensors, shapeKey).values()].flat()) {
    const last = groups.at(-1)
    if (last && lengthOf(last) + tensor.length <= limit) last.push(tensor)
    else groups.push([tensor])
  }
  return groups
}

const shapeKey = ({ shape, matrices }: Tensors[number]): string => `${shape}/${matrices}`
const lengthOf = (tensors: Tensors): number => tensors.reduce((sum, { length }) => sum + length, 0)
const inputName = (index: number): string => `tensor-${index}`
