import type { TextFormat } from './chat/text-format.ts'
import type { CorpusDocument, SkippedFile } from './documents/corpus-document.ts'
import type { ReadSettings } from './files/data-file.ts'
import { invalidData } from './files/invalid-data.ts'
import { refuseHeldOut, splitFiles } from './files/split-files.ts'
import type { Split } from './files/split-names.ts'
import { splitRows } from './files/split-rows.ts'
import { type Survey, surveyFiles, surveyWarnings } from './files/survey-files.ts'
import type { OpenDataInit } from './open-data.ts'
import { findDocuments } from './paths/find-documents.ts'
import { placeholderContent } from './paths/placeholders.ts'
import type { Tokenizer } from './tokenizers/tokenizer.ts'
import type { TokenCacheInit } from './tokens/token-cache.ts'

/** Everything that decides how files become tokens. */
export interface TextInput {
  tokenizer: Tokenizer
  format: TextFormat
  settings: ReadSettings & { system?: string | undefined }
  cache: TokenCacheInit
  /** Whether the model is trained to think, even if these files have no reasoning. @default whether they have any */
  thinks?: boolean | undefined
  /** The base's longest context, which serves only for advice in warnings. */
  longestContext?: OpenDataInit['longestContext']
}

export interface TextFiles extends Survey {
  /** All files, including those of other splits. */
  all: Survey['files']
  /** The user's own validation files, instead of a share of `files`. */
  validation?: Survey['files'] | undefined
  warnings: string[]
}

type TextPlaces = Pick<OpenDataInit, 'directory' | 'files' | 'validationPaths'> & {
  paths: readonly string[]
  /** The split to take where a folder has several. @default 'train' */
  purpose?: Split
}

/**
 * Finds and surveys the files for a purpose, and the user's validation files.
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function findTextFiles(
  { paths, files, directory, validationPaths, purpose = 'train' }: TextPlaces,
  settings: ReadSettings & { paths?: readonly string[] },
): Promise<TextFiles> {
  const held =
    validationPaths && (await findTextFiles({ paths: validationPaths, directory, purpose: 'validation' }, settings))
  const passed: SkippedFile[] = []
  const documents = files ? files.map(documentOf) : findDocuments(paths, directory, file => passed.push(file))
  // A folder often holds its validation file too.
  const heldPaths = new Set(held?.files.filter(({ split }) => !split).map(({ path }) => path))
  const found = await surveyFiles(
    documents.filter(({ path }) => !heldPaths.has(path)),
    settings,
  )
  if (held && held.content !== found.content) {
    throw invalidData(
      { path: held.files[0]!.path },
      `holds ${held.content}, but the training data holds ${found.content}`,
    )
  }
  const needsValidation = purpose === 'train' && !held
  const split = splitRows(splitFiles(found.files, purpose, needsValidation, settings), purpose, needsValidation)
  const survey = {
    ...found,
    files: split.files,
    skipped: [...passed, ...found.skipped, ...split.skipped],
  }
  const warnings = [contentWarnings(survey, settings.paths), surveyWarnings(survey), split.warnings, held?.warnings]
  return {
    ...survey,
    all: found.files,
    validation: split.validation.length > 0 ? split.validation : held?.files,
    warnings: warnings.flatMap(lines => lines ?? []),
  }
}

/** The files of a run that is about to train. @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID` */
export async function findTrainingFiles(
  places: Omit<TextPlaces, 'purpose'>,
  settings: Parameters<typeof findTextFiles>[1],
): Promise<TextFiles> {
  const found = await findTextFiles(places, settings)
  refuseHeldOut(found.files, settings)
  return found
}

function contentWarnings({ content }: Survey, paths: readonly string[] = []): string[] {
  const expected = placeholderContent(paths) ?? content
  if (expected === content) return []
  return [`The run trains on ${expected}, but these files hold ${content}: training on them changes every site's model`]
}

const documentOf = (file: File): CorpusDocument => ({
  path: file.name,
  name: file.name,
  bytes: file.size,
  file,
  isNamed: true,
})
