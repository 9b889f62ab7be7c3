import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join, posix } from 'node:path'
import { listSome } from '../../compute/data/files/invalid-data.ts'
import { splitOfName } from '../../compute/data/files/split-names.ts'
import { sha256Of } from '../../core/bytes/sha256.ts'
import { MurmurError, usage } from '../../core/errors.ts'
import { makeDirectory, storageError } from '../../core/files/storage.ts'
import { systemClock as clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { FetchInit } from '../model-progress.ts'
import { downloadFile } from './download-file.ts'
import { HubCache } from './hub-cache.ts'
import { type HubName, parseHubName, staysInside } from './hub-name.ts'
import { type HubFile, HubRepository } from './hub-repository.ts'
import { hubSettings } from './hub-settings.ts'

const NAME = /^hf:\/\/datasets\/([^/@:]+\/[^/@:]+(?:@(?:refs\/\w+\/\w+|[^/:]+))?)(?:\/(.*?))?\/?$/
const DATA = /\.(parquet|xlsx|(jsonl?|ndjson|[ct]sv|txt)(\.(gz|zstd?))?)$/i
const ABOUT = /(^|\/)(\.|README|LICEN[CS]E|dataset_infos?\.json)/i

/** Milliseconds that the check for a newer commit may delay a data set that is cached. */
const UPDATE_CHECK_MS = 5000

/**
 * Downloads what Hugging Face's cache lacks of `hf://datasets/owner/name[@revision][/path]`. Without the Hub, a complete copy is used.
 * @returns the file, folder or glob in the cache
 * @throws MurmurError `USAGE`, `CORPUS_MISSING`, `DOWNLOAD_FAILED`, `STORAGE_FAILED`; the signal's reason
 */
export async function downloadDataSet(address: string, init: FetchInit): Promise<string> {
  const { name, path } = parseAddress(address)
  const { signal, onWarning } = init
  const settings = await hubSettings(init.env ?? process.env)
  const cache = new HubCache(settings.cache, name.repository)
  // A snapshot with some of the shards looks like one with all.
  const markOf = (commit: string): string => join(cache.snapshot(commit), '../..', `.murmur-${sha256Of(commit + path)}`)
  const known = await cache.commitOf(name.revision)
  const cached = known && existsSync(markOf(known)) && join(cache.snapshot(known), path)
  const warnOfDamage = (): Promise<void> =>
    cache.warnOfDamage(known!, file => file.startsWith(path) || posix.matchesGlob(file, path), init)
  if (settings.offline && cached) return await warnOfDamage().then(() => cached)
  if (settings.offline)
    throw missing(`${address} is not in ${settings.cache}, and HF_HUB_OFFLINE forbids downloading it`)
  const repository = new HubRepository({ ...settings, clock, onWarning }, name)
  const list = repository.list.bind(repository)
  try {
    const { commit, files } = await (cached
      ? withDeadline(clock, UPDATE_CHECK_MS, 'listing files', signal, list)
      : list(signal))
    const chosen = chooseFiles(files, { address, path }, init)
    await makeDirectory(settings.cache)
    // What a login fetches may be private.
    if (settings.token) await mkdir(join(cache.snapshot(commit), '../..'), { recursive: true, mode: 0o700 })
    for (const file of chosen) await downloadFile({ ...init, repository, cache, clock }, file)
    await writeFile(markOf(commit), '')
    await cache.setCommit(name.revision, commit)
    return join(cache.snapshot(commit), path)
  } catch (error) {
    if (!cached || signal.aborted) throw dataError(error, settings.cache)
    onWarning?.(`Could not get updates from ${settings.endpoint.host}: using the cached ${address}`)
    await warnOfDamage()
    return cached
  }
}

function parseAddress(address: string): { name: HubName; path: string } {
  const [, repository = '', path = ''] = NAME.exec(address) ?? []
  const name = parseHubName(repository)
  if (name && (path === '' || staysInside(path)))
    return { name: { ...name, repository: `datasets/${name.repository}` }, path }
  throw usage(`Expected a data set as hf://datasets/owner/name[@revision][/path], got ${JSON.stringify(address)}`)
}

function chooseFiles(
  all: readonly HubFile[],
  asked: { address: string; path: string },
  { onWarning }: FetchInit,
): HubFile[] {
  const isAsked = (path: string): boolean =>
    asked.path === '' || `${path}/`.startsWith(`${asked.path}/`) || posix.matchesGlob(path, asked.path)
  const listed = (files: readonly HubFile[]): string => listSome(files.map(({ path }) => path))
  const { data = [], others = [] } = Object.groupBy(
    all.filter(({ path }) => isAsked(path) && !ABOUT.test(path)),
    ({ path }) => (DATA.test(path) ? 'data' : 'others'),
  )
  if (data.length === 0)
    throw missing(`${asked.address} names no Parquet, JSON, CSV, Excel or text file; the repository has ${listed(all)}`)
  const folderOf = ({ path }: HubFile): string =>
    posix.join(
      ...path
        .split('/')
        .slice(0, -1)
        .filter(part => !splitOfName(part)),
    )
  const subsets = [...new Set(data.map(folderOf))]
  if (asked.path === '' && subsets.length > 1) {
    const message = `${asked.address} has data in several folders (${listSome(subsets, 20)}): append one, or a file, or /** for all`
    throw new MurmurError({ code: 'USAGE', message })
  }
  if (others.length > 0) onWarning?.(`Not downloaded, as their formats cannot be read: ${listed(others)}`)
  return data
}

const missing = (message: string): MurmurError => new MurmurError({ code: 'CORPUS_MISSING', message })

/** Rewords an error for a data set, because the client's refusals speak of models. */
function dataError(error: unknown, cache: string): unknown {
  if (error instanceof MurmurError && error.code.startsWith('MODEL_'))
    return missing(error.message.replace('model datasets/', 'data set '))
  return storageError("write to Hugging Face's cache, which HF_HUB_CACHE sets,", cache, error)
}
