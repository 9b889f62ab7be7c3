import * as z from 'zod'
import { keyDocumentation } from '../../core/settings/setting.ts'
import type { Codec } from './codec.ts'
import { float16 } from './float16.ts'
import { float32 } from './float32.ts'
import { int4 } from './int4.ts'
import { int8 } from './int8.ts'

/** By their names on the wire and in run.yaml. */
export const codecs = { int8, int4, float16, float32 } satisfies Record<string, Codec>

export type CodecId = keyof typeof codecs

/** A codec of a program's own. All peers of a run need the same one under the same name. */
export interface NamedCodec {
  /** At most 32 characters. */
  name: string
  encoding: Codec
}

/** The setting of an algorithm that sends values. */
export const codec = (standard: CodecId) =>
  z
    .enum(Object.keys(codecs) as CodecId[])
    .default(standard)
    .register(keyDocumentation, {
      description: 'Wire format: `int8`, `int4` or `float16` with one scale per block, or exact `float32`.',
      source: 'Dettmers et al. 2022, arXiv:2110.02861',
    })
