import { addScaled } from '../../core/vectors/vector.ts'
import type { Batch, Measurement } from '../engine/engine.ts'
import type { Graph } from '../engine/graph.ts'
import type { AdaptedPart } from '../models/adapter.ts'
import type { LanguageHead } from '../models/language-head.ts'
import type { WeightRange } from '../weights/base-weights.ts'
import { Scratch } from '../weights/scratch.ts'
import { BlockRow, type BlockwiseComponents, Tape } from './block-row.ts'
import { Programs } from './programs.ts'
import { type ChunkShape, traceChunk, VOCABULARY_CHUNK } from './softmax-chunk.ts'

type Softmax = Record<'max' | 'sum' | 'tracked', Float32Array>

interface Prediction extends Softmax {
  loss: number
  /** The head's row for each target. */
  expected: Float32Array
}

/** The initial maximum: below every logit, but finite, because GPUs need not support infinities. */
const LOWEST = -1e30

/**
 * Computes the cross-entropy of a frozen head in one sweep over chunks of the vocabulary, so that neither all logits
 * nor the whole head are ever held in float32. A batch has the last block's output as `inputs`, and `targets`; packed
 * examples add `rows` and `weights`.
 */
export class ChunkedHead {
  readonly #c: BlockwiseComponents
  readonly #table: string
  readonly #width: number
  readonly #chunks: readonly WeightRange[]
  readonly #norm: BlockRow
  readonly #tape = new Tape()
  readonly #programs: Programs
  readonly #graphs = new Map<string, Graph>()
  readonly #scratch = { selected: new Scratch(), softmax: new Scratch(), gradient: new Scratch() }

  constructor(components: BlockwiseComponents, part: AdaptedPart) {
    const { norm, weight } = part.base as LanguageHead
    const [vocabulary, width] = weight.shape as [number, number]
    this.#c = components
    this.#table = weight.name
    this.#width = width
    this.#chunks = Array.from({ length: Math.ceil(vocabulary / VOCABULARY_CHUNK) }, (_, i) => ({
      name: weight.name,
      start: i * VOCABULARY_CHUNK * width,
      length: Math.min(VOCABULARY_CHUNK, vocabulary - i * VOCABULARY_CHUNK) * width,
    }))
    // The head's part is reduced to its final norm, since this class multiplies by the head's matrix itself.
    this.#norm = new BlockRow(components, [{ ...part, run: norm.run, base: { ...part.base, ...norm } }])
    this.#programs = new Programs(components.engine)
  }

  /**
   * Computes the batch's loss and its gradient.
   * @param scale a factor on the gradient
   * @returns the loss, and the gradient of `inputs`, which is valid until the next call
   */
  async lossAndGradients(batch: Batch, scale = 1): Promise<{ loss: number; gradient: Float32Array }> {
    const { loss, sum, tracked: mix, expected } = await this.#predict(batch, 'mix')
    const width = this.#width
    // The gradient of a position's features is the softmax's mean of the head's rows, less the target's row.
    for (const [i, total] of sum.entries()) {
      const weight = scale * weightOf(batch, i)
      for (let at = i * width; at < (i + 1) * width; at++) mix[at] = weight * (mix[at]! / total - expected[at]!)
    }
    const selected = await this.#norm.backward(this.#tape, mix)
    if (!batch.rows) return { loss, gradient: selected }
    const gradient = this.#scratch.gradient.floats([batch.inputs!.length])[0]!.fill(0)
    for (const [i, row] of batch.rows.entries()) addScaled(this.#row(gradient, row), this.#row(selected, i), 1)
    return { loss, gradient }
  }

  async evaluate(batch: Batch, tellsBest = false): Promise<Measurement> {
    const { loss, tracked: best } = await this.#predict(batch, 'best')
    const share = best.reduce((sum, token, i) => sum + (token === batch.targets![i] ? weightOf(batch, i) : 0), 0)
    return { loss, metrics: { accuracy: Math.fround(share) }, ...(tellsBest && { best: [...best] }) }
  }

  async release(): Promise<void> {
    await Promise.all([this.#norm.release(), this.#programs.release()])
  }

  async #predict(batch: Batch, tracks: ChunkShape['tracks']): Promise<Prediction> {
    const { inputs, targets, rows } = batch
    const width = this.#width
    const selected = this.#scratch.selected.floats([targets!.length * width])[0]!
    for (const [i, row] of rows?.entries() ?? []) selected.set(this.#row(inputs as Float32Array, row), i * width)
    // All selected positions pass through the norm as a batch of one sequence.
    const features = await this.#norm.forward({ inputs: rows ? selected : inputs! }, 1, this.#tape)
    const softmax = await this.#sweep(features, tracks)
    const expected = selected // reuses the buffer, of which the tape has a copy
    this.#c.plan.weights.gather(this.#table, targets!, expected)
    let loss = 0
    for (const [i, max] of softmax.max.entries()) {
      let logit = 0
      for (let at = i * width; at < (i + 1) * width; at++) logit += features[at]! * expected[at]!
      // The two logits are rounded differently, which must not make a loss negative.
      loss += weightOf(batch, i) * (Math.max(0, max - logit) + Math.log(softmax.sum[i]!))
    }
    return { ...softmax, loss, expected }
  }

  async #sweep(features: Float32Array, tracks: ChunkShape['tracks']): Promise<Softmax> {
    const width = this.#width
    const count = features.length / width
    const lengths = [count, count, tracks === 'mix' ? features.length : count]
    const room = this.#scratch.softmax.floats([...lengths, ...lengths])
    const states = [0, 3].map(
      (at): Softmax => ({ max: room[at]!.fill(LOWEST), sum: room[at + 1]!.fill(0), tracked: room[at + 2]!.fill(0) }),
    )
    for (const [i, range] of this.#chunks.entries()) {
      const graph = await this.#graphFor({ count, width, tokens: range.length / width, tracks })
      const [chunk] = await this.#c.plan.weights.load([range], this.#chunks.slice(i + 1, i + 2))
      const { max: nextMax, sum: nextSum, tracked: nextTracked } = states[1]!
      const first = Float32Array.of(range.start / width)
      await this.#programs.run(graph, { features, chunk: chunk!, first, ...states[0]!, nextMax, nextSum, nextTracked })
      states.reverse()
    }
    return states[0]!
  }

  async #graphFor(shape: ChunkShape): Promise<Graph> {
    const key = JSON.stringify(shape)
    if (!this.#graphs.has(key)) this.#graphs.set(key, await traceChunk(shape, this.#c.engine))
    return this.#graphs.get(key)!
  }

  #row(matrix: Float32Array, row: number): Float32Array {
    return matrix.subarray(row * this.#width, (row + 1) * this.#width)
  }
}

const weightOf = ({ weights, targets }: Batch, position: number): number => weights?.[position] ?? 1 / targets!.length
