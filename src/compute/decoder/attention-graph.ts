import type { ModelWriter } from '../engine/onnx/model-writer.ts'
import type { BlockDescription } from '../models/description.ts'

type KeysAndValues = readonly [keys: string, values: string]

/** How many tokens there are: the index of each sequence's last one, and the length of the longest sequence. */
type Ends = readonly [last: string, longest: string]

export interface AttentionInit {
  /** Queries, keys and values of the new tokens side by side. */
  input: string
  block: BlockDescription
  rotaryTables: readonly [cosines: string, sines: string] | undefined
  past: KeysAndValues
  /** Outputs over the same memory. */
  present: KeysAndValues
  ends: Ends
}

/** Attention to all earlier tokens and the new ones. */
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
  /** With the second of them; `ends` of `AttentionInit` is without it. */
  pairEnds: Ends
  /** The second token's outputs over the same memory. */
  pairPresent: KeysAndValues
}

/**
 * Attention that treats two new tokens as if they came one after the other. The operator rounds the sums of several tokens differently than those of
 * one, and integer weights amplify that. So a token has the same logits whether or not the next one was computed with it, to the bit.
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
    const nothing = writer.constant('nothing', Float32Array.of(0)) // both graphs need as many outputs
    const unused = () => writer.add('Identity', [nothing])
    return [attention(writer, { ...init, present: all }), ...all, unused(), unused()]
  }
  const outputs = [`${present[0]}-result`, ...present, ...pair.pairPresent] as const
  return writer.addChoice(pair.isPair, [inTurn, atOnce], outputs)[0]
}
