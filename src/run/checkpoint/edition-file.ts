import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import * as z from 'zod'
import { readEditedFile } from '../../compute/data/files/read-edited-file.ts'
import { MurmurError } from '../../core/errors.ts'
import { replaceFile } from '../../core/replace-file.ts'
import { storageError } from '../../core/storage.ts'
import { parseStored } from '../../core/stored-formats.ts'
import { EDITIONS, NEWEST_EDITION } from '../specification/editions.ts'

interface Paths {
  edition: string
  specification: string
}

const contents = z.object({ edition: z.int().min(EDITIONS.first) })

/**
 * Reads the edition of the defaults that a run directory began with. One without a run gets the newest.
 * @throws MurmurError `FORMAT_TOO_NEW`; `STORAGE_FAILED`, since other defaults would silently begin another run
 */
export async function readEdition({ edition: path, specification }: Paths): Promise<number> {
  if (!existsSync(specification)) return NEWEST_EDITION
  if (!existsSync(path)) return EDITIONS.first
  const text = await readEditedFile(path).catch(error => {
    throw storageError('read', path, error)
  })
  const edition = contents.safeParse(parseStored('edition', path, text)).data?.edition
  if (edition === undefined) {
    const message = `${path} is damaged: restore it from a backup or another site. This release writes {"edition": ${NEWEST_EDITION}}`
    throw new MurmurError({ code: 'STORAGE_FAILED', message, details: { path } })
  }
  if (edition <= NEWEST_EDITION) return edition
  throw new MurmurError({
    code: 'FORMAT_TOO_NEW',
    message: `${path} is from a newer release of murmur (defaults of edition ${edition}; this release has up to ${NEWEST_EDITION}): upgrade murmur`,
    details: { path, format: 'edition', version: edition, supported: NEWEST_EDITION },
  })
}

/** Stores a new directory's edition. Call it before run.yaml is written, which makes the directory a run's. */
export async function writeEdition({ edition: path }: Paths, edition: number): Promise<void> {
  try {
    await replaceFile(path, temporary => writeFile(temporary, `${JSON.stringify({ edition })}\n`, { flush: true }))
  } catch (error) {
    throw storageError('write', path, error)
  }
}
