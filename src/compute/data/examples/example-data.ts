import { MurmurError, usage } from '../../../core/errors.ts'
import type { Random } from '../../../core/math/random.ts'
import type { BatchSource } from '../batches.ts'
import { textBytes } from '../chat/text-format.ts'
import { listSome, plural } from '../files/invalid-data.ts'
import { columnsRead } from '../files/record-schema.ts'
import { type Omissions, skippedFiles } from '../omissions.ts'
import type { Examples, OpenData, OpenDataInit } from '../open-data.ts'
import { batchOrder, describePartition, fingerprint, hasLabelSkew, splitInit } from '../partitions/peer-partition.ts'
import { sumDetails } from '../personal/detail-counts.ts'
import type { TextFiles, TextInput } from '../text-input.ts'
import { answerText, hasLongAnswers } from './answers.ts'
import { exampleBatch, trainedTokens } from './example-batch.ts'
import { ExampleSet } from './example-set.ts'

/** This many answers are enough for a standard error of 1.6 points in exact match. */
const MOST_ANSWERS = 1000

interface SplitSettings {
  partition: string
  validation: number
}

/** Indices of examples, in random order. */
interface ExampleSplit {
  train: Uint32Array
  held: Uint32Array
  warnings: string[]
}

/** A peer's examples and conversations. @throws MurmurError `CORPUS_TOO_SMALL`, `USAGE`; see `ExampleSet.open` */
export async function exampleData(
  found: TextFiles,
  input: TextInput,
  config: SplitSettings,
  init: OpenDataInit,
): Promise<OpenData> {
  if (hasLabelSkew(config))
    throw usage(
      `Expected data.partition iid for examples, got ${config.partition}: give each peer a file of its own instead`,
    )
  const set = await ExampleSet.open(found.files, input, init.context)
  let own: ExampleSet | undefined
  try {
    const thinks = set.notes.prompt?.promptTraits?.hasReasoning
    own = found.validation && (await ExampleSet.open(found.validation, { ...input, thinks }, init.context))
    const seed = splitInit(config, init).random.integer(2 ** 31)
    const split = own ? splitOff(set.hashes(seed), own.hashes(seed)) : holdOut(set.hashes(seed), config.validation)
    const warnings = [...new Set([...found.warnings, ...set.warnings, ...(own?.warnings ?? []), ...split.warnings])]
    const ofValidation = own ? own.skipped + set.sizes.length - split.train.length : 0
    const skipped = set.skipped + ofValidation
    const details = sumDetails(set.notes.details, own?.notes.details)
    const omissions = { ...omissionsOf(set, found), hidden: set.notes.hidden ?? own?.notes.hidden }
    const view = viewOf({ set, heldSet: own ?? set, ...split, warnings }, found, input, init)
    return { ...view, skipped, details, omissions }
  } catch (error) {
    set.close()
    throw error
  } finally {
    own?.close()
  }
}

/** Records that are rated as bad are left out on purpose, so they are no loss. */
function omissionsOf({ sizes, notes }: ExampleSet, found: TextFiles): Omissions {
  const { tooLong, empty, shortened, rejected, counts, lostClasses = [] } = notes
  const cut = shortened?.count ?? 0
  const lost = cut + (tooLong?.count ?? 0) + (empty?.count ?? 0)
  const emptied = lost > 0 && !rejected ? found.files.filter((_, i) => counts[i] === 0) : []
  const wholes = [...emptied.map(({ path }) => path), ...lostClasses.map(place => `the class in ${place}`)]
  return { read: sizes.length - cut, lost, wholes, files: skippedFiles(found) }
}

const byHash = (hashes: Float64Array): Uint32Array =>
  new Uint32Array(hashes.length).map((_, i) => i).sort((a, b) => hashes[a]! - hashes[b]!)

/** Holds out the examples with the smallest hashes: copies stay together, and the order and format of the files do not matter. */
function holdOut(hashes: Float64Array, share: number): ExampleSplit {
  const order = byHash(hashes)
  const isCopy = (at: number): boolean => hashes[order[at]!] === hashes[order[at - 1]!]
  let count = Math.max(1, Math.floor(share * order.length))
  while (count < order.length && isCopy(count)) count++
  const copies = order.reduce((sum, _, at) => sum + Number(isCopy(at)), 0)
  const warnings = copies > 0 ? [`Found ${plural(copies, 'duplicate example')}; each counts as often as it occurs`] : []
  return { train: order.subarray(count), held: order.subarray(0, count), warnings }
}

function splitOff(hashes: Float64Array, held: Float64Array): ExampleSplit {
  const isHeld = new Set(held)
  const train = byHash(hashes).filter(index => !isHeld.has(hashes[index]!))
  const leaked = hashes.length - train.length
  return {
    train,
    held: byHash(held),
    warnings: leaked > 0 ? [`Skipped ${plural(leaked, 'example')} that the validation data has too`] : [],
  }
}

function viewOf(
  split: ExampleSplit & { set: ExampleSet; heldSet: ExampleSet },
  found: TextFiles,
  input: TextInput,
  init: OpenDataInit,
): OpenData {
  const { set, heldSet, train, held, warnings } = split
  const { files } = found
  const { tokenizer, format, settings } = input
  const { batchSize, partition } = init
  if (train.length < partition.count) {
    const hints = settings.redaction?.replace
      ? ['Examples that differ only in what --redact replaces are duplicates']
      : []
    throw tooFew(train.length, partition.count, [...warnings, ...hints])
  }
  // With ranges, an example that is too long at one peer only does not move all others to another partition.
  const partitionAt = (i: number): number => Math.floor((i * partition.count) / train.length)
  const own = train.filter((_, i) => partitionAt(i) === partition.index)
  const examples: Examples = { count: own.length, batch: indices => exampleBatch(indices.map(i => set.at(own[i]!))) }
  const validation = Array.from(
    { length: Math.min(init.validationBatches, Math.ceil(held.length / batchSize)) },
    (_, i) => exampleBatch(Array.from(held.subarray(i * batchSize, (i + 1) * batchSize), index => heldSet.at(index))),
  )
  const targets = validation.flatMap(batch => trainedTokens(batch)!)
  const tokens = set.sizes.reduce((sum, size) => sum + size, 0)
  const trainTokens = own.reduce((sum, index) => sum + set.sizes[index]!, 0)
  const batches: OpenData['reordered'] = stream => ({
    ...epochs(examples, batchSize, batchOrder({ ...init, stream })),
    close: () => set.close(),
  })
  const answers = Array.from(held.subarray(0, Math.max(MOST_ANSWERS, validation.length * batchSize)), index =>
    heldSet.at(index),
  )
  const columns = listSome([...new Set(files.flatMap(({ schema }) => columnsRead(schema!)))])
  return {
    train: batches(init.stream),
    reordered: batches,
    partition: index => viewOf(split, found, input, { ...init, partition: { ...partition, index } }),
    examples,
    validation,
    answers: answers.map(example => exampleBatch([example])),
    hasLongAnswers: hasLongAnswers({ tokenizer, ends: format.ends }, answers),
    answerText: tokens => answerText({ tokenizer, ends: format.ends }, tokens),
    warnings,
    prompt: set.notes.prompt,
    trainedHashes: () => Array.from(train, index => set.notes.hashes![index]!),
    heldHashes: () => Array.from(held, index => heldSet.notes.hashes![index]!),
    share: own.length / set.sizes.length,
    lengths: {
      mean: trainTokens / own.length - 1,
      longest: Math.max(...[set, heldSet].map(({ lengths }) => lengths.reduce((a, b) => Math.max(a, b)))) - 1,
      mostTrained: Math.max(set.notes.trained!.most, heldSet.notes.trained!.most),
      trainedShare: set.notes.trained!.total / tokens,
    },
    describe: () => ({
      kind: 'text',
      vocabulary: tokenizer.vocabulary,
      documents: set.sizes.length,
      bytes: set.notes.bytes,
      tokens,
      bytesPerToken: textBytes(tokenizer, targets, format.ends) / targets.length,
      trainTokens,
      validationTokens: held.reduce((sum, index) => sum + heldSet.sizes[index]!, 0),
      fingerprint: fingerprint([tokenizer.id, ...files.map(({ name, bytes }) => `${name}\0${bytes}`)]),
      summary: `${plural(set.sizes.length, 'example')} (${columns}), ${tokens} tokens; ${partition.count > 1 ? `${describePartition(init)}, ` : ''}${own.length} for training, ${held.length} for validation`,
    }),
  }
}

/** Draws every example once in each epoch, shuffled anew. The saved state is the epoch and the position in it. */
function epochs({ count, batch }: Examples, batchSize: number, random: Random): Omit<BatchSource, 'close'> {
  let epoch = 0
  let position = 0
  let order: number[] | undefined
  const draw = (): number => {
    if (position >= count) [epoch, position, order] = [(epoch + 1) >>> 0, 0, undefined]
    order ??= random.fork(epoch).shuffle(Array.from({ length: count }, (_, i) => i))
    return order[position++]!
  }
  return {
    next: () => batch(Array.from({ length: batchSize }, draw)),
    save: () => [epoch, position, 0, 0],
    restore(state) {
      ;[epoch, position] = state
      order = undefined
    },
  }
}

function tooFew(count: number, partitions: number, warnings: readonly string[]): MurmurError {
  const message = `Expected at least ${plural(partitions, 'example')} to train on beside the validation set, found ${count}`
  return new MurmurError({
    code: 'CORPUS_TOO_SMALL',
    message: [message, ...warnings].join('. '),
    details: { count, partitions },
  })
}
