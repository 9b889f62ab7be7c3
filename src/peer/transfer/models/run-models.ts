import prettyBytes from 'pretty-bytes'
import type { FrozenModels } from '../../../compute/models/frozen-model.ts'
import type { Telemetry } from '../../../core/events/telemetry.ts'
import { PartialFile } from '../../../core/files/partial-file.ts'
import { type Clock, systemClock } from '../../../core/time/clock.ts'
import type { Transport } from '../../../network/transport.ts'
import type { RunPaths } from '../../../run/checkpoint/run-directory.ts'
import { allowCopies, allowsCopies } from '../../../run/model-files/allowed-copies.ts'
import { ModelCache } from '../../../run/model-files/model-cache.ts'
import { secureModel, storeSources } from '../../../run/model-files/model-sources.ts'
import { openFrozenModels } from '../../../run/model-files/open-frozen-models.ts'
import { frozenModels } from '../../../run/specification/frozen-models.ts'
import type { BaseFile, ModelFile } from '../../../run/specification/model-file-settings.ts'
import type { RunSpecification } from '../../../run/specification/schema.ts'
import { fetchProgress, type OnProgress } from '../fetch-progress.ts'
import type { SourcesComponents } from '../sources.ts'
import { fetchModel } from './fetch-model.ts'
import { type ServedFile, serveModels } from './serve-models.ts'
import { servedFile } from './served-file.ts'
import { obtainStage, type ShardSupply, servedShards } from './staged-base.ts'

export interface RunModelsComponents {
  transport: Transport
  /** Returns the peers to fetch a model from, the best first. */
  candidates: SourcesComponents['candidates']
  paths: RunPaths
  telemetry: Telemetry
  /** The stage that the peer hosts: it fetches only those blocks of the base. @default it needs all */
  part?: number | undefined
  clock?: Clock
  cache?: ModelCache
}

/** Milliseconds between two reports of a transfer. */
const EVERY_MS = 1000

/**
 * Opens the frozen models that a run names, such as its base and teacher. A file that this machine lacks comes from
 * another peer, and is passed on.
 * @returns undefined for a run that names none
 * @throws MurmurError `MODEL_MISSING` if no peer can send one; see `ModelCache.obtain` and `openFrozenModels`
 */
export async function openRunModels(
  components: RunModelsComponents,
  specification: RunSpecification,
  signal: AbortSignal,
): Promise<FrozenModels | undefined> {
  const named = frozenModels(specification)
  if (named.length === 0) return undefined
  const { transport, paths, part, clock = systemClock, cache = new ModelCache() } = components
  const shared = new Map<string, ServedFile | 'soon'>(named.map(({ file }) => [file.sha256, 'soon']))
  const { base, stages, stageBlocks } = specification
  const { index }: Partial<BaseFile> = base ?? {}
  // Until the founder has cut its file into shards, it cannot tell which hashes are theirs, and answers "soon".
  let isCutting = index !== undefined && (await allowsCopies(paths, base!.sha256))
  await serveModels({ transport, clock, find: sha256 => shared.get(sha256) ?? (isCutting ? 'soon' : undefined) })
  await storeSources(paths.root, named, cache)
  for (const { file } of named) if (await cache.find(file, signal)) await secureModel(cache, file, { signal })
  const supply: ShardSupply = {
    cache,
    async offer({ sha256, bytes }, path) {
      if (await allowsCopies(paths, sha256)) shared.set(sha256, servedFile(path, bytes))
      else shared.delete(sha256)
    },
    progress: name => fetchProgress(clock, (text, fraction) => report(`fetching the model ${name}: ${text}`, fraction)),
    async obtain(file, into, progress = supply.progress(file.file)) {
      const path = await obtain({ ...components, cache: into, report, progress }, file, signal)
      await supply.offer(file, path)
      return path
    },
  }
  const report = progressReport(components)
  return await openFrozenModels(specification, async file => {
    if (!index || stages === undefined || part === undefined) return await supply.obtain(file, cache)
    shared.delete(file.sha256)
    const whole = await cache.find(file, signal)
    if (whole && isCutting)
      for (const served of await servedShards(whole, file.sha256, cache, signal)) shared.set(...served)
    isCutting = false
    return whole ?? (await obtainStage(supply, { ...file, index }, { stage: part, stages, stageBlocks }))
  })
}

type Report = (detail: string, fraction?: number) => void

function progressReport({ telemetry, clock = systemClock }: RunModelsComponents): Report {
  let last = clock.now()
  return (detail, fraction) => {
    if (clock.now() - last < EVERY_MS) return
    last = clock.now()
    telemetry.record({ type: 'state', state: 'starting', detail, fraction })
  }
}

async function obtain(
  {
    transport,
    candidates,
    paths,
    report,
    progress,
    clock = systemClock,
    cache,
  }: RunModelsComponents & { cache: ModelCache; report: Report; progress: OnProgress },
  model: ModelFile,
  signal: AbortSignal,
): Promise<string> {
  const what = `the model ${model.file}, ${prettyBytes(model.bytes)}`
  const make = async (path: string) => {
    await using into = await PartialFile.open(path)
    await into.requireRoom(model.bytes)
    const onProgress = (done: number) => progress(done, model.bytes)
    await fetchModel({ transport, candidates, clock }, { model, into, onProgress }, signal)
    await allowCopies(paths, model.sha256)
  }
  const onWaiting = (process?: number) => report(`waiting for process ${process}, which fetches ${what}`)
  return await cache.obtain(model, { make, onWaiting }, signal)
}
