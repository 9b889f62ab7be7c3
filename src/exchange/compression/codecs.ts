import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { Codec } from './codec.ts'
import { float16 } from './float16.ts'
import { float32 } from './float32.ts'
import { int4 } from './int4.ts'
import { int8 } from './int8.ts'

/** The built-in codecs, by their names on the wire and in run.yaml. */
export const codecs = { int8, int4, float16, float32 } satisfies Record<string, Codec>

export type CodecId = keyof typeof codecs

/** A codec that a program brings itself. All peers of a run need the same one under the same name. */
export interface NamedCodec {
  /** The codec's name, of at most 32 characters. */
  name: string
  encoding: Codec
}

/** Returns the schema of an averaging algorithm's `codec` setting, with `standard` as its default. */
export const codec = (standard: CodecId) =>
  z
    .enum(Object.keys(codecs) as CodecId[])
    .default(standard)
    .register(keyDocumentation, {
      description: 'Wire format: `int8`, `int4` or `float16` with one scale per block, or exact `float32`.',
      source: 'Dettmers et al. 2022, arXiv:2110.02861',
    })
