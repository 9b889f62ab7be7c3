import { Decoder } from '../../compute/decoder/decoder.ts'
import { weightBytes } from '../../compute/decoder/network.ts'
import { tokenTime } from '../../compute/decoder/token-time.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import { isIn } from '../../pretrained/blocks/block-parts.ts'
import type { DivisibleModel } from '../../pretrained/blocks/divisible-model.ts'
import { loadModel } from '../../pretrained/load-model.ts'

/** Milliseconds for the next token on this machine. */
export interface WritingTimes {
  block: number
  /** Embedding, last norm and head. */
  ends: number
}

/** Bytes of weights that no processor's cache holds: a model is read from memory for every token. */
const LEAST = 64_000_000

/** Longest sequence that is measured. */
const CONTEXT = 64

/** Times some blocks of a model, which all others are like, and its ends. So the model itself may be larger than this machine. */
export async function timeWriting(
  { described, network }: DivisibleModel,
  weights: WeightFormat,
  threads: number,
  signal: AbortSignal,
): Promise<WritingTimes> {
  const of = (count: number) => ({ ...network, blocks: network.blocks.slice(0, count) })
  const block = weightBytes(of(1), weights) - weightBytes(of(0), weights)
  const count = Math.min(network.blocks.length, Math.ceil(LEAST / block))
  const isRead = (part: string) => !part.startsWith('blocks-') || isIn({ first: 0, count }, { part })
  const { memory } = await loadModel(described, ({ part }) => isRead(part))
  const time = async (blocks: number) => {
    const context = Math.min(CONTEXT, network.context)
    const decoder = await Decoder.open({ network: of(blocks), memory, weights, threads, context })
    return await tokenTime(decoder, signal).finally(() => decoder.close())
  }
  const ends = await time(0)
  return { block: Math.max(0, (await time(count)) - ends) / count, ends }
}
