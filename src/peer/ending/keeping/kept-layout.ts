import { readFile } from 'node:fs/promises'
import * as z from 'zod'
import { discard } from '../../../core/debug-log.ts'
import { MurmurError } from '../../../core/errors.ts'
import { saveFile } from '../../../core/files/replace-file.ts'
import { MAX_SHARDS, type ParameterLayout } from '../../../core/model/layout.ts'
import { parseStored } from '../../../core/stored-formats.ts'
import { systemClock } from '../../../core/time/clock.ts'
import type { PeerId, Transport } from '../../../network/transport.ts'
import { fetchFile } from '../../transfer/file-protocol.ts'

/**
 * How often and how long a keeper asks for a description. A site knows its tensors only when it has opened its base and
 * data.
 */
const WAIT = { everyMs: 1000, ms: 1_800_000 }

const size = z
  .int()
  .min(0)
  .max(2 ** 37)
const name = z.string().min(1).max(512)
const range = z.object({ name, offset: size, length: size })

const tensor = range
  .extend({
    shape: z.array(size).max(16),
    part: name,
    shard: name,
    padding: size.optional(),
    scale: z.number().gt(0).optional(),
  })
  .refine(({ shape, length }) => shape.reduce((product, each) => product * each, 1) === length)

/** Where the last range ends; NaN unless each range begins where the one before it ends. */
const endOf = (ranges: readonly { offset: number; length: number; padding?: number | undefined }[]): number =>
  ranges.reduce((end, { offset, length, padding = 0 }) => (offset === end ? end + length + padding : Number.NaN), 0)

const layoutSchema = z
  .object({ tensors: z.array(tensor).min(1), shards: z.array(range).max(MAX_SHARDS), length: size })
  .refine(({ tensors, shards, length }) => endOf(tensors) === length && endOf(shards) === length)

/**
 * Parses the layout that a site has sent; undefined if it is invalid. A keeper builds no model, which may take data or
 * a user's code, so a site tells it where the tensors lie.
 */
export const decodeLayout = (content: Uint8Array): ParameterLayout | undefined =>
  layoutSchema.safeParse(parseStored('tensors', "a peer's layout", new TextDecoder().decode(content))).data

/**
 * Gets a description of the run's model from `path` after a restart, and otherwise from a peer, and stores it there.
 * @throws MurmurError `STATE_UNAVAILABLE`, `STORAGE_FAILED`
 */
export async function obtainDescription(
  { transport, candidates }: { transport: Transport; candidates(): readonly PeerId[] },
  { file, path, isValid }: { file: 'layout' | 'tensors'; path: string; isValid(content: Uint8Array): unknown },
  signal: AbortSignal,
): Promise<Uint8Array> {
  const valid = (content: Promise<Uint8Array>): Promise<Uint8Array | undefined> =>
    content.then(bytes => (isValid(bytes) ? bytes : undefined)).catch(discard('reading a layout'))
  const known = await valid(readFile(path))
  if (known) return known
  for (
    const end = systemClock.now() + WAIT.ms;
    systemClock.now() < end;
    await systemClock.sleep(WAIT.everyMs, signal)
  ) {
    for (const peer of new Set(candidates())) {
      const content = await valid(fetchFile({ transport, clock: systemClock }, peer, file, signal))
      if (!content) continue
      await saveFile(path, content)
      return content
    }
  }
  const message =
    "No site described the run's model. Check that the run is still going, with a current version of murmur"
  throw new MurmurError({ code: 'STATE_UNAVAILABLE', message })
}
