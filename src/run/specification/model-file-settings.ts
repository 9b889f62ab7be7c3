import * as z from 'zod'
import { fileHash, keyDocumentation, PATH_FORM, path } from '../../core/settings/setting.ts'

/** The largest model file in bytes, which is beyond what a peer can hold in memory as float32. */
const LARGEST_MODEL = 2 ** 40

/** The keys that name the file of a model which a run reads and does not train. */
export const modelFileSettings = {
  file: path().register(keyDocumentation, {
    description: 'A Hub name (owner/name[@revision][:file.gguf]), model folder or GGUF file. Joiners fetch a copy.',
    form: PATH_FORM,
  }),
  sha256: fileHash('SHA-256 of the file. Empty: filled in at the start.'),
  bytes: z.int().min(0).max(LARGEST_MODEL).default(0).register(keyDocumentation, {
    description: 'Size of the file. 0: filled in at the start.',
    unit: 'bytes',
  }),
}

const modelFile = z.strictObject(modelFileSettings)

/** A model's file as a specification names it. */
export type ModelFile = z.output<typeof modelFile>

/** The largest index in bytes. Each block of the base takes about a hundred. */
const LARGEST_INDEX = 2 ** 22

export const baseFile = z.strictObject({
  ...modelFileSettings,
  index: z
    .strictObject({
      sha256: fileHash('SHA-256 of the index.'),
      bytes: z
        .int()
        .min(0)
        .max(LARGEST_INDEX)
        .default(0)
        .register(keyDocumentation, { description: 'Size of the index.', unit: 'bytes' }),
    })
    .optional()
    .register(keyDocumentation, {
      description: "With `stages`: the list of the blocks' hashes. Filled in at the start.",
    }),
})

export type BaseFile = z.output<typeof baseFile>
