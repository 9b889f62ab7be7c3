import { MurmurError } from '../../../core/errors.ts'
import type { Batch } from '../../engine/engine.ts'
import { textBytes } from '../chat/text-format.ts'
import { plural } from '../files/invalid-data.ts'
import { skippedFiles } from '../omissions.ts'
import type { OpenData, OpenDataInit } from '../open-data.ts'
import { type ClassSplit, splitTextByClass, textClasses } from '../partitions/class-partition.ts'
import { type Segment, type Split, splitText } from '../partitions/partition.ts'
import {
  batchOrder,
  classSplitInit,
  describeImbalance,
  describePartition,
  fingerprint,
  splitInit,
} from '../partitions/peer-partition.ts'
import { shippedText } from '../paths/placeholders.ts'
import { sumDetails } from '../personal/detail-counts.ts'
import { expertBatches, sortBatches } from '../routing/expert-batches.ts'
import { Router } from '../routing/router.ts'
import type { TextFiles, TextInput } from '../text-input.ts'
import { joinedTokens, type TokenSequence } from '../tokens/token-sequence.ts'
import { type Documents, openDocuments } from './open-documents.ts'
import { type CorpusPortion, evenTextBatches, textBatches, textExamples } from './text-batches.ts'

interface DocumentSettings {
  paths: readonly string[]
  partition: 'iid' | 'document' | 'dirichlet' | 'classes'
  alpha?: number
  classesPerPartition?: number
  validation: number
}

/** Documents with their split into partitions. The caller closes `tokens`. */
export interface SplitDocuments extends Documents {
  split: Split<Segment> | ClassSplit<Segment>
  /** The batches and token count of the user's own validation files. */
  validation?: { batches: Batch[]; tokens: number } | undefined
  portionOf(segments: readonly Segment[]): CorpusPortion
}

/** A peer's windows of text. @throws MurmurError as `splitDocuments` */
export async function documentData(
  found: TextFiles,
  input: TextInput,
  config: DocumentSettings,
  init: OpenDataInit,
): Promise<OpenData> {
  const { batchSize, context, paths = config.paths } = init
  const { tokenizer } = input
  const {
    tokens,
    sizes,
    bytes,
    skipped,
    warnings,
    details,
    hidden,
    split,
    portionOf,
    validation: given,
  } = await splitDocuments(found, input, config, init)
  const shape = { batchSize, context }
  const even = given?.batches ?? evenTextBatches(portionOf(split.validation), shape, init.validationBatches)
  const router = init.experts && new Router(init.experts.router, tokenizer)
  const targets = even.flatMap(batch => [...batch.targets!])
  const validation = router ? sortBatches(even, shape, router) : even
  const size = tokens.length === bytes ? `${bytes} bytes` : `${bytes} bytes, ${tokens.length} tokens`
  const partition = (index: number): OpenData => {
    const place = { ...init, partition: { ...init.partition, index } }
    const own = init.experts?.ownText ? split.partitions.flat() : split.partitions[index]!
    const part = portionOf(own)
    const batches: OpenData['reordered'] = (stream, hosted = init.experts?.hosted ?? []) => {
      const order = batchOrder({ ...place, stream })
      return router ? expertBatches(part, shape, order, { router, hosted }) : textBatches(part, shape, order)
    }
    return {
      train: batches(init.stream),
      reordered: batches,
      partition,
      examples: router ? undefined : textExamples(part, shape),
      validation,
      share: lengthOf(own) / tokens.length,
      warnings: [...new Set([...found.warnings, ...warnings])],
      skipped,
      omissions: { read: 0, lost: 0, wholes: [], files: skippedFiles(found), hidden },
      details: sumDetails(details),
      describe: () => ({
        kind: 'text',
        vocabulary: tokenizer.vocabulary,
        documents: sizes.length,
        bytes,
        tokens: tokens.length,
        bytesPerToken: textBytes(tokenizer, targets, [...input.format.begins, ...input.format.ends]) / targets.length,
        trainTokens: lengthOf(own),
        validationTokens: given?.tokens ?? lengthOf(split.validation),
        fingerprint: fingerprint([tokenizer.id, ...found.files.map(file => `${file.name}\0${file.bytes}`)]),
        summary: `${nameOf(paths)}: ${plural(sizes.length, 'document')}, ${size}; ${describePartition(place)} by ${config.partition}, ${lengthOf(own)} tokens${describeImbalance(split, config, place, 'chunk')}`,
      }),
    }
  }
  return partition(init.partition.index)
}

async function openWithValidation(
  found: TextFiles,
  input: TextInput,
  init: OpenDataInit,
): Promise<Documents & Pick<SplitDocuments, 'validation'>> {
  if (!found.validation) return await openDocuments(found.files, input)
  const held = await openDocuments(found.validation, input)
  const { tokens } = held
  try {
    requireWindow(tokens.length, tokens.length, init)
    const validation = { batches: evenTextBatches(whole(tokens), init, init.validationBatches), tokens: tokens.length }
    const documents = await openDocuments(found.files, input, held)
    const skipped = documents.skipped + held.skipped
    const details = sumDetails(documents.details, held.details)
    const hidden = documents.hidden ?? held.hidden
    return { ...documents, validation, skipped, details, hidden, warnings: [...documents.warnings, ...held.warnings] }
  } finally {
    tokens.close()
  }
}

/**
 * Opens documents, and splits them into a validation set and the peers' partitions.
 * @throws MurmurError `CORPUS_TOO_SMALL`; see `openDocuments`
 */
export async function splitDocuments(
  found: TextFiles,
  input: TextInput,
  given: DocumentSettings,
  init: OpenDataInit,
): Promise<SplitDocuments> {
  const config = found.validation ? { ...given, validation: 0 } : given
  const documents = await openWithValidation(found, input, init)
  const { tokens } = documents
  try {
    const split = splitOf(documents, found, config, init)
    const parts = found.validation ? split.partitions : [split.validation, ...split.partitions]
    for (const part of parts) requireWindow(lengthOf(part), tokens.length, init)
    // Whole documents follow each other in any order, so that short ones can share a window.
    const portionOf = (segments: readonly Segment[]): CorpusPortion =>
      config.partition === 'document' ? whole(joinedTokens(tokens, segments)) : { tokens, segments }
    return { ...documents, split, portionOf }
  } catch (error) {
    tokens.close()
    throw error
  }
}

function splitOf(
  { tokens, sizes, counts }: Documents,
  { files }: TextFiles,
  config: DocumentSettings,
  init: OpenDataInit,
): SplitDocuments['split'] {
  const even = { ...splitInit(config, init), window: init.context + 1 }
  if (config.partition === 'document') return splitText(sizes, 'document', even)
  const least = Math.min(config.validation || 1, (1 - config.validation) / init.partition.count)
  requireWindow(Math.floor(least * tokens.length), tokens.length, init)
  if (config.partition === 'iid') return splitText(sizes, 'iid', even)
  const origins = files.flatMap((file, i) => Array<typeof file>(counts[i]!).fill(file))
  return splitTextByClass(sizes, textClasses(origins), {
    ...even,
    ...classSplitInit(config, init, init.batchSize * init.context + 1),
  })
}

const whole = (tokens: TokenSequence): CorpusPortion => ({ tokens, segments: [{ start: 0, length: tokens.length }] })

function requireWindow(length: number, tokens: number, init: OpenDataInit): void {
  const { context } = init
  if (length > context) return
  throw new MurmurError({
    code: 'CORPUS_TOO_SMALL',
    message: `The corpus has ${tokens} tokens, which leaves ${length} in one of ${init.partition.count} partitions or in the validation split: expected at least ${context + 1}, for windows of ${context} tokens`,
    details: { tokens, partitions: init.partition.count, length, expected: context + 1 },
  })
}

function nameOf(paths: readonly string[]): string {
  return paths.every(path => path === shippedText) ? 'Moby-Dick' : 'text'
}

function lengthOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, segment) => sum + segment.length, 0)
}
