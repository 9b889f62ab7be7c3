import type { BlockStep, LentBlocks, SharedPrefix } from '../../core/model/lent-blocks.ts'
import { ModelSession, type Placed } from '../engine/model-session.ts'
import type { ModelWriter } from '../engine/onnx/model-writer.ts'
import type { AdapterChanges } from '../models/adapter-changes.ts'
import type { Matrix } from '../models/description.ts'
import type { ModelMemory } from '../models/model-memory.ts'
import { AdapterMemory } from './adapter-memory.ts'
import { decoderGraph, type GraphResult, names } from './decoder-graph.ts'
import { FileWeights, type WeightsFile } from './file-weights.ts'
import { type GraphWeights, LiveWeights } from './graph-weights.ts'
import { KeyValueMemory } from './key-value-memory.ts'
import type { Network } from './network.ts'
import { QuantizedWeights } from './quantized-weights.ts'
import { rotaryInputs } from './rotary-inputs.ts'
import type { WeightFormat } from './weight-format.ts'

/**
 * The attributes of a product that is halved. ONNX Runtime rounds a single row differently from several, except in
 * products with a factor. `AdapterMemory` scales its matrices to make up for the factor.
 */
const HALF = { alpha: { float: 0.5 }, transB: 1 }

/**
 * Adds each sequence's own LoRA adapter to a model's weights, so that sequences with different adapters can be computed
 * in one batch.
 */
class AdaptedWeights implements GraphWeights {
  readonly roundsAlike: boolean
  readonly #weights: GraphWeights
  readonly #adapters: AdapterMemory

  constructor(weights: GraphWeights, adapters: AdapterMemory) {
    this.roundsAlike = weights.roundsAlike
    this.#weights = weights
    this.#adapters = adapters
  }

  vector(writer: ModelWriter, tensor: string): string {
    return this.#weights.vector(writer, tensor)
  }

  multiply(writer: ModelWriter, x: string, matrix: Matrix): string {
    const product = this.#weights.multiply(writer, x, matrix)
    const factors = this.#adapters.factors(matrix)
    if (!factors) return product
    const { names, rank } = factors
    const a = writer.input(names.a, 'float32', ['sequences', rank, matrix.inputs])
    const b = writer.input(names.b, 'float32', ['sequences', matrix.outputs, rank])
    const added = writer.add('FusedMatMul', [writer.add('FusedMatMul', [x, a], HALF), b], HALF)
    return writer.add('Add', [product, added])
  }
}

export interface BlockSessionInit {
  /** The network, with only the blocks that this session computes. */
  network: Network
  /** The parameters, which include at least those of these blocks. */
  memory: ModelMemory
  /** See `DecoderInit`. */
  file?: WeightsFile | undefined
  weights: WeightFormat
  threads: number
  sequences: number
  context: number
  result: GraphResult
  /** The highest rank of the adapters that its sequences may have. @default 0, none */
  adapterRank?: number | undefined
  /** An unmerged LoRA adapter with which all sequences begin. @default none */
  lora?: AdapterChanges | undefined
}

/** The graph's bindings for the KV caches and adapters of some sequences. */
interface SequencePlaces {
  inputs: Placed
  outputs: Placed
  /** The KV cache's outputs for the second of two new tokens, over the same memory as `outputs`. */
  pairOutputs: Placed
}

/** Computes consecutive blocks of a network for inference in one ONNX Runtime session, and holds their KV cache. */
export class BlockSession implements LentBlocks {
  readonly #session: ModelSession
  readonly #network: Network
  readonly #result: GraphResult
  readonly #past: KeyValueMemory
  /** See `GraphWeights.roundsAlike`. */
  readonly #hasPairs: boolean
  readonly #parameters: Placed
  /** The bindings made so far, by first sequence and number of sequences. */
  readonly #places = new Map<string, SequencePlaces>()

  readonly #adapters: AdapterMemory | undefined

  private constructor(
    { network, sequences, context, result }: BlockSessionInit,
    session: ModelSession,
    weights: GraphWeights,
    adapters: AdapterMemory | undefined,
  ) {
    this.#adapters = adapters
    this.#session = session
    this.#network = network
    this.#result = result
    this.#past = new KeyValueMemory(network, sequences, context)
    this.#parameters = session.place([
      ...(weights instanceof LiveWeights ? weights.inputs : []),
      ...rotaryInputs(network, context),
    ])
    this.#hasPairs = weights.roundsAlike
  }

  /** @throws MurmurError `BACKEND_UNAVAILABLE`; `USAGE` if the system does not provide the memory */
  static async open(init: BlockSessionInit): Promise<BlockSession> {
    const { network, memory, file, weights: format, context, threads, sequences, result, adapterRank = 0 } = init
    const bits = format === 'int8' ? 8 : 4
    const inMemory = format === 'float32' ? new LiveWeights(memory) : new QuantizedWeights(memory, bits)
    const weights = file ? new FileWeights(file, network, memory, bits) : inMemory
    const adapters =
      adapterRank > 0 ? new AdapterMemory(network, (file ?? memory).layout, sequences, adapterRank) : undefined
    const all = adapters ? new AdaptedWeights(weights, adapters) : weights
    const session = await ModelSession.open(decoderGraph(network, all, context, result), threads, file?.folder)
    for (let sequence = 0; init.lora && sequence < sequences; sequence++) adapters?.set(sequence, init.lora)
    return new BlockSession(init, session, weights, adapters)
  }

  /**
   * Computes the new tokens of some sequences, and adds them to the KV cache.
   * @param wanted the positions among the new tokens whose results are wanted. @default all
   * @returns hidden states or logits, [sequences, wanted, width or vocabulary]
   */
  async run({ first, lengths, states }: BlockStep, wanted?: Int32Array): Promise<Float32Array> {
    const count = lengths.length
    const { width, vocabulary } = this.#network
    const added = states.length / count / width
    const rows = wanted ?? Int32Array.from({ length: added }, (_, i) => i)
    const shape = [count, rows.length, this.#result === 'logits' ? vocabulary : width]
    const values = new Float32Array(shape.reduce((product, size) => product * size, 1))
    const { inputs, outputs, pairOutputs } = this.#placesOf(first, count)
    const isPair = this.#hasPairs && added === 2
    const before = isPair ? 1 : added
    const own = this.#session.place([
      [names.embedded, { values: states, shape: [count, added, width] }],
      [names.wanted, { values: rows, shape: [rows.length] }],
      [names.last, { values: Int32Array.from(lengths, length => length + before - 1), shape: [count] }],
      [names.longest, { values: Int32Array.of(Math.max(...lengths) + before), shape: [] }],
    ])
    const result = this.#session.place([[names.result, { values, shape }]])
    const choice = this.#hasPairs
      ? this.#session.place([[names.isPair, { values: Int32Array.of(+isPair), shape: [] }]])
      : {}
    await this.#session.run(
      { ...this.#parameters, ...inputs, ...own, ...choice },
      { ...outputs, ...(isPair ? pairOutputs : {}), ...result },
    )
    return values
  }

  /**
   * Gives a sequence an adapter, or none. Its KV cache still stems from the earlier adapter until it is computed anew.
   */
  adapt(sequence: number, changes: AdapterChanges | undefined): void {
    this.#adapters?.set(sequence, changes)
  }

  copy(prefix: SharedPrefix): void {
    this.#past.copy(prefix)
  }

  async close(): Promise<void> {
    await this.#session.release()
  }

  #placesOf(first: number, count: number): SequencePlaces {
    const key = `${first} ${count}`
    const known = this.#places.get(key)
    if (known) return known
    const memory = this.#past.of(first, count)
    const past = memory.map(({ kind, block, ...tensor }) => [names.past(kind, block), tensor] as const)
    const places = {
      inputs: this.#session.place([...past, ...(this.#adapters?.of(first, count) ?? [])]),
      outputs: this.#session.place(memory.map(({ kind, block, ...tensor }) => [names.present(kind, block), tensor])),
      pairOutputs: this.#session.place(memory.map(({ kind, block, ...tensor }) => [names.pair(kind, block), tensor])),
    }
    this.#places.set(key, places)
    return places
  }
}
