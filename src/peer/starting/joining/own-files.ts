import { resolve } from 'node:path'
import { expectedFields, type Fields } from '../../../compute/data/files/record-schema.ts'
import { requireFields } from '../../../compute/data/files/survey-files.ts'
import { placeholderContent } from '../../../compute/data/paths/placeholders.ts'
import { findTrainingFiles } from '../../../compute/data/text-input.ts'
import { externalModelError } from '../../../compute/models/external.ts'
import { verifyModule } from '../../../compute/models/load-module.ts'
import { MurmurError } from '../../../core/errors.ts'
import { type SiteData, withReading } from '../../../run/own-data/site-data.ts'
import { dataFiles } from '../../../run/specification/data-files.ts'
import { divisionOf } from '../../../run/specification/division.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'

/**
 * Ensures that a joiner's user named every file that the run needs. The specification comes from another peer: if its paths
 * counted, it could have the joiner train on any of its files, whose text can be read out of the weights.
 * @throws MurmurError `CORPUS_MISSING`, `MODEL_MISSING`, `MODEL_MISMATCH`
 */
export function requireOwnFiles(
  specification: RunSpecification,
  { data, model, external }: { data?: readonly string[]; model?: string; external?: object | undefined },
): void {
  if (external) return
  if (specification.model.kind === 'external') throw externalModelError()
  const files = dataFiles(specification)
  if (files.length > 0 && data === undefined) {
    throw new MurmurError({
      code: 'CORPUS_MISSING',
      message: missingData(specification),
      details: { paths: files.slice(0, MAX_LISTED) },
    })
  }
  const { model: named } = specification
  if (named.kind !== 'module') return
  if (model === undefined) {
    throw new MurmurError({
      code: 'MODEL_MISSING',
      message: `This run trains a custom model, whose file peers never send each other: pass your copy of ${named.module} with --model`,
      details: { path: named.module },
    })
  }
  verifyModule({ path: resolve(model), sha256: named.sha256 })
}

function missingData(specification: RunSpecification): string {
  const { data } = specification
  const files = dataFiles(specification)
  const content = placeholderContent(files)
  const what = data.kind === 'text' ? (content ?? 'text') : 'images and labels'
  const message = `This run trains on ${what} in files, which peers never send each other: pass yours with --data`
  if (!content) return `${message} (the run names ${listed(files)})`
  return data.kind === 'text' && content === 'examples'
    ? `${message}. Records need ${expectedFields(data.fields, true)}`
    : message
}

/**
 * Finds a wrong path, an unknown format or a misspelt column before a base is downloaded.
 * @param fields the fields that this user named for these files
 * @throws MurmurError `CORPUS_MISSING`, `DATA_INVALID`
 */
export async function checkOwnData(
  run: RunSpecification,
  { data: paths, validation, reading }: SiteData,
  fields: Fields | undefined,
): Promise<void> {
  const { base, data } = run
  // In other runs, computing the files' fingerprint checks them. A joiner of a split model computes none.
  if (!(base || fields || divisionOf(run)) || !paths || data.kind !== 'text') return
  const places = { paths, validationPaths: validation, directory: process.cwd() }
  requireFields(await findTrainingFiles(places, withReading(data, reading)), fields)
}

const MAX_LISTED = 3

function listed(files: readonly string[]): string {
  const more = files.length - MAX_LISTED
  return files.slice(0, MAX_LISTED).join(', ') + (more > 0 ? ` and ${more} more` : '')
}
