import { BlockSession } from '../compute/decoder/block-session.ts'
import { Decoder } from '../compute/decoder/decoder.ts'
import { tokenTime } from '../compute/decoder/token-time.ts'
import { BlockRow } from '../compute/lending/block-row.ts'
import type { PiecesInit } from '../pretrained/blocks/block-pieces.ts'
import { describeDivisible } from '../pretrained/blocks/divisible-model.ts'
import { decoderPieces } from '../pretrained/blocks/model-pieces.ts'

/** The longest sequence that is timed, in tokens. */
const CONTEXT = 64

/**
 * Measures the milliseconds per token of a GGUF file on this device, under its present load. The model is read part by
 * part, as for generation, because it might not fit in memory as a whole.
 */
export async function timeModel(
  path: string,
  init: Pick<PiecesInit, 'weights' | 'threads'>,
  signal: AbortSignal,
): Promise<number> {
  const model = (await describeDivisible(path))!
  const context = Math.min(CONTEXT, model.network.context)
  await using sessions = new AsyncDisposableStack()
  const before = new BlockRow()
  let decoder: Decoder | undefined
  for await (const part of decoderPieces(model, { ...init, sequences: 1, context })) {
    signal.throwIfAborted()
    if ('open' in part) {
      decoder = await Decoder.open({ ...part.open.decoder, before })
      sessions.adopt(decoder, each => each.close())
    } else if ('blocks' in part) before.add(sessions.adopt(await BlockSession.open(part.blocks), each => each.close()))
  }
  return await tokenTime(decoder!, signal)
}
