import { existsSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import * as z from 'zod'
import { readSettings } from '../../compute/data/files/read-settings.ts'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import type { Redaction } from '../../compute/data/personal/redaction.ts'
import { MurmurError } from '../../core/errors.ts'
import { expandHome } from '../../core/files/home-directory.ts'
import { saveFile } from '../../core/files/replace-file.ts'
import { readIfPresent } from '../../core/files/storage.ts'
import { FORMAT_VERSIONS, parseStored } from '../../core/stored-formats.ts'
import { migrateDataRecord, TEXT_CHANGES, type TextChange } from '../migrations/own-data.ts'
import { answersIn, type SiteData } from './site-data.ts'

const FILE = 'own-data.json'

export const redactionSchema = z.object({
  replace: z.boolean(),
  names: z.string().optional(),
  rules: z.string().optional(),
})
const paths = z.array(z.string()).optional()
const recordSchema = z.object({
  run: z.string(),
  directory: z.string(),
  named: paths,
  data: paths,
  validation: paths,
  model: z.string().optional(),
  reading: z
    .object({ ...readSettings, redaction: redactionSchema.optional() })
    .omit({ trainLabels: true })
    .optional(),
  fingerprint: z.object({ content: z.string(), stamp: z.string() }).optional(),
  unconfirmed: z.enum(TEXT_CHANGES).optional(),
  startOverMark: z.string().optional(),
})

/** What a run directory remembers of its user's files. */
export interface DataRecord extends SiteData {
  run: string
  /** The data paths in a founder's own settings, as written. A joiner has none. */
  named?: readonly string[] | undefined
  /** Hashes of the training files' contents, and of their names, sizes and dates. */
  fingerprint?: { content: string; stamp: string } | undefined
  /** How the files may give other text than the run has trained on, until the user agrees to that. */
  unconfirmed?: TextChange | undefined
  /** Set if the last start asked to start over: see the function of this name. */
  startOverMark?: string | undefined
}

/**
 * Stores which files this site's user named for the run, so that later commands find them.
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function writeDataRecord(directory: string, record: DataRecord): Promise<void> {
  const path = join(directory, FILE)
  const stored = { version: FORMAT_VERSIONS['own-data'], directory, ...mapPaths(record, absolutePath) }
  const text = `${JSON.stringify(stored, null, 2)}\n`
  await saveFile(path, text)
}

/**
 * Reads which files this site's user named for a run. Returns undefined if the record is missing or damaged, or was
 * written for another run: files named for one run are never given to the next.
 * @throws MurmurError `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readDataRecord(
  directory: string,
  run: string,
): Promise<(DataRecord & { hasMoved: boolean }) | undefined> {
  const record = await readRecord(directory)
  return record?.run === run ? record : undefined
}

/**
 * Reads how the site chose to redact personal details. Unlike its files, that holds for every later run in the
 * directory. A damaged record is refused, because the site would otherwise train on what it chose to redact.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readRedaction(directory: string): Promise<Redaction | undefined> {
  const [path, record] = [join(directory, FILE), await readRecord(directory)]
  if (record || !existsSync(path)) return record?.reading?.redaction
  const message = `${path} is damaged: restore it, or delete it and pass --data again, with --redact if this site used it`
  throw new MurmurError({ code: 'RECORD_INVALID', message, details: { path } })
}

/** Reads the site's answers to questions about its files. They too hold for every later run in the directory. */
export const readAnswers = async (directory: string): Promise<SiteData['reading']> =>
  answersIn((await readRecord(directory))?.reading)

async function readRecord(directory: string): Promise<(DataRecord & { hasMoved: boolean }) | undefined> {
  const path = join(directory, FILE)
  const text = (await readIfPresent(path)) ?? ''
  const stored = parseStored('own-data', path, text)
  const { data: record } = recordSchema.safeParse(stored && migrateDataRecord(stored, JSON.parse(text).version))
  if (!record) return undefined
  // A project folder may have moved, with its runs and data in it.
  const found = mapPaths(record, file => {
    const moved = resolve(directory, relative(record.directory, file))
    return !existsSync(file) && existsSync(moved) ? moved : file
  })
  return { ...found, hasMoved: record.directory !== resolve(directory) }
}

export const absolutePath = (path: string): string => (path === shippedText ? path : resolve(expandHome(path)))

function mapPaths(record: DataRecord, map: (path: string) => string): DataRecord {
  const { run, named, data, validation, model, reading, fingerprint, unconfirmed, startOverMark } = record
  const chosen = reading?.redaction
  const redaction = chosen && {
    ...chosen,
    names: chosen.names && map(chosen.names),
    rules: chosen.rules && map(chosen.rules),
  }
  return {
    run,
    named,
    data: data?.map(map),
    validation: validation?.map(map),
    model: model && map(model),
    reading: redaction ? { ...reading, redaction } : reading,
    fingerprint,
    unconfirmed,
    startOverMark,
  }
}
