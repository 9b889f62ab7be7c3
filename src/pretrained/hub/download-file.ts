import { rm } from 'node:fs/promises'
import { startSha256 } from '../../core/bytes/sha256.ts'
import { madeOnce } from '../../core/files/made-once.ts'
import { PartialFile } from '../../core/files/partial-file.ts'
import { renameFile } from '../../core/files/replace-file.ts'
import type { Clock } from '../../core/time/clock.ts'
import type { FetchInit } from '../model-progress.ts'
import { type HubCache, sizeOf } from './hub-cache.ts'
import type { HubFile, HubRepository } from './hub-repository.ts'
import { isIntact, matchesHash, noteIntact } from './verify-file.ts'

export interface Download extends FetchInit {
  repository: HubRepository
  cache: HubCache
  clock: Clock
}

/**
 * Brings a file into its snapshot, unless it is there and intact. Of several processes one downloads and the others wait.
 * @throws MurmurError see `HubRepository` and `madeOnce`
 */
export async function downloadFile(download: Download, file: HubFile): Promise<void> {
  const { repository, cache, clock, signal, onProgress, onWarning } = download
  const { hash } = file
  if (await cache.has(file, signal)) return
  if (hash === undefined) {
    for await (const _ of repository.read(file, 0, 1, signal)) break // a gated model is refused here, with its reason
    throw repository.failure(`no checksum for ${file.path}`)
  }
  const { blob, partial, lock } = await cache.prepare(hash)
  const find = async () => ((await cache.has(file, signal)) ? file : undefined)
  const make = async () => {
    const isCached = (await sizeOf(blob)) !== undefined
    if (!isCached || !(await isIntact(blob, hash, signal))) {
      if (isCached)
        onWarning?.(`The cached ${file.path} of ${repository.name.repository} is damaged: downloading it again`)
      await fetchVerified(download, file, partial)
      await renameFile(partial, blob)
      await noteIntact(blob, hash)
    }
    await cache.add(file, blob)
    return file
  }
  const onWaiting = () =>
    onProgress?.({ task: `waiting for another process, which downloads ${repository.name.repository}` })
  await madeOnce(clock, { path: lock, find, make, onWaiting }, signal)
}

/**
 * Downloads a file and checks its hash. A second attempt starts from nothing: what an earlier process left may have
 * been the damaged part.
 */
async function fetchVerified(download: Download, file: HubFile, partial: string): Promise<void> {
  for (let attempt = 0; attempt < 2; attempt++) {
    const received = await fetchRest(download, file, partial)
    if (received === file.hash || (await matchesHash(partial, file.hash!, download.signal))) return
    await rm(partial)
  }
  throw download.repository.failure(`${file.path} does not match its checksum`)
}

/** @returns the file's SHA-256 if all of it came in this attempt, so that it need not be read again */
async function fetchRest(download: Download, file: HubFile, partial: string): Promise<string | undefined> {
  const { repository, signal, onProgress } = download
  const task = `downloading ${repository.name.repository}: ${file.path}`
  repository.requireFetchable(file)
  await using into = await PartialFile.open(partial)
  await into.requireRoom(file.bytes, 'HF_HUB_CACHE')
  const hash = into.length === 0 ? startSha256() : undefined
  for await (const chunk of repository.read(file, into.length, file.bytes, signal)) {
    hash?.update(chunk)
    await into.append(chunk)
    onProgress?.({ task, bytes: { done: into.length, total: file.bytes } })
  }
  await into.sync()
  return hash?.hex()
}
