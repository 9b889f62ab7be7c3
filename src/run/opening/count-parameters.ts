import { createBase } from '../../compute/models/create-frozen.ts'
import { blocksOf, createModel, transformerOf } from '../../compute/models/registry.ts'
import { storedBase } from '../../pretrained/gguf/locate-tensors.ts'
import { openNamedTokenizer } from '../model/run-tokenizer.ts'
import { cachedModelPath } from '../model-files/cached-model-path.ts'
import type { RunSpecification } from '../specification/schema.ts'

/** The shape that is assumed where a run names none, because IDX files give theirs only when they are opened. */
const MNIST = { size: [28, 28], classes: 10 } as const

/**
 * Returns about how many parameters a run trains. It reads no data, which `murmur invite` may lack.
 * @param places the folder that the tokenizer's path is relative to, and the file of a model that is a module
 */
export async function countParameters(
  run: RunSpecification,
  places: { folder: string; model?: string | undefined },
): Promise<number> {
  const { model, data, seed } = run
  if (model.kind === 'external') return model.parameters
  const stored = run.base && (await storedBase(await cachedModelPath(run.base)))
  const shape =
    data.kind === 'text'
      ? {
          kind: data.kind,
          vocabulary: (stored ?? (await openNamedTokenizer(data.tokenizer, places.folder, run))).vocabulary,
        }
      : { kind: data.kind, ...imageShape(data) }
  const transformer = transformerOf(model)
  // Transformers are counted by formula: creating one would load TensorFlow.js into the main thread at every start.
  if (transformer && shape.kind === 'text') {
    const matrices = transformer.kind === 'llama' ? 3 : 2
    const rows = blocksOf(transformer).map(
      ({ heads, keyValueHeads, size, inner }) => 2 * (heads + keyValueHeads) * size + matrices * inner,
    )
    return transformer.width * rows.reduce((sum, count) => sum + count, shape.vocabulary)
  }
  if (model.kind === 'adapter' && model.virtualTokens) return 0
  const base = stored && (await createBase(stored))
  const { parameters } = await createModel(model)({ data: shape, seed, file: places.model ?? '', base })
  return parameters.reduce((sum, tensor) => sum + (tensor.frozen ? 0 : tensor.shape.reduce((a, b) => a * b, 1)), 0)
}

function imageShape({ size, color, classes }: Extract<RunSpecification['data'], { kind: 'images' }>): {
  shape: readonly [number, number, number]
  inputs: number
  classes: number
} {
  const [rows, columns] = size ?? MNIST.size
  const shape = [rows!, columns!, color ? 3 : 1] as const
  return { shape, inputs: shape[0] * shape[1] * shape[2], classes: classes?.length ?? MNIST.classes }
}
