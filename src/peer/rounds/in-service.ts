import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { failedTo } from '../../core/files/storage.ts'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { modelHash } from '../../run/records/report-schema.ts'

const contents = z.object({
  /** The model that this site serves. */
  serving: modelHash,
  /** The directory's current model at the time when `serving` was decided. Only a different one is checked again. */
  considered: modelHash,
  /** The latest models that failed the site's check. */
  failed: z.array(z.object({ model: modelHash, reason: z.string() })),
})

/**
 * Which round's model a site serves. The record outlasts the server, so that a restart serves nothing that failed its
 * check.
 */
export type Service = z.output<typeof contents>

const MOST_FAILED = 64

const fileOf = (root: string): string => join(root, 'service.json')

export const readService = (root: string): Promise<Service | undefined> => readStored('service', fileOf(root), contents)

export const writeService = (root: string, service: Service): Promise<void> =>
  writeStored('service', fileOf(root), { ...service, failed: service.failed.slice(-MOST_FAILED) })

/** Call it when all rounds are undone, so that no server starts with one of them, or prefers it to the next round. */
export const endService = (root: string): Promise<void> =>
  rm(fileOf(root), { force: true }).catch(failedTo('remove', fileOf(root)))
