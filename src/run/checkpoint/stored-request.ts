import { isDeepStrictEqual } from 'node:util'
import * as z from 'zod'
import { readStored, writeStored } from '../../core/files/stored-json.ts'
import { type Request, requestOf } from '../specification/request.ts'
import { runId } from '../specification/run-id.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { runPaths } from './run-directory.ts'
import type { PlacedRun } from './successor.ts'

const contents = z.object({ run: z.string(), settings: z.record(z.string(), z.unknown()) })

/**
 * Reads the request with which this site's user last started a run; undefined at a site that only joined it.
 * @throws MurmurError `RECORD_INVALID`, `FORMAT_TOO_NEW`, `STORAGE_FAILED`
 */
export async function readRequest({ directory, specification }: PlacedRun): Promise<Request | undefined> {
  const record = await readStored('request', runPaths(directory).request, contents)
  return record?.run === runId(specification) ? record.settings : undefined
}

/**
 * Records which request has led to a run.
 * @param given the specification as the user's file and flags gave it
 * @throws MurmurError `STORAGE_FAILED`
 */
export async function recordRequest(placed: PlacedRun, given: RunSpecification): Promise<void> {
  const settings = requestOf(given)
  if (!settings || isDeepStrictEqual(settings, await readRequest(placed))) return
  await writeStored('request', runPaths(placed.directory).request, { run: runId(placed.specification), settings })
}
