import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { type NamedSite, type Telemetry, warn } from '../../core/events/telemetry.ts'
import type { WarningReason } from '../../core/events/warnings.ts'
import { readOptional } from '../../core/files/stored-json.ts'
import { excludedBy } from '../../network/access/revocations.ts'
import { readRevocations } from '../access/run-key.ts'
import { namesText } from '../records/result-text.ts'
import type { PagedCheckpoint } from './checkpoint-file.ts'
import type { RunPaths } from './run-directory.ts'
import type { SavedProgress } from './saved-progress.ts'

const contents = z.object({ sites: z.array(z.object({ peer: z.string(), name: z.string() })) })

const fileOf = ({ root }: RunPaths): string => join(root, 'earlier-sites.json')

/**
 * Reads which other sites trained the model in earlier runs. Only a warning depends on that, so a missing or damaged
 * file is no error.
 * @throws MurmurError `FORMAT_TOO_NEW`
 */
export async function readEarlierSites(paths: RunPaths): Promise<NamedSite[]> {
  return (await readOptional('earlier-sites', fileOf(paths), contents))?.sites ?? []
}

/** Tells the next run which other sites the model has learned from, in any round. */
export async function inheritSites(
  from: RunPaths,
  { progress }: Pick<PagedCheckpoint, 'progress'>,
  to: RunPaths,
): Promise<void> {
  const all = [...(await readEarlierSites(from)), ...(progress?.sites ?? [])]
  const sites = new Map(all.map(({ peer, name }) => [peer, { peer, name: name || peer.slice(-6) }]))
  for (const { peer, gone } of progress?.sites ?? []) if (gone) sites.delete(peer)
  if (sites.size > 0) await writeFile(fileOf(to), `${JSON.stringify({ sites: [...sites.values()] }, null, 2)}\n`)
}

/**
 * Wraps a telemetry port so that it warns about earlier sites that are absent: at the first step, when a user can still
 * act, and with the result.
 */
export async function warnOfAbsentSites(
  telemetry: Telemetry,
  paths: RunPaths,
  { saved, invites, left }: { saved: SavedProgress | undefined; invites: boolean; left: readonly NamedSite[] },
): Promise<Telemetry> {
  const absent = new Map((await readEarlierSites(paths)).map(site => [site.peer, site]))
  for (const { peer } of [...(saved?.sites ?? []), ...left]) absent.delete(peer)
  for (const peer of excludedBy(await readRevocations(paths))) absent.delete(peer)
  const say = (reason: WarningReason, advice: string): void => {
    const message = `The model may forget the data of earlier sites that are absent: ${namesText([...absent.values()])}`
    if (absent.size > 0) warn(telemetry, reason, `${message}. ${advice}`)
  }
  return {
    record(event) {
      if (event.type === 'membership' || event.type === 'status') absent.delete(event.peer)
      if (event.type === 'step' && event.step === 1 && invites)
        say('earlier-site-late', 'They need the new invitation of `murmur start`, and --wait-for waits for them')
      if (event.type === 'result') say('earlier-site-absent', 'Compare it with the earlier model on their data')
      telemetry.record(event)
    },
  }
}
