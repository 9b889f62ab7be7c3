import * as z from 'zod'
import { rawBytes } from '../../../core/bytes/raw-bytes.ts'
import { MurmurError } from '../../../core/errors.ts'
import { configurable } from '../../../core/settings/configurable.ts'
import { keyDocumentation, PATH_FORM, path, settings } from '../../../core/settings/setting.ts'
import { maxSkipped } from '../files/read-settings.ts'
import type { OpenData, OpenDataInit } from '../open-data.ts'
import { splitByClass } from '../partitions/class-partition.ts'
import { type Split, splitUnits } from '../partitions/partition.ts'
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
} from '../partitions/peer-partition.ts'
import { unseenImages, withHeldOut } from './held-out-images.ts'
import { evenImageBatches, imageBatches, imageExamples, type LabelledImages, readImages } from './image-batches.ts'
import { imageFormatSettings } from './image-format.ts'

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
    maxSkipped: maxSkipped(),
  },
)
  .superRefine(rejectOtherSkew)
  .overwrite(withSkew)

export const imageData = configurable(options, config => async (first: OpenDataInit): Promise<OpenData> => {
  const images = await openImages(config, first)
  const split = splitImages(images, config, first)
  const validation = evenImageBatches(images, split.validation, first.batchSize, first.validationBatches)
  const partition = (index: number): OpenData => {
    const init = { ...first, partition: { ...first.partition, index } }
    const own = split.partitions[index]!
    const batches = (stream: OpenDataInit['stream']) =>
      imageBatches(images, own, init.batchSize, batchOrder({ ...init, stream }))
    return {
      train: batches(init.stream),
      reordered: batches,
      partition,
      examples: imageExamples(images, own),
      validation,
      heldOut: imageExamples(images, split.validation),
      async openTestSet(paths) {
        const test = await openImages(config, { ...init, paths, validationPaths: undefined })
        return imageExamples(test, unseenImages(test, images, paths))
      },
      share: own.length / (images.count - (images.heldOut ?? 0)),
      labels: () => own.map(index => config.classes?.[images.labels[index]!] ?? String(images.labels[index])),
      warnings: images.warnings,
      omissions: images.omissions,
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
  }
  return partition(first.partition.index)
})

type ImageConfig = z.output<typeof options>

async function openImages(config: ImageConfig, init: OpenDataInit): Promise<LabelledImages> {
  const { classes, size, color } = config
  const { validationPaths, directory } = init
  const paths = init.paths ?? [...new Set([config.images, config.labels ?? config.images])]
  if (classes && size && color !== undefined) {
    const { readImageFolders } = await import('./read-image-folders.ts')
    return await readImageFolders(paths, { classes, size, color }, init)
  }
  const refuse = (message: string): MurmurError => new MurmurError({ code: 'USAGE', message, details: { paths } })
  // A peer that numbered its own folders would give its labels another meaning than the others do.
  if (paths.length !== 2)
    throw refuse(
      `Expected two data paths, the images and their labels, got ${paths.length}: this run began on IDX files, so it has no names for class folders`,
    )
  if ((classes ?? size ?? color) !== undefined)
    throw refuse('Expected folders of images with data.classes, data.size or data.color, got IDX files')
  if (validationPaths && validationPaths.length !== 2)
    throw refuse(
      `Expected two IDX files after --validation, the images and their labels, got ${validationPaths.length}`,
    )
  const images = readImages(paths[0]!, paths[1]!, directory)
  if (!validationPaths) return images
  return withHeldOut(images, readImages(validationPaths[0]!, validationPaths[1]!, directory), validationPaths)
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
