import type { Rotary } from './rotary-tables.ts'

/**
 * What a decoder-only transformer computes, and with which tensors, as plain data. `transformer-parts.ts` builds the training model from
 * it, and `decoder/decoder-graph.ts` the graph with a KV cache.
 */
export interface TransformerDescription {
  readonly width: number
  /** The size of an attention head. */
  readonly headSize: number
  /** Longest sequence, in tokens. */
  readonly context: number
  readonly vocabulary: number
  /** A token's vector is its row of `tokens` times `scale`, plus its position's row where positions are learned. */
  readonly embeddings: { readonly tokens: string; readonly positions?: string; readonly scale?: number | undefined }
  readonly norm: { readonly kind: 'layer' | 'rms'; readonly epsilon: number }
  readonly blocks: readonly BlockDescription[]
  /** Prefix of the last norm's tensors. */
  readonly lastNorm: string
  readonly head: Matrix
}

/** Attention, then a feed-forward layer, each as x + after(layer(before(x))). */
export interface BlockDescription {
  readonly norms: readonly [attention: NormsAround, feedForward: NormsAround]
  readonly heads: number
  /** Heads of keys and values. Each serves equally many query heads. */
  readonly keyValueHeads: number
  /** The attention's two projections. The first computes queries, keys and values side by side. */
  readonly attention: readonly [into: Matrix, out: Matrix]
  /** The names of the biases of queries, keys and values. */
  readonly qkvBiases?: readonly string[] | undefined
  /** Prefixes of the norms that queries and keys pass before RoPE: head by head, or all heads as one vector. */
  readonly qkNorm?: { readonly names: readonly [string, string]; readonly over: 'head' | 'all' } | undefined
  readonly rotary?: Rotary | undefined
  /** The sliding window: how many tokens a token attends to, itself included. @default all earlier ones */
  readonly window?: number | undefined
  /** The factor on the attention scores. @default 1 / sqrt(headSize) */
  readonly scale?: number | undefined
  /**
   * The feed-forward layer's two projections. With a gated activation, the first computes gates and values side by
   * side.
   */
  readonly feedForward: readonly [into: Matrix, out: Matrix]
  readonly activation: 'gelu' | 'swiglu' | 'geglu'
}

/** The norms before and after a layer, as the prefixes of their tensors' names. */
interface NormsAround {
  readonly before?: string
  readonly after?: string
}

/** A weight matrix of a model, or several with the same inputs side by side. */
export interface Matrix {
  /** The names of its tensors. If there are several, they must be adjacent in the layout, and transposed. */
  readonly tensors: readonly [string, ...string[]]
  readonly inputs: number
  readonly outputs: number
  /** Whether it is stored as [outputs, inputs] instead of [inputs, outputs]. */
  readonly transposed: boolean
  /** The name of the tensor that is added to the product. @default none */
  readonly bias?: string
  /** The fewest bits to which its weights may be quantized. @default as few as asked for */
  readonly leastBits?: 8
}

/** Describes the head's matrix. It stays at 8 bits or more, because rounding it to 4 costs more than the bytes save. */
export function headMatrix(tensor: string, { width, vocabulary }: { width: number; vocabulary: number }): Matrix {
  return { tensors: [tensor], inputs: width, outputs: vocabulary, transposed: true, leastBits: 8 }
}

/** Returns how many outputs of the attention's first matrix are queries, keys and values. */
export function qkvWidths({ heads, keyValueHeads }: BlockDescription, headSize: number): number[] {
  return [heads, keyValueHeads, keyValueHeads].map(count => count * headSize)
}
