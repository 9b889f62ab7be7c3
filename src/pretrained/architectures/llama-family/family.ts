import * as z from 'zod'
import type { StoredValues } from '../../gguf/header-bytes.ts'
import { type Fields, readFields } from '../../read-fields.ts'
import type { Architecture, Config } from '../architecture.ts'
import type { LlamaConfig } from './settings.ts'

/** How a family of models departs from Llama, in what it computes and in its files. */
export interface Family extends Pick<Architecture, 'modelType' | 'className' | 'gainOffset'> {
  /** The settings that all of the family's models have, and no file names. */
  traits?: Partial<LlamaConfig>
  /** Whether RoPE may leave a part of each head alone. */
  hasPartialRotary?: boolean
  config?: {
    /** The defaults of the family's configuration class in transformers, where they are not Llama's. */
    defaults?: Config
    /** Fixed keys beside Llama's, or in their place; see `Architecture.fixed`. */
    fixed?: Config
    /** Respells the family's config.json before the keys of all families are read. */
    prepare?(config: Config): Config
    read?: Reader
    write?(settings: LlamaConfig): Config
  }
  gguf: {
    name: string
    /** Whether llama.cpp's converter makes neighbours of the two rows of queries and keys that RoPE turns together. */
    interleaved?: boolean
    /** The scalings whose factors llama.cpp takes from tensors. */
    ropeTensors?: readonly ('llama3' | 'longrope')[]
    read?: Reader
    /** Writes only the keys that llama.cpp heeds. An export stores the rest for murmur, and warns of it. */
    write?(settings: LlamaConfig): StoredValues
  }
}

/** Reads a family's own keys of a file. */
export interface Reader {
  keys: readonly string[]
  /** Returns the family's own settings. @param common what the keys of all families say */
  settings(fields: Fields, common: LlamaConfig): Partial<LlamaConfig>
}

export function reader<Shape extends z.ZodRawShape>(
  shape: Shape,
  toSettings: (values: z.output<z.ZodObject<Shape>>, common: LlamaConfig) => Partial<LlamaConfig>,
): Reader {
  return {
    keys: Object.keys(shape),
    settings: (fields, common) => toSettings(readFields(z.object(shape), fields), common),
  }
}
