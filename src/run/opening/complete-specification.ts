import type { ComputeInit } from '../../compute/trainer/trainer-config.ts'
import { usesGpu } from '../../compute/trainer/uses-gpu.ts'
import { withSetting } from '../../core/settings/merge.ts'
import { readPrivacy } from '../checkpoint/privacy-file.ts'
import { runPaths } from '../checkpoint/run-directory.ts'
import { storedRuns } from '../checkpoint/successor.ts'
import { identifyRouter } from '../model/run-router.ts'
import type { FounderData } from '../own-data/founder-data.ts'
import { sharedSpecification } from '../own-data/shared-specification.ts'
import type { SiteData } from '../own-data/site-data.ts'
import { parseCanonical } from '../specification/canonical.ts'
import { dependsOnSize, loraOnGpu } from '../specification/default-algorithm.ts'
import { requireMasksRetained } from '../specification/inherited-masks.ts'
import { withRequest } from '../specification/request.ts'
import { resolveDefaults } from '../specification/resolve-defaults.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { settingAt, withoutChoices } from '../specification/unset-keys.ts'
import { countParameters } from './count-parameters.ts'
import { identifyContents } from './identify-files.ts'
import type { StartRequest } from './read-directory.ts'
import { requestedRun } from './requested-run.ts'
import { type OwnData, settleRun } from './settle-run.ts'

/** What a user's own training loop tells about its model. */
export interface LoopModel {
  parameters: number
  isLoraOnGpu: boolean
  /** Names the model by the hash that the directory's runs pin for it. */
  pin(given: RunSpecification, stored: readonly RunSpecification[]): RunSpecification
}

export interface FounderMachine extends Omit<OwnData, 'compute' | 'signal'>, Pick<StartRequest, 'announced'> {
  directory: string
  loop?: LoopModel | undefined
  /** Set if the site only hosts a part of the model. */
  hosts?: unknown
  /** Set if the run begins with given weights. */
  weights?: unknown
  /** @default the backend that `auto` chooses, as for a run that `murmur invite` creates */
  compute?: ComputeInit
  /** Whether no other peer starts the same run by itself, so that its id may be random. */
  isUnique?: boolean
}

export interface CompletedRun {
  /** The specification as written, with the hashes of its files. */
  contents: RunSpecification
  /** The complete specification, with this machine's paths. */
  local: RunSpecification
  /** The specification that all sites share. */
  asked: RunSpecification
  router: Uint8Array | undefined
  /** Whether the request is that of a stored run, whose settings it therefore gets. */
  isResumed: boolean
}

/** Fills in what a founder's specification leaves to its files, its machine and the earlier runs in its directory. */
export async function completeSpecification(
  given: RunSpecification,
  { own: files, history }: Pick<FounderData, 'own' | 'history'>,
  init: FounderMachine,
  signal: AbortSignal,
): Promise<CompletedRun> {
  const { directory } = init
  const { round = 0, specification: announced } = init.announced ?? {}
  const place = { paths: runPaths(directory), data: files.data, redaction: files.reading?.redaction }
  const contents = await identifyContents(withRequest(given), init.tokenizerFolder ?? process.cwd(), signal)
  const requested = await requestedRun(contents, { ...init, ...files, history, signal })
  const { last } = requested
  const isBehind = announced !== undefined && round > ((await storedRuns(directory)).at(-1)?.round ?? 1)
  const predecessor = isBehind ? parseCanonical(announced) : last?.specification
  // `--privacy` decides the algorithm of a run that has not trained yet.
  const resumed = isBehind || (init.privacy !== undefined && !last) ? undefined : requested.unchanged
  const settled = resumed
    ? askingFor(resumed, given)
    : await settleRun(requested.changed, { ...init, ...files, signal })
  const { specification: local, router } = await identifyRouter(settled, place, signal)
  requireMasksRetained(local, predecessor)
  if (resumed) return { contents, local, asked: local, router, isResumed: true }
  const facts = {
    isPrivate: !init.hosts && Boolean(init.privacy ?? (await readPrivacy(place.paths.privacy))),
    predecessor,
    wasNamed: !isBehind && settingAt(last?.request, 'averaging.algorithm') !== undefined,
  }
  const size = dependsOnSize(local, facts) ? await sizeOf(local, files, init, signal) : { parameters: 0 }
  const chosen = withoutChoices(resolveDefaults(local, { start: { ...facts, ...size } }))
  return { contents, local, asked: await sharedSpecification(chosen, files, history), router, isResumed: false }
}

/** Returns the settings of a stored run as a start asks for them: without the router's hash, and in the round that it names. */
function askingFor(stored: RunSpecification, given: RunSpecification): RunSpecification {
  return ['parent', 'round', 'ancestors', 'origin', 'model.router'].reduce(
    (run, key) => withSetting(run, key, settingAt(given, key)),
    stored,
  )
}

async function sizeOf(
  run: RunSpecification,
  files: SiteData,
  { loop, hosts, compute = { backend: 'auto' }, isUnique, tokenizerFolder: folder = process.cwd() }: FounderMachine,
  signal: AbortSignal,
): Promise<{ parameters: number; isLoraOnGpu: boolean }> {
  // A model that cannot be counted cannot be trained either, and the trainer says better why.
  const counted = hosts ? 0 : await countParameters(run, { ...files, folder }).catch(() => 0)
  // Peers that start one run by themselves must arrive at one id, whatever their devices.
  const isOnGpu = async (): Promise<boolean> =>
    isUnique !== false && (loop?.isLoraOnGpu ?? (!hosts && (await usesGpu(compute, signal))))
  return {
    parameters: Math.max(counted, hosts ? 0 : (loop?.parameters ?? 0)),
    isLoraOnGpu: await loraOnGpu(run, isOnGpu),
  }
}
