import prettyBytes from 'pretty-bytes'
import { BlockSession } from '../../compute/decoder/block-session.ts'
import { Decoder } from '../../compute/decoder/decoder.ts'
import { tokenTime } from '../../compute/decoder/token-time.ts'
import { BlockRow } from '../../compute/lending/block-row.ts'
import { usage } from '../../core/errors.ts'
import { freeMemory, obtainableMemory } from '../../core/machine/free-memory.ts'
import { describeDivisible } from '../../pretrained/blocks/divisible-model.ts'
import { decoderPieces, type PiecesInit } from '../../pretrained/blocks/model-pieces.ts'
import {
  type Family,
  familyFolder,
  invalidFamily,
  readFamily,
  type Variant,
} from '../../pretrained/variants/family-file.ts'
import { fastVariant, fittingVariants, leastRoom, memoryFor } from '../../pretrained/variants/fitting-variant.ts'
import { variantPath } from '../../pretrained/variants/variant-path.ts'
import type { TaskContext } from '../context.ts'
import { formatRough } from '../format.ts'
import type { WriterOptions } from '../options.ts'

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

/** The options that choose a variant of a family, and the number of tokens that it needs room for. */
export interface VariantInit extends Pick<WriterOptions, 'variant' | 'latency' | 'weights' | 'threads'> {
  /**
   * Returns the number of tokens that the KV cache must hold.
   * @param context the context length of the family's models
   */
  tokens(context: number): number
}

/**
 * Returns the file of the variant that suits this device, and prints the choice. A family is the folder that
 * `murmur shrink` writes, with pruned variants of one model. Any other path is returned as it is.
 * @throws MurmurError `USAGE` if no variant fits, or an option applies only to families; see `readFamily` and
 * `variantPath`
 */
export async function openVariant({ output, signal }: TaskContext, path: string, init: VariantInit): Promise<string> {
  const folder = await familyFolder(path)
  if (folder === undefined) {
    if (init.variant === undefined && init.latency === undefined) return path
    throw usage(`--variant and --latency need a folder written by \`murmur shrink\`, got ${path}`)
  }
  const family = await readFamily(folder)
  if (family.variants.length === 0)
    throw invalidFamily(folder, 'it has no model yet; run `murmur shrink` again to finish it')
  const pathOf = (variant: Variant) => variantPath(folder, family, variant, signal)
  const { weights = 'int8', threads = 1 } = init
  const chosen = await choose(family, init, async variant =>
    timeModel(await pathOf(variant), { weights, threads }, signal),
  )
  output.line(`Using ${chosen.variant.name} of the family ${family.source.name}: ${chosen.reason}`)
  return await pathOf(chosen.variant)
}

async function choose(
  family: Family,
  { variant: name, latency, tokens: tokensOf }: VariantInit,
  measure: (variant: Variant) => Promise<number>,
): Promise<{ variant: Variant; reason: string }> {
  const tokens = tokensOf(family.context)
  // Other programs are paged out only as far as the smallest variant needs it.
  const free = Math.max(freeMemory(), Math.min(leastRoom(family, tokens), obtainableMemory()))
  const room = { free, tokens }
  if (name !== undefined) return { variant: named(family, name), reason: 'as asked for' }
  const fitting = fittingVariants(family, room)
  const memoryOf = (variant: Variant) =>
    `the largest that fits, with ${prettyBytes(memoryFor(variant, room))} of ${prettyBytes(room.free)} free`
  if (latency === undefined) return { variant: fitting[0]!, reason: memoryOf(fitting[0]!) }
  const { variant, milliseconds } = await fastVariant(fitting, latency, measure)
  return { variant, reason: `${memoryOf(variant)} and ${formatRough(milliseconds)} ms per token` }
}

function named({ variants }: Family, name: string): Variant {
  const found = variants.find(variant => variant.name === name)
  if (found) return found
  throw usage(`Expected --variant to be one of ${variants.map(variant => variant.name).join(', ')}, got ${name}`)
}
