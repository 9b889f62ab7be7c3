import { Decoder } from '../../compute/decoder/decoder.ts'
import { weightBytes } from '../../compute/decoder/network.ts'
import { tokenTime } from '../../compute/decoder/token-time.ts'
import type { WeightFormat } from '../../compute/decoder/weight-format.ts'
import type { DivisibleModel } from '../../pretrained/blocks/divisible-model.ts'
import { isIn } from '../../pretrained/blocks/model-pieces.ts'
import { loadModel } from '../../pretrained/load-model.ts'

/** The milliseconds that generating one token takes on this machine. */
export interface WritingTimes {
  /** The time of one block. */
  block: number
  /** The time of the embedding, the last norm and the head. */
  ends: number
}

/** The fewest bytes of weights to time. No processor's cache holds them, just as a model is read from memory. */
const LEAST = 64_000_000

/** The length of the longest sequence that is measured. */
const CONTEXT = 64

/**
 * Times generation with a few blocks of a model, and with its embedding and head. All blocks are alike, so the whole
 * model may be too large for this machine.
 */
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
