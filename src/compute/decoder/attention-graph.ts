import type { ModelWriter } from '../engine/onnx/model-writer.ts'
import type { BlockDescription } from '../models/description.ts'

type KeysAndValues = readonly [keys: string, values: string]

/**
 * The names of the values that say where sequences end: the index of each one's last token, and the length of the
 * longest.
 */
type Ends = readonly [last: string, longest: string]

export interface AttentionInit {
  /** The name of the new tokens' queries, keys and values, which lie side by side. */
  input: string
  block: BlockDescription
  rotaryTables: readonly [cosines: string, sines: string] | undefined
  past: KeysAndValues
  /** The outputs for the updated KV cache, which are bound to the same memory as `past`. */
  present: KeysAndValues
  ends: Ends
}

/** Adds attention over all earlier tokens and the new ones to the graph, and returns the name of its result. */
export function attention(writer: ModelWriter, init: AttentionInit): string {
  const { input, block, rotaryTables, past, present, ends } = init
  const { heads, keyValueHeads, window, scale } = block
  const inputs = [input, '', '', ...past, ...ends, ...(rotaryTables ?? [])]
  const attributes = {
    num_heads: heads,
    kv_num_heads: keyValueHeads,
    do_rotary: rotaryTables ? 1 : 0,
    ...(window && { local_window_size: window }),
    ...(scale && { scale: { float: scale } }),
  }
  return writer.addMany('GroupQueryAttention', inputs, [`${present[0]}-attended`, ...present], attributes)[0]!
}

export interface PairInit {
  /** A boolean scalar: whether two tokens are new. */
  isPair: string
  /** The ends including the second new token. The `ends` of `AttentionInit` exclude it. */
  pairEnds: Ends
  /** The KV cache's outputs for the second token, which are bound to the same memory as `present`. */
  pairPresent: KeysAndValues
}

/**
 * Adds attention that treats two new tokens as if they came one after the other, so that a token has the same logits,
 * to the bit, whether or not the next one was computed with it. The operator rounds the sums of several tokens
 * differently from those of one, and integer weights amplify that.
 */
export function attentionInTurn(writer: ModelWriter, init: AttentionInit, pair: PairInit): string {
  const { input, present } = init
  const named = (names: KeysAndValues, suffix: string): KeysAndValues => [names[0] + suffix, names[1] + suffix]
  const inTurn = () => {
    const tokens = writer.addMany('Split', [input], [`${input}-0`, `${input}-1`] as const, { axis: 1, num_outputs: 2 })
    const [between, after] = [named(present, '-first'), named(present, '-second')]
    const first = attention(writer, { ...init, input: tokens[0], present: between })
    const second = attention(writer, { ...init, input: tokens[1], past: between, present: after, ends: pair.pairEnds })
    return [writer.add('Concat', [first, second], { axis: 1 }), ...between, ...after]
  }
  const atOnce = () => {
    const all = named(present, '-all')
    const nothing = writer.constant('nothing', Float32Array.of(0)) // both branches need equally many outputs
    const unused = () => writer.add('Identity', [nothing])
    return [attention(writer, { ...init, present: all }), ...all, unused(), unused()]
  }
  const outputs = [`${present[0]}-result`, ...present, ...pair.pairPresent] as const
  return writer.addChoice(pair.isPair, [inTurn, atOnce], outputs)[0]
}
