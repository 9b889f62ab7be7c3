import * as tf from '@tensorflow/tfjs-core'
import { classifier } from './classifier.ts'
import type { BlockDescription, TransformerDescription } from './description.ts'
import { embeddingDeviation, headGain, normal, waves } from './initialize.ts'
import { languageHead } from './language-head.ts'
import type { Layer, ModelPart, SequenceModel, SliceOf } from './model.ts'
import { normLayer } from './norm-layer.ts'
import { WHOLE } from './slices.ts'
import { withSoftPrompt } from './soft-prompt.ts'

type Branch = (slice: SliceOf) => Layer
type BranchesOf = (block: BlockDescription, index: number) => readonly [attention: Branch, feedForward: Branch]

/**
 * Builds the training model of a description: embedding, blocks and head. Batches hold `inputs` and `targets`, int32
 * [batch, context].
 */
export function transformerFrom(description: TransformerDescription, branchesOf: BranchesOf): SequenceModel {
  const { context, vocabulary, width, embeddings, lastNorm } = description
  const input = { shape: [context, width], dtype: 'float32' } as const
  const norm = (name?: string): Layer | undefined => (name === undefined ? undefined : normLayer(name, description))
  const blocks = description.blocks.map((block, i) => {
    const layers = branchesOf(block, i).map((branch, at) => {
      const { before, after } = block.norms[at]!
      return { before: norm(before), branch, after: norm(after) }
    })
    // Equal blocks differ only by the index in their tensors' names.
    const signature = JSON.stringify(block).replaceAll(`.${i}.`, '.')
    return { ...residualBlock({ name: `blocks-${i}`, input }, layers), signature }
  })
  const [weight] = description.head.tensors
  const head = languageHead({
    input,
    norm: normLayer(lastNorm, description, headGain(description)),
    weight: tokenTable(weight, description),
    tied: weight === embeddings.tokens,
  })
  return {
    ...classifier({ parts: [embedding(description), ...blocks, head], targets: [context] }),
    context,
    vocabulary,
  }
}

function tokenTable(name: string, { vocabulary, width }: TransformerDescription): Layer['parameters'][number] {
  return { name, shape: [vocabulary, width], initialize: normal(embeddingDeviation({ vocabulary, width })) }
}

/** Returns the model's first part: tokens [batch, time] -> [batch, time, width]. */
function embedding(description: TransformerDescription): ModelPart {
  const { context, width } = description
  const { tokens: table, positions, scale } = description.embeddings
  const initialize = waves(context, width, embeddingDeviation(description))
  return {
    name: 'embedding',
    parameters: [
      tokenTable(table, description),
      ...(positions ? [{ name: positions, shape: [context, width], initialize }] : []),
    ],
    input: { shape: [context], dtype: 'int32' },
    run(p, tokens, _training, packing) {
      const rows = withSoftPrompt(p, tf.gather(p[table]!, tokens))
      const x = scale ? tf.mul(rows, scale) : rows
      if (!positions) return x
      if (packing) return tf.add(x, tf.gather(p[positions]!, packing.positions))
      const time = x.shape[1]!
      return tf.add(x, time === context ? p[positions]! : tf.slice(p[positions]!, [0, 0], [time, width]))
    },
  }
}

/**
 * Returns a part that applies residual layers one after the other: x + after(branch(before(x))), with either norm or
 * both.
 */
function residualBlock(
  part: Pick<ModelPart, 'name' | 'input'>,
  layers: readonly { before: Layer | undefined; branch(slice: SliceOf): Layer; after: Layer | undefined }[],
): ModelPart {
  const paths = layers.map(({ before, branch, after }) =>
    [before, branch(WHOLE), after].filter(step => step !== undefined),
  )
  // Tensor parallelism sums the slices' outputs, which a norm after the branch would make wrong.
  const isSliceable = layers.every(({ before, after }) => before && !after)
  return {
    ...part,
    ...(isSliceable && {
      layers: layers.map(({ before, branch }) => ({
        norm: { ...part, ...before! },
        branch: slice => ({ ...part, ...branch(slice) }),
      })),
    }),
    parameters: paths.flat().flatMap(({ parameters }) => parameters),
    run(p, input, training, packing) {
      const through = (x: tf.Tensor, step: Layer): tf.Tensor => step.run(p, x, training, packing)
      return paths.reduce((x, path) => tf.add(x, path.reduce(through, x)), input)
    },
  }
}
