import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { layoutEvenly, layoutParameters, type ParameterLayout } from '../../core/layout.ts'
import { parseStored } from '../../core/stored-formats.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { ExternalModel } from './external-trainer.ts'

const MAX_TENSORS = 65_536
const MAX_SAMPLE = 64

const name = z.string().min(1).max(512)

export const tensorListSchema = z.object({
  tensors: z
    .array(z.object({ name, shape: z.array(z.int().min(1)).max(16), part: name.optional() }))
    .min(1)
    .max(MAX_TENSORS)
    .refine(tensors => new Set(tensors.map(({ name }) => name)).size === tensors.length, 'a name occurs twice'),
  constants: z.record(name, z.array(z.number()).max(MAX_SAMPLE)).default({}),
})

/** A run's tensors in the order of its parameter vector. Joiners fetch it, because it is too long for the specification. */
export type TensorList = z.output<typeof tensorListSchema>

/** @throws MurmurError `MODEL_INVALID` */
export function encodeTensorList({ tensors, constants }: ExternalModel): Uint8Array {
  const { data, error } = tensorListSchema.safeParse({ tensors, constants })
  if (data) return Buffer.from(JSON.stringify(data))
  throw new MurmurError({ code: 'MODEL_INVALID', message: `Cannot average these tensors: ${z.prettifyError(error)}` })
}

/** Undefined if the content is damaged. @throws MurmurError `FORMAT_TOO_NEW` */
export function decodeTensorList(content: Uint8Array, from: string): TensorList | undefined {
  return tensorListSchema.safeParse(parseStored('tensors', from, new TextDecoder().decode(content))).data
}

/** A built-in LoRA adapter as an external trainer must have it. */
export function adapterModelOf(
  { tensors }: ParameterLayout,
  { alpha, rank }: { alpha: number; rank: number },
): ExternalModel {
  const layers = tensors.flatMap(({ name }) => /^.+(?=\.lora_A\.)/.exec(name) ?? [])
  return { tensors, constants: Object.fromEntries(layers.map(layer => [`${layer}.scaling`, [alpha / rank]])) }
}

export function layoutOfList({ tensors }: TensorList, { model, shards }: RunSpecification): ParameterLayout {
  const specs = tensors.map(({ part = 'model', ...tensor }) => ({ ...tensor, part }))
  return model.kind === 'external' ? layoutEvenly(specs, shards) : layoutParameters(specs, shards)
}
