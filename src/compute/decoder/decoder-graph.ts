import { ModelWriter } from '../engine/onnx/model-writer.ts'
import { elementType } from '../engine/onnx/schema.ts'
import { type BlockDescription, qkvWidths } from '../models/description.ts'
import { attention, attentionInTurn, type PairInit } from './attention-graph.ts'
import type { GraphWeights } from './graph-weights.ts'
import type { Network } from './network.ts'
import { rotaryInputs, rotaryNames } from './rotary-inputs.ts'

/** Names of the graph's inputs and outputs. */
export const names = {
  /** Embedded tokens, or what earlier blocks made of them, [sequences, new, width]. */
  embedded: 'embedded',
  /** The positions among the new tokens whose results are wanted, [wanted]. */
  wanted: 'wanted',
  /** The index of each sequence's last token, [sequences]. */
  last: 'last',
  /** The length of the longest sequence, a scalar. */
  longest: 'longest',
  /** A scalar that is 1 if two tokens are new, which are then treated as if they came one after the other. */
  isPair: 'is-pair',
  /** The logits, [sequences, wanted, vocabulary], or the hidden states, [sequences, wanted, width]. */
  result: 'result',
  /**
   * A block's KV cache of the earlier tokens, [sequences, heads, capacity, size]. The output `present` is bound to the
   * same memory.
   */
  past: (kind: 'keys' | 'values', block: number) => `past-${kind}-${block}`,
  present: (kind: 'keys' | 'values', block: number) => `present-${kind}-${block}`,
  /** The same memory as `present`, for the second of two new tokens. */
  pair: (kind: 'keys' | 'values', block: number) => `pair-${kind}-${block}`,
} as const

const kinds = ['keys', 'values'] as const

/** What a graph ends with: the logits, or the hidden states that further blocks need. */
export type GraphResult = 'logits' | 'states'

/**
 * Returns the ONNX model that computes new tokens behind those in the KV cache. The same graph serves a prompt, its
 * continuation, and several sequences at once.
 * @param network a model with all of its blocks, some of them or none
 * @param capacity the number of tokens for which each sequence's KV cache has room
 */
export function decoderGraph(
  network: Network,
  weights: GraphWeights,
  capacity: number,
  result: GraphResult,
): Uint8Array {
  return new DecoderGraph(network, weights, capacity).bytes(result)
}

class DecoderGraph {
  readonly #writer = new ModelWriter()
  readonly #network: Network
  readonly #weights: GraphWeights
  readonly #capacity: number
  #pair: Omit<PairInit, 'pairPresent'> | undefined

  constructor(network: Network, weights: GraphWeights, capacity: number) {
    this.#network = network
    this.#weights = weights
    this.#capacity = capacity
  }

  bytes(result: GraphResult): Uint8Array {
    const writer = this.#writer
    const { width, blocks, lastNorm, head, vocabulary } = this.#network
    writer.input(names.last, 'int32', ['sequences'])
    writer.input(names.longest, 'int32', [])
    for (const [name, { shape }] of rotaryInputs(this.#network, this.#capacity)) writer.input(name, 'float32', shape)
    if (this.#weights.roundsAlike) this.#pair = this.#addPair()
    let sum = writer.input(names.embedded, 'float32', ['sequences', 'new', width])
    const isLast = result === 'logits'
    const normBefore = (i: number) => (blocks[i] ? blocks[i].norms[0].before : isLast ? lastNorm : undefined)
    let x = this.#norm(sum, normBefore(0))
    for (const [i, block] of blocks.entries()) {
      const [first, second] = block.norms
      ;[x, sum] = this.#addAndNorm(sum, this.#norm(this.#attend(x, block, i), first.after), second.before)
      ;[x, sum] = this.#addAndNorm(sum, this.#norm(this.#feedForward(x, block), second.after), normBefore(i + 1))
    }
    const all = [x, writer.input(names.wanted, 'int32', ['wanted'])]
    const wanted = writer.add('Gather', all, { axis: 1 })
    writer.addMany('Identity', [isLast ? this.#multiply(wanted, head) : wanted], [names.result])
    writer.output(names.result, ['sequences', 'wanted', isLast ? vocabulary : width])
    return writer.bytes()
  }

  #addPair(): Omit<PairInit, 'pairPresent'> {
    const writer = this.#writer
    const one = writer.constant('one', Int32Array.of(1), [])
    const [last, longest] = [names.last, names.longest].map(end => writer.add('Add', [end, one])) as [string, string]
    const isPair = writer.add('Cast', [writer.input(names.isPair, 'int32', [])], { to: elementType.bool })
    return { isPair, pairEnds: [last, longest] }
  }

  #multiply(x: string, matrix: Network['head']): string {
    return this.#weights.multiply(this.#writer, x, matrix)
  }

  #attend(x: string, block: BlockDescription, i: number): string {
    const writer = this.#writer
    const shape = ['sequences', block.keyValueHeads, this.#capacity, this.#network.headSize]
    const past = kinds.map(kind => writer.input(names.past(kind, i), 'float32', shape)) as [string, string]
    const present = (name: 'present' | 'pair') =>
      kinds.map(kind => writer.output(names[name](kind, i), shape)) as [string, string]
    const rotaryTables = block.rotary && rotaryNames(block.rotary)
    const input = this.#queriesKeysValues(x, block)
    const ends = [names.last, names.longest] as const
    const init = { input, block, rotaryTables, past, present: present('present'), ends }
    const attended = this.#pair
      ? attentionInTurn(writer, init, { ...this.#pair, pairPresent: present('pair') })
      : attention(writer, init)
    return this.#multiply(attended, block.attention[1])
  }

  #queriesKeysValues(x: string, block: BlockDescription): string {
    const writer = this.#writer
    const { headSize } = this.#network
    const { attention, qkvBiases, qkNorm } = block
    const product = this.#multiply(x, attention[0])
    const biases = qkvBiases?.map(name => this.#weights.vector(writer, name))
    const all = biases ? writer.add('Add', [product, writer.add('Concat', biases, { axis: 0 })]) : product
    if (!qkNorm) return all
    const widths = qkvWidths(block, headSize)
    const parts = ['queries', 'keys', 'values'].map(name => `${all}-${name}`)
    const reshaped = (y: string, ...last: number[]) => writer.add('Reshape', [y, writer.list([0, 0, ...last])])
    const normed = writer.addMany('Split', [all, writer.list(widths)], parts, { axis: -1 }).map((part, i) => {
      const name = qkNorm.names[i]
      if (name === undefined || qkNorm.over === 'all') return this.#norm(part, name)
      return reshaped(this.#norm(reshaped(part, -1, headSize), name), widths[i]!)
    })
    return writer.add('Concat', normed, { axis: -1 })
  }

  #feedForward(x: string, { feedForward: [into, out], activation }: BlockDescription): string {
    const writer = this.#writer
    const inner = this.#multiply(x, into)
    if (activation === 'gelu') return this.#multiply(writer.add('FastGelu', [inner]), out)
    const outputs = [`${inner}-gates`, `${inner}-values`] as const
    const [gates, values] = writer.addMany('Split', [inner], outputs, { axis: -1, num_outputs: 2 })
    const open =
      activation === 'geglu'
        ? writer.add('FastGelu', [gates])
        : writer.add('QuickGelu', [gates], { alpha: { float: 1 } }) // x sigmoid(x)
    return this.#multiply(writer.add('Mul', [open, values]), out)
  }

  #norm(x: string, name: string | undefined): string {
    if (name === undefined) return x
    const { kind, epsilon } = this.#network.norm
    const op = kind === 'layer' ? 'LayerNormalization' : 'SimplifiedLayerNormalization'
    return this.#writer.add(op, [x, ...this.#normTensors(name)], { axis: -1, epsilon: { float: epsilon } })
  }

  /** Adds x + y and its norm to the graph, fused in one operator, and returns the names of both. */
  #addAndNorm(x: string, y: string, name: string | undefined): [norm: string, sum: string] {
    if (name === undefined) {
      const sum = this.#writer.add('Add', [x, y])
      return [sum, sum]
    }
    const { kind, epsilon } = this.#network.norm
    const op = kind === 'layer' ? 'SkipLayerNormalization' : 'SkipSimplifiedLayerNormalization'
    const outputs = [`${y}-norm`, '', '', `${y}-sum`] as const
    const [norm, , , sum] = this.#writer.addMany(op, [x, y, ...this.#normTensors(name)], outputs, {
      epsilon: { float: epsilon },
    })
    return [norm, sum]
  }

  #normTensors(name: string): string[] {
    const suffixes = this.#network.norm.kind === 'layer' ? ['weight', 'bias'] : ['weight']
    return suffixes.map(suffix => this.#weights.vector(this.#writer, `${name}.${suffix}`))
  }
}
