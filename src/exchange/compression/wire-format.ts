import type { Encoding } from './codec.ts'
import { type CodecId, codecs, type NamedCodec } from './codecs.ts'
import { lentChunks } from './streaming.ts'

/** An encoding and the name by which two peers know that they mean the same one, its settings included. */
export interface WireFormat {
  /** The format's name, of at most 64 characters. */
  readonly name: string
  readonly encoding: Encoding
}

export function wireFormat(codec: CodecId | NamedCodec): NamedCodec {
  return typeof codec === 'string' ? { name: codec, encoding: codecs[codec] } : codec
}

/** Fills `into`, which may be `values`, with what a receiver of `values` decodes. @throws MurmurError `VALUES_INVALID` */
export function decodeAsReceived({ encoding }: WireFormat, values: Float32Array, into: Float32Array): void {
  const decoder = encoding.decoder(into)
  for (const chunk of lentChunks(encoding, values)) decoder.write(chunk)
  decoder.end()
}

/**
 * Encodes values once, for several receivers. `into`, which may be `values`, becomes what they will decode.
 * @returns a format that hands out copies of these bytes, whatever values it is given
 * @throws MurmurError `VALUES_INVALID`
 */
export function encodeOnce({ name, encoding }: WireFormat, values: Float32Array, into: Float32Array): WireFormat {
  const chunks = [...encoding.encode(values)]
  const decoder = encoding.decoder(into)
  for (const chunk of chunks) decoder.write(chunk)
  decoder.end()
  return {
    name,
    encoding: {
      encodedLength: count => encoding.encodedLength(count),
      *encode() {
        for (const chunk of chunks) yield new Uint8Array(chunk)
      },
      decoder: target => encoding.decoder(target),
    },
  }
}
