import * as tf from '@tensorflow/tfjs-core'
import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { count, keyDocumentation, settings } from '../../core/settings/setting.ts'
import { classifier, denseLayers } from './classifier.ts'
import { heParameters } from './initialize.ts'
import type { Model, ModelPart } from './model.ts'
import { modelFor } from './model-kind.ts'

const options = settings(
  {
    description: 'A convolutional network over images: each convolution halves them.',
    source: 'LeCun et al. 1998, LeNet-5',
  },
  {
    channels: z.array(count(65_536)).min(1).max(16).default([16, 32]).register(keyDocumentation, {
      description: 'Output channels of the convolutions, first to last.',
      unit: 'channels',
    }),
    kernel: count(64)
      .default(5)
      .register(keyDocumentation, { description: 'Side of the square kernels.', unit: 'pixels' }),
    hidden: z.array(count(65_536)).max(64).default([128]).register(keyDocumentation, {
      description: 'Sizes of the dense layers between the convolutions and the classes.',
      unit: 'units',
    }),
  },
)

interface CnnInit extends z.output<typeof options> {
  /** Rows, columns and channels of an image. */
  shape: readonly [number, number, number]
  /** Targets are in [0, classes). */
  classes: number
}

export const cnnModel = modelFor('images', options, (settings, { shape, classes }) =>
  cnn({ ...settings, shape, classes }),
)

/**
 * A convolutional network that classifies images, like LeNet-5 (LeCun et al. 1998) with ReLU: convolutions with
 * padding, each followed by ReLU and 2 x 2 max pooling, then dense layers. Batches hold `inputs`, float32 [batch, rows,
 * columns, channels], and `targets`, int32 [batch].
 * @throws MurmurError `SPECIFICATION_INVALID` if the images are too small for the number of convolutions
 */
export function cnn(init: CnnInit): Model {
  const [rows, columns] = init.shape
  const most = Math.floor(Math.log2(Math.min(rows, columns)))
  if (init.channels.length > most) {
    throw new MurmurError({
      code: 'SPECIFICATION_INVALID',
      message: `Expected \`model.channels\` to list 1 to ${most} convolutions, each of which halves an image of ${rows} by ${columns} pixels, got ${init.channels.length}`,
      details: { key: 'model.channels', value: init.channels },
    })
  }
  const convolutions = init.channels.map((_, i) => convolution(init, i))
  const pixels = [halved(rows, init.channels.length), halved(columns, init.channels.length), init.channels.at(-1)!]
  return classifier({
    parts: [...convolutions, ...denseLayers(pixels, [...init.hidden, init.classes])],
    targets: [],
  })
}

/** Returns the i-th convolution with padding, ReLU and 2 x 2 max pooling. */
function convolution({ shape: [rows, columns, colours], channels, kernel }: CnnInit, i: number): ModelPart {
  const depth = channels[i - 1] ?? colours
  return {
    name: `convolutions-${i}`,
    parameters: heParameters(`convolutions.${i}`, [kernel, kernel, depth, channels[i]!], 1),
    input: { shape: [halved(rows, i), halved(columns, i), depth], dtype: 'float32' },
    run(p, images) {
      const convolved = tf.conv2d(images as tf.Tensor4D, p[`convolutions.${i}.weight`] as tf.Tensor4D, 1, 'same')
      return tf.maxPool(tf.relu(tf.add(convolved, p[`convolutions.${i}.bias`]!)) as tf.Tensor4D, 2, 2, 'valid')
    },
  }
}

/** Returns the pixels along a side after the given number of convolutions. */
const halved = (size: number, times: number): number => Math.floor(size / 2 ** times)
