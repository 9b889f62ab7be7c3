import * as z from 'zod'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { classifier, denseLayers } from './classifier.ts'
import type { Model } from './model.ts'
import { modelFor } from './model-kind.ts'

const options = settings(
  { description: 'A multi-layer perceptron over images.' },
  {
    hidden: z
      .array(count(65_536))
      .max(64)
      .default([128])
      .register(keyDocumentation, { description: 'Sizes of the hidden layers, first to last.', unit: 'units' }),
  },
)

interface MlpInit extends z.output<typeof options> {
  /** Number of values in an example. */
  inputs: number
  /** Targets are in [0, classes). */
  classes: number
}

export const mlpModel = modelFor('images', options, (settings, { shape, classes }) =>
  mlp({ ...settings, inputs: shape.reduce((product, size) => product * size), classes }),
)

/**
 * A multi-layer perceptron that classifies: dense layers with ReLU between them. Batches hold `inputs`, float32
 * [batch, inputs], and `targets`, int32 [batch].
 */
export function mlp({ inputs, hidden, classes }: MlpInit): Model {
  return classifier({ parts: denseLayers([inputs], [...hidden, classes]), targets: [] })
}
