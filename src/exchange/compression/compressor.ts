import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { CodecId, NamedCodec } from './codecs.ts'
import { randomK, topK } from './sparsifiers.ts'
import { type WireFormat, wireFormat } from './wire-format.ts'

export const TOP_K = 'Stich et al. 2018, arXiv:1809.07599'

/** Returns the schema of the `compressor` setting, for algorithms that send deltas. What is left out is sent later. */
export const compressor = () =>
  z.enum(['none', 'top-k', 'random-k']).default('none').register(keyDocumentation, {
    description: 'Sparsification of updates, with error feedback.',
    source: TOP_K,
  })

export const fraction = () =>
  z.number().gt(0).max(1).default(0.01).register(keyDocumentation, {
    description: 'Share of the values that a compressor sends.',
  })

type Compressor = z.output<ReturnType<typeof compressor>>

/**
 * Returns the wire format for one message. The arguments together must name the message uniquely: both sides derive the
 * indices of `random-k` from them.
 */
export type FormatOfMessage = (...message: (string | number)[]) => WireFormat

export function sparseFormat(
  compressor: Exclude<Compressor, 'none'>,
  fraction: number,
  codec: CodecId | NamedCodec,
): FormatOfMessage {
  const values = wireFormat(codec)
  return (...message) => ({
    name: `${compressor} ${fraction} ${values.name}`,
    encoding:
      compressor === 'top-k'
        ? topK({ fraction, values: values.encoding })
        : randomK({ fraction, values: values.encoding, seed: message.join(' ') }),
  })
}

/** Returns the sparse format that these settings ask for, or undefined if all values are sent. */
export function deltaFormat({
  compressor,
  fraction,
  codec,
}: {
  compressor: Compressor
  fraction: number
  codec: CodecId | NamedCodec
}): FormatOfMessage | undefined {
  return compressor === 'none' ? undefined : sparseFormat(compressor, fraction, codec)
}
