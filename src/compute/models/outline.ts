import * as z from 'zod'
import { type MurmurError, usage } from '../../core/errors.ts'
import type { ModelPart, SequenceModel } from './model.ts'
import { type ModelFiles, storedBlocks, streamWidth } from './stored-blocks.ts'

const size = z
  .int()
  .min(1)
  .max(2 ** 24)
const moduleName = z.string().regex(/^[\w.]{1,200}$/)

export const outlineSchema = z.object({
  context: size.max(65_536),
  vocabulary: size,
  /** The linear layers that LoRA can adapt, block by block, by their names in transformers. */
  layers: z
    .array(
      z.object({ name: moduleName, block: moduleName, shape: z.tuple([size, size]), inputsAxis: z.literal([0, 1]) }),
    )
    .min(1)
    .max(20_000),
  /**
   * How layer names differ in the class that config.json names, such as one with a vision tower: they begin with
   * `prefix` in place of `replaces`.
   */
  declared: z.object({ prefix: moduleName, replaces: moduleName }).optional(),
  /** Set if transformers refuses the model's config.json when a float such as 30.0 is written as 30. */
  needsFloats: z.literal(true).optional(),
})

/** All that murmur knows of an architecture that only PyTorch computes. */
export type ModelOutline = z.output<typeof outlineSchema>

export const needsPytorch = (): MurmurError =>
  usage(
    "The built-in engine lacks this model's architecture. With --backend pytorch it can be fine-tuned with LoRA, evaluated and served, and the run exported with --huggingface or --peft",
  )

const refuse = (): never => {
  throw needsPytorch()
}

/**
 * Returns a model that cannot compute, but suffices to lay out, initialize and export an adapter, and to be cut into
 * stages. Its parts list the stored tensors.
 */
export function outlinedModel(outline: ModelOutline, files?: ModelFiles): SequenceModel {
  const { context, vocabulary, layers } = outline
  const blocks = [...new Set(layers.map(({ block }) => block))]
  return {
    context,
    vocabulary,
    ...(files && { parts: storedParts(outline, files) }),
    parameters: layers.map(({ name, block, shape, inputsAxis }) => ({
      name: `${name}.weight`,
      part: `blocks-${blocks.indexOf(block)}`,
      shape,
      inputsAxis,
      initialize: refuse,
    })),
    inputs: batchSize => ['inputs', 'targets'].map(name => ({ name, shape: [batchSize, context], dtype: 'int32' })),
    tokens: batchSize => batchSize * context,
    loss: refuse,
    evaluate: refuse,
    logits: refuse,
  }
}

/**
 * Groups the stored tensors into parts. The head gets all tensors outside the blocks, since the first stage holds it
 * together with the embedding.
 */
function storedParts(outline: ModelOutline, files: ModelFiles): ModelPart[] {
  const { blocks, ends } = storedBlocks(outline, files)
  const width = streamWidth(outline, files)
  const part = (name: string, names: string[]): ModelPart => ({
    name,
    parameters: names.map(name => ({ name, shape: files.tensors[name]!.shape, initialize: refuse })),
    input: { shape: [outline.context, width], dtype: 'float32' },
    run: refuse,
  })
  return [
    { ...part('embedding', []), input: { shape: [outline.context], dtype: 'int32' } },
    ...blocks.map((names, i) => part(`blocks-${i}`, names)),
    part('head', ends),
  ]
}
