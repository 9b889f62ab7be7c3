import { shippedText } from '../../compute/data/shipped-text.ts'
import { usesGpu } from '../../compute/trainer/uses-gpu.ts'
import { isErrorCode } from '../../core/errors.ts'
import { isLoraTensor } from '../../core/layout.ts'
import { registerPeer } from '../../core/machine-share.ts'
import { withSetting } from '../../core/settings/merge.ts'
import { latestDirectory } from '../checkpoint/continued-run.ts'
import { type ModelUse, withholdsExpert } from '../checkpoint/model-audience.ts'
import { changesOf, newAttempt, placeRun, storedRuns } from '../checkpoint/successor.ts'
import { readPrivacy } from '../checkpoint/privacy-file.ts'
import { openRunDirectory, type RunDirectory, runPaths } from '../checkpoint/run-directory.ts'
import { readSharing, recordSharing, type SharingInit } from '../checkpoint/sharing.ts'
import { recordRequest } from '../checkpoint/stored-request.ts'
import { identifyRouter, storeRouter } from '../model/run-router.ts'
import { storeTokenizer } from '../model/run-tokenizer.ts'
import { confirmRedaction } from '../own-data/confirm-redaction.ts'
import { confirmExtension } from '../own-data/confirm-text.ts'
import { dataFingerprint } from '../own-data/data-fingerprint.ts'
import { type FounderInit, founderData } from '../own-data/founder-data.ts'
import { sharedSpecification } from '../own-data/shared-specification.ts'
import type { SiteData } from '../own-data/site-data.ts'
import { parseCanonical } from '../specification/canonical.ts'
import { dependsOnSize, loraOnGpu } from '../specification/default-algorithm.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import { requireMasksRetained } from '../specification/inherited-masks.ts'
import { withModelFile } from '../specification/model-file.ts'
import { withRequest } from '../specification/request.ts'
import { resolveDefaults } from '../specification/resolve-defaults.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { settingAt, withoutChoices } from '../specification/unset-keys.ts'
import { requireSecure } from '../../peer/connection/boundary.ts'
import { countParameters } from './count-parameters.ts'
import { type FirstWeights, openFirstWeights } from './first-weights.ts'
import { identifyContents } from './identify-files.ts'
import { requestedRun } from './requested-run.ts'
import type { RunPeerInit, RunRole } from '../../peer/starting/setup/run-role.ts'
import { type OwnData, settleRun } from './settle-run.ts'
import { allowCopies } from '../model-files/allowed-copies.ts'
import type { Announcement } from '../../peer/rounds/announcement.ts'
import { beginRound, type RoundRequest, recordData } from './begin-round.ts'
import { confirmStart } from './confirm-start.ts'
import { completeReplacement } from '../checkpoint/replace-run.ts'
import { copiedRoundAt, requireSameWeights, storedRoundAt } from './round-weights.ts'
import { requireNoSharedExpert, withExpertMark } from './shared-experts.ts'

export interface OwnRunInit
  extends FounderInit,
    RoundRequest,
    Pick<OwnData, 'isAlone'>,
    SharingInit,
    Omit<ModelUse, 'expert'>,
    Pick<RunPeerInit, 'privacy' | 'hosts' | 'external' | 'migrate'> {
  /**
   * The weights to begin with instead of random ones, either already opened or as a path. The path of a stored round
   * makes the next round begin from its model.
   */
  weights?: string | FirstWeights
  /** The folder that the tokenizer's path is relative to. @default the working directory */
  tokenizerFolder?: string | undefined
  mayLackData?: boolean
  /** @default the backend that `auto` chooses, as for a run that `murmur invite` creates */
  compute?: RunPeerInit['compute']
  /** Whether no other peer starts the same run by itself, so that its id may be random. */
  isUnique?: boolean
  /** Whether the site demands secure aggregation. */
  secure?: boolean | undefined
  announcement?: Announcement | undefined
}

type OwnRun = Pick<
  RunRole,
  'specification' | 'directory' | 'continues' | 'continuedBy' | 'tokenizerSource' | 'weights' | 'dataWarning'
> & { router: Uint8Array | undefined; files: SiteData }

/**
 * Prepares the run that this user's own specification describes: completes the specification, decides whether it
 * resumes a run, continues one or begins a round, and locks the run's directory.
 */
export async function openOwnRun(
  given: RunSpecification,
  init: OwnRunInit,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<OwnRun> {
  const here = init.tokenizerFolder ?? process.cwd()
  await completeReplacement(init.directory)
  const { own, named, history, sameDataRun } = await founderData(given, init)
  const files = { ...own, model: own.model ?? withModelFile(given, undefined, '.').model }
  const place = { paths: runPaths(init.directory), data: files.data, redaction: files.reading?.redaction }
  const stored = await storedRuns(init.directory)
  const last = stored.at(-1)
  const { isUnique = false, nextRound, trial, announcement } = init
  const { number = 0, run: announcedRun = '', specification: text, isFinished = false } = announcement?.round ?? {}
  const isBehind = text !== undefined && number > (last?.round ?? 1)
  const contents = await identifyContents(withRequest(given), here, signal)
  const requested = await requestedRun(contents, { ...init, ...files, history, signal })
  const earlier = isBehind ? parseCanonical(text) : requested.last?.specification
  // `--privacy` decides the algorithm of a run that has not trained yet.
  const isOpen = isBehind || (init.privacy !== undefined && !requested.last)
  const resumed = isOpen ? undefined : requested.unchanged
  const { specification: local, router } = await identifyRouter(
    resumed ? askingFor(resumed, given) : await settleRun(requested.changed, { ...init, ...files, signal }),
    place,
    signal,
  )
  // The weights are checked before anything is written.
  const kept = typeof init.weights === 'string' ? storedRoundAt(init.directory, init.weights) : undefined
  const path = kept ? undefined : init.weights
  const from =
    typeof path === 'string' ? await copiedRoundAt(init.directory, path) : kept && (await latestDirectory(kept))
  const weights = typeof path === 'string' ? await openFirstWeights(path, local) : path
  if (withholdsExpert(init))
    await requireNoSharedExpert({ specification: local, weights, directory: init.directory, stored })
  const fingerprint = await dataFingerprint(place.paths, local, files, signal).catch((error: unknown) => {
    if (init.mayLackData && isErrorCode(error, 'CORPUS_MISSING')) return undefined
    throw error
  })
  // A model that cannot be counted cannot be trained either, and the trainer says better why.
  const size = async (): Promise<number> =>
    init.hosts
      ? 0
      : Math.max(
          init.external?.totalParameters ?? 0,
          await countParameters(local, { ...files, folder: here }).catch(() => 0),
        )
  // Peers that start one run by themselves must arrive at one id, whatever their devices.
  const isOnGpu = async (): Promise<boolean> => init.isUnique !== false && (await finetunesOnGpu(init, signal))
  const isPrivate = !init.hosts && Boolean(init.privacy ?? (await readPrivacy(place.paths.privacy)))
  requireMasksRetained(local, earlier)
  const wasNamed = !isBehind && settingAt(requested.last?.request, 'averaging.algorithm') !== undefined
  const facts = { isPrivate, predecessor: earlier, wasNamed }
  const start = dependsOnSize(local, facts)
    ? { ...facts, parameters: await size(), isLoraOnGpu: await loraOnGpu(local, isOnGpu) }
    : { ...facts, parameters: 0 }
  const asked = resumed
    ? local
    : await sharedSpecification(withoutChoices(resolveDefaults(local, { start })), files, history)
  if (init.secure) requireSecure(asked)
  const foreignWeights = from ? undefined : weights?.path
  const round = { data: files.data, fingerprint, hasOtherPaths: !history.sameData, privacy: init.privacy }
  const announced = announcement && { round: number, run: announcedRun, isFinished, removed: announcement.removed }
  await confirmStart(init.directory, asked, { ...init, ...round })
  if (init.sharedWith !== 'nobody' && fingerprint) await confirmRedaction(local.data, files, signal)
  const begun = await beginRound(init.directory, asked, {
    ...round,
    nextRound,
    trial,
    isUnique,
    from,
    foreignWeights,
    announced,
  })
  if (!begun) await requireSameWeights(init.directory, foreignWeights)
  // A first run from given weights gets another id than one with the same settings from random weights.
  const branches = isUnique && weights !== undefined && last === undefined
  const first = branches ? { ...asked, origin: { attempt: newAttempt() } } : asked
  // `murmur invite` has nothing to compute on, and trains nothing.
  const reads = { trains: init.compute !== undefined && !init.external, isAgreed: Boolean(init.migrate) }
  const extended = !begun && !resumed && sameDataRun
  if (extended && changesOf(extended.specification, asked).length > 0) await confirmExtension(extended, files, reads)
  const { continues, continuedBy, ...placed } = begun ?? (await placeRun(init.directory, first, isUnique))
  const specification = init.audience === 'home' ? await withExpertMark(placed, weights) : placed.specification
  const directory = await openDirectory(placed.directory, resources)
  await directory.claim(specification)
  const dataWarning = await recordData(directory.paths, specification, { ...files, named, fingerprint }, reads)
  // Steps made alone on the text that everybody has give a model nothing to hide.
  const addsNothing = init.sharedWith === 'nobody' && !weights && !files.data?.some(path => path !== shippedText)
  await recordSharing(
    placed.directory,
    addsNothing ? ((await readSharing(placed.directory)) ?? 'anyone') : init.sharedWith,
  )
  await recordRequest({ directory: placed.directory, specification }, contents)
  await storeTokenizer(directory.paths, contents, { directory: here })
  await joinMachine(resources)
  if (router) await storeRouter(directory.paths, specification, async () => router)
  for (const { file } of frozenModels(specification)) await allowCopies(directory.paths, file.sha256)
  return {
    specification,
    directory,
    continues,
    continuedBy,
    dataWarning,
    tokenizerSource: { directory: here },
    weights: begun && from ? undefined : weights,
    router,
    files,
  }
}

/** Returns the settings of a stored run as a start asks for them: without the router's hash, and in the round that it names. */
function askingFor(stored: RunSpecification, given: RunSpecification): RunSpecification {
  return ['parent', 'round', 'ancestors', 'origin', 'model.router'].reduce(
    (run, key) => withSetting(run, key, settingAt(given, key)),
    stored,
  )
}

/** Whether the founder's trainer computes on a GPU. A user's own loop must also train a LoRA adapter. */
async function finetunesOnGpu({ external, hosts, compute }: OwnRunInit, signal: AbortSignal): Promise<boolean> {
  if (!external) return !hosts && (await usesGpu(compute ?? { backend: 'auto' }, signal))
  const device = /^pytorch (.+)/.exec(external.backend ?? '')?.[1] ?? 'cpu'
  return device !== 'cpu' && external.tensors.some(({ name }) => isLoraTensor(name))
}

export async function openDirectory(path: string, resources: AsyncDisposableStack): Promise<RunDirectory> {
  const directory = await openRunDirectory(path)
  resources.defer(() => directory.close())
  return directory
}

/** Registers this peer, so that other peers on this machine leave it its share of the cores. */
export async function joinMachine(resources: AsyncDisposableStack): Promise<void> {
  const registration = await registerPeer()
  resources.defer(() => registration?.release())
}
