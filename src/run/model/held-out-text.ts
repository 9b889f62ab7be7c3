import { formatOfModel } from '../../compute/data/chat/text-format.ts'
import { decodedCorpus } from '../../compute/data/documents/decoded-corpus.ts'
import type { Sequence } from '../../compute/data/examples/example.ts'
import { sequencesIn } from '../../compute/data/examples/example-batch.ts'
import type { Split } from '../../compute/data/files/split-names.ts'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { asExample } from '../../compute/decoder/sequence-loss.ts'
import type { Batch } from '../../compute/engine/engine.ts'
import { openPartition } from '../../compute/trainer/open-run.ts'
import type { TrainerConfig } from '../../compute/trainer/trainer-config.ts'
import { MurmurError } from '../../core/errors.ts'
import { checkpointData } from '../own-data/stored-data.ts'
import type { OpenedLanguageModel } from './open-language-model.ts'
import { trainerConfig } from './trainer-settings.ts'

/** The approximate number of tokens on which a model is measured. */
const TOKENS = 2048
/** The length of the longest sequence among them. */
const LONGEST = 512
/** The length of the sequences that guide a change of a model, such as pruning. Many short ones say more of a text. */
const SHORT = 128
/** The most bytes of text that are read for each token. */
const BYTES_PER_TOKEN = 16

/** Texts to measure a model on, always the same ones. */
export interface HeldOutText {
  /** Where the texts are from, for messages. */
  source: string
  /** The tokens of each text. */
  sequences: readonly Int32Array[]
  /** The same texts, with the tokens marked whose loss counts: the answers of examples, and otherwise all. */
  scored: readonly Sequence[]
  /** The number of tokens whose loss counts. */
  tokens: number
}

/**
 * Returns text to measure a model on. For a checkpoint, that is the validation text of its run, which it was not
 * trained on. What other models have seen is unknown.
 * @param paths the text files on this machine. @default the run's, or the text that ships with murmur
 * @param count the number of sequences, for a model from elsewhere. @default as many as have about 2,048 tokens
 * @throws MurmurError `CORPUS_MISSING`, `CORPUS_TOO_SMALL`; see `openPartition`
 */
export async function heldOutText(
  model: Omit<OpenedLanguageModel, 'memory'>,
  paths: readonly string[] | undefined,
  count?: number,
): Promise<HeldOutText> {
  const source = paths?.join(', ') ?? (model.run ? "the run's validation text" : 'Moby-Dick')
  const scored = model.run
    ? await validationSet(await configOf(model, paths))
    : (await sequencesOf(model, { paths, length: LONGEST, count, purpose: 'test' })).map(asExample)
  return textOf(source, scored)
}

/** Counts the tokens of examples whose loss counts. */
export function textOf(source: string, scored: readonly Sequence[]): HeldOutText {
  const sequences = scored.map(({ tokens }) => Int32Array.from(tokens))
  const tokens = scored.reduce((sum, { trained }) => sum + trained.slice(1).filter(Boolean).length, 0)
  return { source, sequences, scored, tokens }
}

/**
 * Returns other text of the same kind and amount as `heldOutText`, to guide a change of the model, such as pruning. For
 * a checkpoint, that is its run's training text. All sequences have the same length.
 * @throws MurmurError as `heldOutText`
 */
export async function learnedText(
  model: OpenedLanguageModel,
  paths: readonly string[] | undefined,
): Promise<Int32Array[]> {
  return model.run
    ? await trainingText(await configOf(model, paths))
    : await sequencesOf(model, { paths, length: SHORT, from: 0.5 })
}

async function configOf(
  model: Omit<OpenedLanguageModel, 'memory'>,
  data: readonly string[] | undefined,
): Promise<TrainerConfig> {
  const own = await checkpointData({ ...model.run!, path: model.path }, { data })
  const config = trainerConfig({ ...model.run!, partition: 0 }, { ...own, compute: {} })
  return { ...config, own: { ...config.own, format: formatOfModel(model) } }
}

async function trainingText(config: TrainerConfig): Promise<Int32Array[]> {
  const { train, lengths } = await openPartition({ ...config, validationBatches: 1 }, 0)
  const sequences: Int32Array[] = []
  for (let tokens = 0; tokens < TOKENS; ) {
    const batch = rowsOf(train.next(), config.batch)
    sequences.push(...batch)
    tokens += batch.reduce((sum, { length }) => sum + length - 1, 0)
  }
  train.close()
  if (!lengths) return sequences
  const all = Int32Array.from(sequences.flatMap(sequence => [...sequence]))
  const length = Math.min(SHORT, lengths.longest) + 1
  return Array.from({ length: Math.floor(all.length / length) }, (_, i) => all.slice(i * length, (i + 1) * length))
}

/** Returns the windows of a batch, each with the token that follows it; or its examples' sequences. */
export function rowsOf(batch: Batch, rows: number): Int32Array[] {
  const { inputs, targets } = batch
  if (!inputs) return sequencesIn(batch).map(({ tokens }) => Int32Array.from(tokens))
  const length = inputs.length / rows
  return Array.from({ length: rows }, (_, row) => {
    const end = (row + 1) * length
    return Int32Array.of(...inputs.subarray(end - length, end), targets![end - 1]!)
  })
}

/**
 * Returns about 2,048 tokens of a run's validation data.
 * @throws MurmurError see `openPartition`; the signal's reason
 */
export async function validationSet(config: TrainerConfig, signal?: AbortSignal): Promise<Sequence[]> {
  const context = 'context' in config.model ? config.model.context : TOKENS
  const rows = Math.ceil(TOKENS / context)
  const { train, validation, lengths } = await openPartition(
    { ...config, validationBatches: Math.ceil(rows / config.batch) },
    0,
    { signal },
  )
  train.close()
  if (lengths) return await validationExamples(config, Math.ceil(TOKENS / lengths.mean))
  const sequences = validation.flatMap(batch => rowsOf(batch, config.batch))
  const every = Math.floor(sequences.length / rows)
  return sequences.filter((_, i) => i % every === 0).map(asExample)
}

async function validationExamples(config: TrainerConfig, count: number): Promise<Sequence[]> {
  const { train, validation } = await openPartition({ ...config, batch: count, validationBatches: 1 }, 0)
  train.close()
  return sequencesIn(validation[0]!)
}

interface SpreadInit {
  /** The text files. @default the text that ships with murmur */
  paths?: readonly string[] | undefined
  /** The length of each sequence, unless the model's context is shorter. */
  length: number
  /** The number of sequences. @default as many as have about 2,048 tokens */
  count?: number | undefined
  /** Where a sequence begins in its span of the text, from 0 to 1. @default 0 */
  from?: number
  /** The split to take where a folder has several. @default 'train' */
  purpose?: Split
}

/** Returns sequences that are spread evenly over a text. */
async function sequencesOf(
  { model, tokenizer, begins }: Omit<OpenedLanguageModel, 'memory'>,
  { paths = [shippedText], length: most, count: wanted, from = 0, purpose }: SpreadInit,
): Promise<Int32Array[]> {
  const length = Math.min(most, model.context)
  const count = wanted ?? Math.ceil(TOKENS / length)
  const corpus = await decodedCorpus(paths, {}, purpose)
  const span = Math.floor(corpus.bytes / count)
  const bytes = new Uint8Array(Math.min(span, BYTES_PER_TOKEN * length))
  const sequences = Array.from({ length: count }, (_, i) => {
    corpus.read(Math.min(Math.floor((i + from) * span), corpus.bytes - bytes.length), bytes)
    const text = new TextDecoder().decode(bytes).replaceAll(/^\ufffd+|\ufffd+$/g, '') // characters that were cut
    return Int32Array.of(...begins, ...tokenizer.encode(text)).subarray(0, length + 1)
  })
  corpus.close()
  if (sequences.every(tokens => tokens.length === length + 1)) return sequences
  const expected = count * (length + 1)
  throw new MurmurError({
    code: 'CORPUS_TOO_SMALL',
    message: `Expected a text of at least ${expected} tokens to measure the loss on, got ${corpus.bytes} bytes from ${paths.join(', ')}`,
    details: { expected, bytes: corpus.bytes },
  })
}
