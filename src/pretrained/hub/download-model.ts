import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import type { ReadableFile } from '../../core/files/readable-file.ts'
import { failedTo } from '../../core/files/storage.ts'
import { layoutParameters } from '../../core/model/layout.ts'
import { type Clock, systemClock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { describeGgufSource } from '../gguf/describe-gguf.ts'
import { mergedGguf, splitPaths } from '../gguf/split-gguf.ts'
import { folderTokens } from '../huggingface/folder-tokens.ts'
import { PEFT_CONFIG, peftFolderOf, readPeftConfig } from '../huggingface/peft-config.ts'
import { readJson, readTaggedConfig } from '../huggingface/read-json.ts'
import { createDescribed } from '../load-model.ts'
import type { FetchInit } from '../model-progress.ts'
import { outlineConfig } from '../transformers/outline-config.ts'
import { chooseGguf, chooseWeights, isPeft, requireFolderFiles, smallFiles } from './choose-files.ts'
import { type Download, downloadFile } from './download-file.ts'
import { HubCache } from './hub-cache.ts'
import { formatHubName, type HubName } from './hub-name.ts'
import { type HubFile, HubRepository, type Listing } from './hub-repository.ts'
import { hubSettings } from './hub-settings.ts'

export interface DownloadedModel {
  /** A folder or a GGUF file in Hugging Face's cache. */
  path: string
  /** The model's name with its commit and file, so that it means the same content for good. */
  pinned: HubName
}

/** Milliseconds that the check for a newer commit may delay a model that is cached. */
const UPDATE_CHECK_MS = 5000

/**
 * Downloads what the cache lacks of a model. Without the Hub, the cached copy is used.
 * @throws MurmurError `MODEL_MISSING`, `MODEL_GATED`, `CHECKPOINT_INVALID` or `TOKENIZER_INVALID` before any weights are fetched;
 *   `DOWNLOAD_FAILED`, `STORAGE_FAILED`, `USAGE`; the signal's reason
 */
export async function downloadModel(
  name: HubName,
  init: FetchInit,
  clock: Clock = systemClock,
): Promise<DownloadedModel> {
  const { signal, env = process.env } = init
  const settings = await hubSettings(env)
  const cache = new HubCache(settings.cache, name.repository)
  const cached = await cachedModel(cache, name)
  if (settings.offline) {
    if (cached) return await unchecked(cache, cached, init)
    const message = `Found no model ${formatHubName(name)} as a path or complete in ${settings.cache}, and HF_HUB_OFFLINE forbids downloading it`
    throw new MurmurError({ code: 'MODEL_MISSING', message, details: { model: name.repository } })
  }
  const repository = new HubRepository({ ...settings, clock, onWarning: init.onWarning }, name)
  const list = (signal: AbortSignal) => repository.list(signal)
  let listing: Listing
  try {
    listing = await (cached ? withDeadline(clock, UPDATE_CHECK_MS, 'listing files', signal, list) : list(signal))
  } catch (error) {
    if (!cached || signal.aborted) throw error
    init.onWarning?.(`Could not check ${settings.endpoint.host} for updates: using the cached ${formatHubName(name)}`)
    return await unchecked(cache, cached, init)
  }
  return await downloadListed({ ...init, repository, cache, clock }, listing).catch(
    failedTo("write to Hugging Face's cache, which HF_HUB_CACHE sets,", settings.cache),
  )
}

/**
 * Returns a cached model without asking the Hub, and warns of damage or gaps. Without the Hub's listing, a file that
 * the model lacks looks the same as one that was not downloaded.
 */
async function unchecked(cache: HubCache, cached: DownloadedModel, init: FetchInit): Promise<DownloadedModel> {
  const { revision, file } = cached.pinned
  const isUsed = (path: string): boolean =>
    file ? splitPaths(file).includes(path) : /\.(json|jinja|safetensors)$/.test(path)
  await cache.warnOfDamage(revision, isUsed, init)
  if (
    cached.pinned.file === undefined &&
    !peftFolderOf(cached.path) &&
    !existsSync(join(cached.path, 'tokenizer_config.json'))
  ) {
    init.onWarning?.(
      `The cached ${cached.pinned.repository} has no tokenizer_config.json, so its chat template may be missing`,
    )
  }
  return cached
}

/**
 * Finds a model in the cache, but only a complete one: other programs often download just a part, such as the
 * tokenizer.
 */
async function cachedModel(cache: HubCache, name: HubName): Promise<DownloadedModel | undefined> {
  const commit = await cache.commitOf(name.revision)
  if (commit === undefined) return undefined
  const paths = await cache.files(commit)
  try {
    const gguf = chooseGguf(name, paths)
    if (gguf === undefined) {
      requireFolderFiles(name.repository, paths)
      await chooseWeights(name.repository, cache.snapshot(commit), paths)
    }
    return modelIn(cache, { ...name, revision: commit, file: gguf })
  } catch (error) {
    if (error instanceof MurmurError) return undefined
    throw error
  }
}

async function downloadListed(download: Download, listing: Listing): Promise<DownloadedModel> {
  const {
    cache,
    repository: { name },
  } = download
  const { commit, files } = listing
  const gguf = chooseGguf(
    name,
    files.map(({ path }) => path),
  )
  const parts = gguf && splitPaths(gguf).map(part => files.find(({ path }) => path === part)!)
  await (parts ? downloadGguf(download, parts) : downloadFolder(download, listing))
  // Last, so that an interrupted update leaves the older commit usable.
  await cache.setCommit(name.revision, commit)
  return modelIn(cache, { ...name, revision: commit, file: gguf })
}

async function downloadGguf(download: Download, parts: readonly HubFile[]): Promise<void> {
  if ((await Promise.all(parts.map(part => download.cache.has(part, download.signal)))).every(Boolean)) return
  await requireSupportedGguf(download.repository, parts, download.signal)
  for (const part of parts) await downloadFile(download, part)
}

async function downloadFolder(download: Download, { commit, files }: Listing): Promise<void> {
  const { cache, repository } = download
  const model = formatHubName(repository.name)
  const folder = cache.snapshot(commit)
  const paths = files.map(({ path }) => path)
  const named = (wanted: readonly string[]) => files.filter(({ path }) => wanted.includes(path))
  // First, because a wrong architecture explains more than a missing file.
  const [configFile] = named(['config.json'])
  if (configFile) await downloadFile(download, configFile)
  const config = await readJson(folder, 'config.json')
  if (configFile) await outlineConfig(model, await readTaggedConfig(folder), download.signal)
  requireFolderFiles(model, paths)
  for (const file of named([...(isPeft(paths) ? [PEFT_CONFIG] : []), ...smallFiles(paths)]))
    await downloadFile(download, file)
  const weights = named(await chooseWeights(model, folder, paths))
  if ((await Promise.all(weights.map(file => cache.has(file, download.signal)))).every(Boolean)) return
  // Refuses an unsupported kind of adapter, tokenizer or chat template.
  await (isPeft(paths) ? readPeftConfig(folder, model) : folderTokens(folder, config))
  for (const file of weights) await downloadFile(download, file)
}

function modelIn(cache: HubCache, pinned: HubName): DownloadedModel {
  return { path: join(cache.snapshot(pinned.revision), pinned.file ?? ''), pinned }
}

/**
 * Checks architecture, tokenizer and tensors of a GGUF file on the Hub, from its header alone.
 * @throws MurmurError `CHECKPOINT_INVALID`, `TOKENIZER_INVALID`; see `HubRepository`
 */
async function requireSupportedGguf(
  repository: HubRepository,
  parts: readonly HubFile[],
  signal: AbortSignal,
): Promise<void> {
  const remote = (file: HubFile): ReadableFile => ({
    stat: async () => ({ size: file.bytes }),
    async read(into, offset, length, position) {
      let bytesRead = 0
      for await (const chunk of repository.read(file, position, Math.min(position + length, file.bytes), signal)) {
        into.set(chunk, offset + bytesRead)
        bytesRead += chunk.length
      }
      return { bytesRead }
    },
  })
  const nameOf = (file: HubFile): string => formatHubName({ ...repository.name, file: file.path })
  const path = nameOf(parts[0]!)
  const merged = await mergedGguf(path, async name => remote(parts.find(part => nameOf(part) === name)!))
  const described = await describeGgufSource({ name: path, path, use: task => task(merged) })
  const { model } = await createDescribed(described)
  await described.read(layoutParameters([]), new Float32Array(), layoutParameters(model.parameters))
}
