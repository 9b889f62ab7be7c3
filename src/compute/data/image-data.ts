import * as z from 'zod'
import { MurmurError } from '../../core/errors.ts'
import { rawBytes } from '../../core/raw-bytes.ts'
import { configurable } from '../../core/settings/configurable.ts'
import { keyDocumentation, PATH_FORM, path, settings } from '../../core/settings/setting.ts'
import { splitByClass } from './class-partition.ts'
import { evenImageBatches, imageBatches, imageExamples, type LabelledImages, readImages } from './image-batches.ts'
import { imageFormatSettings } from './images/image-format.ts'
import type { OpenData, OpenDataInit } from './open-data.ts'
import { type Split, splitUnits } from './partition.ts'
import {
  alpha,
  batchOrder,
  classesPerPartition,
  classSplitInit,
  describeImbalance,
  describePartition,
  fingerprint,
  partitions,
  rejectOtherSkew,
  splitInit,
  validation,
  withSkew,
} from './peer-partition.ts'

const options = settings(
  { description: 'Labelled images: PNG or JPEG in a folder for each class, or IDX files.' },
  {
    images: path().register(keyDocumentation, {
      description: 'Folder of class folders, or IDX file, plain or gzipped.',
      form: PATH_FORM,
    }),
    labels: path().optional().register(keyDocumentation, {
      description: 'IDX file of their labels. Folders need none.',
      form: PATH_FORM,
    }),
    ...imageFormatSettings,
    partitions: partitions(),
    partition: z.enum(['iid', 'dirichlet', 'classes']).default('iid').register(keyDocumentation, {
      description:
        'How images are split: `iid` at random, `dirichlet` each label in random proportions, `classes` with a fixed number of labels in each partition.',
    }),
    alpha: alpha(),
    classesPerPartition: classesPerPartition(),
    validation: validation(),
  },
)
  .superRefine(rejectOtherSkew)
  .overwrite(withSkew)

export const imageData = configurable(options, config => async (init: OpenDataInit): Promise<OpenData> => {
  const images = await openImages(config, init)
  const split = splitImages(images, config, init)
  const own = split.partitions[init.partition.index]!
  const batches = (stream: OpenDataInit['stream']) =>
    imageBatches(images, own, init.batchSize, batchOrder({ ...init, stream }))
  return {
    train: batches(init.stream),
    reordered: batches,
    examples: imageExamples(images, own),
    validation: evenImageBatches(images, split.validation, init.batchSize, init.validationBatches),
    share: own.length / (images.count - (images.heldOut ?? 0)),
    labels: () => own.map(index => config.classes?.[images.labels[index]!] ?? String(images.labels[index])),
    warnings: images.warnings,
    describe: () => ({
      kind: 'images',
      shape: images.shape,
      inputs: images.inputs,
      classes: images.classes,
      trainExamples: own.length,
      validationExamples: split.validation.length,
      fingerprint: fingerprint([`${images.count}`, `${images.inputs}`, fingerprint([rawBytes(images.labels)])]),
      summary: `${images.count} images of ${images.shape[0] * images.shape[1]} pixels, ${images.classes} classes; ${describePartition(init)}, ${own.length} images${describeImbalance(split, config, init, 'image')}`,
    }),
  }
})

type ImageConfig = z.output<typeof options>

async function openImages(config: ImageConfig, init: OpenDataInit): Promise<LabelledImages> {
  const { classes, size, color } = config
  const paths = init.paths ?? [...new Set([config.images, config.labels ?? config.images])]
  if (classes && size && color !== undefined) {
    const { readImageFolders } = await import('./images/read-image-folders.ts')
    return await readImageFolders(paths, { classes, size, color }, init)
  }
  const refuse = (message: string): MurmurError => new MurmurError({ code: 'USAGE', message, details: { paths } })
  // A peer that numbered its own folders would give its labels another meaning than the others do.
  if (paths.length !== 2)
    throw refuse(
      `Expected two data paths, the images and their labels, got ${paths.length}: this run began on IDX files, so it has no names for class folders`,
    )
  if ((classes ?? size ?? color ?? init.validationPaths) !== undefined)
    throw refuse('Expected folders of images with data.classes, data.size, data.color or --validation, got IDX files')
  return readImages(paths[0]!, paths[1]!, init.directory)
}

function splitImages({ labels, heldOut = 0 }: LabelledImages, config: ImageConfig, init: OpenDataInit): Split<number> {
  if (heldOut === 0) return splitLabels(labels, config, init)
  const split = splitLabels(labels.subarray(heldOut), { ...config, validation: 0 }, init)
  return {
    ...split,
    validation: Array.from({ length: heldOut }, (_, index) => index),
    partitions: split.partitions.map(part => part.map(index => heldOut + index)),
  }
}

function splitLabels(labels: LabelledImages['labels'], config: ImageConfig, init: OpenDataInit): Split<number> {
  const sizes = new Array<number>(labels.length).fill(1)
  if (config.partition === 'iid') return splitUnits(sizes, 'images', splitInit(config, init))
  const names = { units: 'images', classes: 'labels' }
  return splitByClass(sizes, Array.from(labels, String), names, classSplitInit(config, init, init.batchSize))
}
