import { join, resolve } from 'node:path'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { privacySettings } from '../../compute/privacy/privacy-settings.ts'
import { MurmurError } from '../../core/errors.ts'
import { failedTo, ignoreErrno } from '../../core/files/storage.ts'
import { writeStored } from '../../core/files/stored-json.ts'
import { PEER_NAME } from '../../core/mesh/peer-name.ts'
import { problemsIn } from '../../core/settings/problems.ts'
import { parseStored } from '../../core/stored-formats.ts'
import type { RunPaths } from '../../run/checkpoint/run-directory.ts'
import { redactionSchema } from '../../run/own-data/data-record.ts'

const list = z.array(z.string())

/**
 * The schema of `site.json`, whose keys are named like their flags. It is strict, because operators edit the file, and
 * a misspelt protection must not be skipped.
 */
const siteOptions = z
  .strictObject({
    secure: z.boolean(),
    shareMetrics: z.boolean(),
    moments: z.enum(['both', 'second', 'none']),
    privacy: privacySettings,
    redaction: redactionSchema,
    name: z.string().regex(PEER_NAME),
    region: z.string(),
    keepRounds: z.int().min(1),
    listen: list,
    announce: list,
    bootstrap: list,
    mdns: z.boolean(),
    relay: z.boolean(),
    allow: list,
    deny: list,
  })
  .partial()

/** What a site's operator has chosen for all rounds: protections, name and network. */
export type SiteOptions = z.input<typeof siteOptions>

export const isSiteOption = (key: string): key is keyof SiteOptions => Object.hasOwn(siteOptions.shape, key)

export const siteOptionsPath = ({ root }: RunPaths): string => join(root, 'site.json')

/**
 * Returns the options in a directory's `site.json`, or undefined if it has none.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readSiteOptions(paths: RunPaths): Promise<SiteOptions | undefined> {
  const path = siteOptionsPath(paths)
  const text = await readEditedFile(path).catch(ignoreErrno('ENOENT', 'ENOTDIR')).catch(failedTo('read', path))
  if (text === undefined) return undefined
  const value = parseStored('site', path, text)
  const { data, error } = siteOptions.safeParse(value)
  if (!error) return data
  const problem =
    value === undefined
      ? 'Expected JSON, without comments or a comma before a closing bracket'
      : problemsIn(siteOptions, value, error)[0]!.message
  throw new MurmurError({ code: 'RECORD_INVALID', message: `${path}: ${problem}`, details: { path } })
}

/** Writes a directory's `site.json`. @throws MurmurError `STORAGE_FAILED` */
export function writeSiteOptions(paths: RunPaths, options: SiteOptions): Promise<void> {
  // The paths of list files are made absolute, since the next command may run in another working directory.
  const [allow, deny] = [options.allow, options.deny].map(entries =>
    entries?.map(entry => (entry.startsWith('@') ? `@${resolve(entry.slice(1))}` : entry)),
  )
  return writeStored('site', siteOptionsPath(paths), { ...options, allow, deny })
}
