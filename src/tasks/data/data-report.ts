import type { SkippedFile } from '../../compute/data/documents/corpus-document.ts'
import { openDocuments } from '../../compute/data/documents/open-documents.ts'
import { type Sequence, sequencesOf } from '../../compute/data/examples/example.ts'
import { ExampleSet } from '../../compute/data/examples/example-set.ts'
import { plural } from '../../compute/data/files/invalid-data.ts'
import { type Columns, type Fields, schemaOf } from '../../compute/data/files/record-schema.ts'
import { requireFields } from '../../compute/data/files/survey-files.ts'
import { rowsSetAside } from '../../compute/data/files/unused-rows.ts'
import { type DetailCount, sumDetails } from '../../compute/data/personal/detail-counts.ts'
import { openRedactor } from '../../compute/data/personal/open-redactor.ts'
import { openText } from '../../compute/data/text-data.ts'
import type { TextFiles, TextInput } from '../../compute/data/text-input.ts'
import type { Tokenizer } from '../../compute/data/tokenizers/tokenizer.ts'
import { dataInit, longestContextOf } from '../../compute/trainer/open-run.ts'
import { usage } from '../../core/errors.ts'
import { isPersonal } from '../../core/events/personal-details.ts'
import { tuningFormat } from '../../pretrained/tuning-format.ts'
import { describeBase } from '../../run/model-files/cached-model-path.ts'
import { dataConfig, type OwnData } from '../../run/opening/settle-run.ts'
import { TUNING_CONTEXT } from '../../run/opening/tuning-context.ts'
import { REDACT_ADVICE } from '../../run/own-data/note-details.ts'
import { withLabelDefault, withReading } from '../../run/own-data/site-data.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import { type AnswerCount, countAnswers } from './answer-counts.ts'

/** How many tokens of a document are shown. */
const SHOWN_TOKENS = 200

/** The `--json` object of `murmur data`. */
export interface DataReport {
  content: TextFiles['content']
  tokenizer: string
  files: { path: string; format: string; schema?: string; fields?: Columns; count: number }[]
  skipped: SkippedFile[]
  /** The number of examples or documents, without those that are skipped. */
  count: number
  /** Records that are skipped, or in a split that serves neither training nor validation. */
  unused: number
  /** The counts of the answers, the commonest first, if the examples end in a small set of them. */
  answers?: AnswerCount[] | undefined
  tokens: number
  /** The number of tokens that the loss counts. */
  trainedTokens: number
  /** The distribution of the examples' or documents' lengths, in tokens. */
  lengths: { min: number; median: number; p95: number; max: number }
  /** Tokens beyond which examples are skipped or shortened. Null if no model was named; absent for documents. */
  context?: number | null
  /** The personal details in the training and validation data. */
  personalDetails: { found: DetailCount[]; replaced: boolean }
  warnings: string[]
  /** The first examples or documents. A conversation whose earlier turns the template rewrites has several entries. */
  samples: { tokens: number[]; spans: { text: string; trained: boolean }[] }[]
}

interface ReportInit extends OwnData {
  show: number
  /**
   * Whether the user named a model. If not, the default model's context says nothing about the user's run, and no
   * example counts as too long.
   */
  hasModel: boolean
  /** `data.fields`, if this user wrote it. */
  ownFields?: Fields | undefined
}

interface Contents {
  sizes: readonly number[]
  /** The size of each example's longest sequence. @default `sizes` */
  lengths?: readonly number[]
  counts: readonly number[]
  trained: number
  skipped: number
  warnings: readonly string[]
  samples: Sequence[]
  /** The hashes of the examples that fit the context, unless all do. */
  kept?: ReadonlySet<number> | undefined
  details?: DetailCount[] | undefined
}

/**
 * Reads data as training would, and describes it for `murmur data`.
 * @param specification the run, with the hashes of its files
 * @throws MurmurError as training on the same files would
 */
export async function reportData(specification: RunSpecification, init: ReportInit): Promise<DataReport> {
  const { data, base, teacher } = specification
  if (data.kind !== 'text') throw usage(`\`murmur data\` previews text only, but this run trains on ${data.kind}`)
  const { reading } = withLabelDefault(specification, init)
  const place = dataInit(await dataConfig(specification, { ...init, reading }), 0, init)
  const described = base && !teacher?.template ? await describeBase(base) : undefined
  if (described) place.format = await tuningFormat(described)
  place.longestContext = longestContextOf(specification.model, described)
  const { found, input } = await openText(withReading(data, reading), place)
  requireFields(found, init.ownFields)
  const contentsOf = (files: TextFiles['files']): Promise<Contents> =>
    found.content === 'examples'
      ? examplesOf(files, input, init.show, init.hasModel ? place.context : Infinity)
      : documentsOf(files, input, init.show)
  const contents = await contentsOf(found.files)
  const { sizes, lengths = sizes, counts, trained, skipped, warnings, samples, details, kept } = contents
  const held = found.validation && (await contentsOf(found.validation))
  const personalDetails = { found: sumDetails(details, held?.details), replaced: place.redaction?.replace ?? false }
  const labels =
    found.content === 'examples' ? await countAnswers(found.files, input.settings, init.signal, kept) : undefined
  const sorted = new Float64Array(lengths).sort()
  const quantile = (share: number): number => sorted[Math.round(share * (sorted.length - 1))] ?? 0
  return {
    content: found.content,
    tokenizer: data.tokenizer.kind === 'file' ? data.tokenizer.file : data.tokenizer.kind,
    files: found.files.map(({ path, format, schema }, i) => ({
      path,
      format,
      schema: schema?.name,
      fields: schema?.columns,
      count: counts[i]!,
    })),
    skipped: found.skipped,
    count: sizes.length,
    unused: skipped + (await rowsSetAside(found, input.settings)),
    answers: labels?.answers,
    tokens: sizes.reduce((sum, size) => sum + size, 0),
    trainedTokens: trained,
    lengths: { min: quantile(0), median: quantile(0.5), p95: quantile(0.95), max: quantile(1) },
    ...(found.content === 'examples' && { context: init.hasModel ? place.context : null }),
    personalDetails,
    warnings: [
      ...found.warnings,
      ...warnings,
      ...(found.content === 'examples' && !init.hasModel ? lengthWarnings(lengths) : []),
      ...((await openRedactor(place.redaction))?.warnings ?? []),
      ...detailWarnings(personalDetails),
      ...(labels?.warnings ?? baseHint(found, input)),
    ],
    samples: samples.map(sample => ({ tokens: sample.tokens, spans: spansOf(sample, input.tokenizer) })),
  }
}

const detailWarnings = ({ found, replaced }: DataReport['personalDetails']): string[] =>
  !replaced && found.some(({ kind }) => isPersonal(kind)) ? [`The data holds personal details. ${REDACT_ADVICE}`] : []

/**
 * Warns of examples that may be too long. Only a base's tokenizer can tell, so without one this counts those at risk.
 */
function lengthWarnings(sizes: readonly number[]): string[] {
  const long = sizes.filter(size => size - 1 > TUNING_CONTEXT.examples).length
  if (long === 0) return []
  return [
    `Training may skip ${plural(long, 'example')} longer than ${TUNING_CONTEXT.examples} tokens, if base or memory allow no longer context: pass --base or --run to count with your model's tokenizer`,
  ]
}

/** Tells the user if these documents would be examples with a base. Labelled texts are documents only without one. */
function baseHint({ files }: TextFiles, { settings }: TextInput): string[] {
  const { schema, ignored = [] } = files[0]!
  const tuned = schema && schemaOf([schema.columns.text!, ...ignored], { trainLabels: true, ...settings })
  return tuned?.columns.completion
    ? ['Fine-tuning reads these records as examples with answers: pass --base to preview that']
    : []
}

async function examplesOf(
  files: TextFiles['files'],
  input: TextInput,
  show: number,
  context: number,
): Promise<Contents> {
  const set = await ExampleSet.open(files, input, context)
  const { sizes, lengths, notes, skipped, warnings } = set
  const samples = sizes.slice(0, show).flatMap((_, i) => sequencesOf(set.at(i)))
  set.close()
  return {
    sizes,
    lengths,
    counts: notes.counts,
    trained: notes.trained!.total,
    skipped,
    warnings,
    samples,
    details: notes.details,
    kept: notes.tooLong && new Set(notes.hashes),
  }
}

async function documentsOf(files: TextFiles['files'], input: TextInput, show: number): Promise<Contents> {
  const { tokens, sizes, counts, skipped, warnings, details } = await openDocuments(files, input)
  let start = 0
  const samples = sizes.slice(0, show).map(size => {
    const shown = new Int32Array(Math.min(size, SHOWN_TOKENS))
    tokens.read(start, shown)
    start += size
    return { tokens: [...shown], trained: Array.from(shown, () => true) }
  })
  tokens.close()
  return { sizes, counts, trained: tokens.length, skipped, warnings, samples, details }
}

function spansOf({ tokens, trained }: Sequence, tokenizer: Tokenizer): DataReport['samples'][number]['spans'] {
  const starts = trained.flatMap((isTrained, i) => (isTrained === trained[i - 1] ? [] : i))
  const decoder = tokenizer.decoder()
  return starts.map((start, i) => ({
    text: tokens
      .slice(start, starts[i + 1])
      .map(token => decoder.push(token))
      .join(''),
    trained: trained[start]!,
  }))
}
