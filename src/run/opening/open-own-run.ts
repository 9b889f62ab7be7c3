import { randomBytes } from 'node:crypto'
import { shippedText } from '../../compute/data/paths/placeholders.ts'
import { isErrorCode } from '../../core/errors.ts'
import { isWider } from '../../core/model/audience.ts'
import { type ModelUse, withholdsExpert } from '../checkpoint/model-audience.ts'
import { completeReplacement } from '../checkpoint/replace-run.ts'
import { openDirectory, type RunDirectory, runPaths } from '../checkpoint/run-directory.ts'
import { readSharing, recordSharing } from '../checkpoint/sharing.ts'
import { recordRequest } from '../checkpoint/stored-request.ts'
import { type Continuation, changesOf, type Successor } from '../checkpoint/successor.ts'
import { hasSentSettings } from '../migrations/sent-settings.ts'
import { storeRouter } from '../model/run-router.ts'
import { storeTokenizer } from '../model/run-tokenizer.ts'
import { allowCopies } from '../model-files/allowed-copies.ts'
import { confirmExposure } from '../own-data/confirm-exposure.ts'
import { confirmExtension, recordData, type TextStart } from '../own-data/confirm-text.ts'
import type { Answers } from '../own-data/consent-gate.ts'
import { dataFingerprint } from '../own-data/data-fingerprint.ts'
import { type FounderData, type FounderInit, founderData } from '../own-data/founder-data.ts'
import type { SiteData } from '../own-data/site-data.ts'
import { frozenModels } from '../specification/frozen-models.ts'
import { requireSecure } from '../specification/inherited-masks.ts'
import { withModelFile } from '../specification/model-file.ts'
import { requestOf } from '../specification/request.ts'
import type { RunSpecification } from '../specification/schema.ts'
import { type CompletedRun, completeSpecification, type FounderMachine } from './complete-specification.ts'
import { namesRate } from './confirm-rate.ts'
import { decideOpening, type Opening } from './decide-opening.ts'
import type { FirstWeights } from './first-weights.ts'
import { founderExposure, markedModels } from './founder-exposure.ts'
import { type RoundRequest, readDirectory, type StartRequest } from './read-directory.ts'
import { startOverMark } from './start-over-mark.ts'
import { openStartingWeights, requireNoSharedExpert, withExpertMark } from './starting-weights.ts'
import { writeOpening } from './write-opening.ts'

export interface OwnRunInit
  extends FounderInit,
    FounderMachine,
    RoundRequest,
    Answers,
    Pick<StartRequest, 'sharedWith'>,
    Omit<ModelUse, 'expert'> {
  /**
   * The weights to begin with instead of random ones, either already opened or as a path. The path of a stored round
   * makes the next round begin from its model.
   */
  weights?: string | FirstWeights
  mayLackData?: boolean
  /** Whether the site demands secure aggregation. */
  secure?: boolean | undefined
  /** Whether the user agrees to go on with a stored run that cannot train exactly as it began. */
  migrate?: boolean | undefined
}

export interface OwnRun {
  specification: RunSpecification
  directory: RunDirectory
  /** Set if this start is the first to continue an earlier run. */
  continues?: Continuation | undefined
  /** The newest run that continues this one with other settings. */
  continuedBy?: Successor | undefined
  /** A warning for the user, if the site's data has changed since it began this run. */
  dataWarning?: string | undefined
  tokenizerSource: { directory: string }
  weights?: FirstWeights | undefined
  router: Uint8Array | undefined
  files: SiteData
}

/**
 * Opens and locks the directory of the run that this user's own specification describes, in three steps: it reads what
 * the directory holds, decides what the start means, and only then writes.
 */
export async function openOwnRun(
  given: RunSpecification,
  init: OwnRunInit,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<OwnRun> {
  await completeReplacement(init.directory)
  const start = await readStart(given, init, signal)
  const { request, files, weights, router } = start
  const opening = decideOpening(await readDirectory(init.directory, request), request)
  const exposure = await founderExposure(opening, start, signal)
  const shareSettings = init.shareSettings || (exposure && (await hasSentSettings(init.directory, exposure, files)))
  const answers = { ...init, shareSettings, fingerprint: request.fingerprint }
  const remember = exposure && (await confirmExposure(init.directory, exposure, answers))
  await confirmSameText(opening, start, init)

  const continues = await writeOpening(opening, init)
  const specification = init.audience === 'home' ? await withExpertMark(opening, weights) : opening.specification
  const directory = await openDirectory(opening.directory, resources)
  await directory.claim(specification)
  const tokenizerSource = { directory: init.tokenizerFolder ?? process.cwd() }
  const record = {
    ...files,
    named: start.named,
    fingerprint: request.fingerprint,
    startOverMark: request.startOverMark,
  }
  const dataWarning = await recordData(directory.paths, specification, record, textStartOf(init))
  await recordAudience(opening.directory, start)
  await recordSharedStart(opening, continues, init)
  await remember?.()
  await recordRequest({ directory: opening.directory, specification }, start.contents)
  await storeTokenizer(directory.paths, start.contents, tokenizerSource)
  if (router) await storeRouter(directory.paths, specification, async () => router)
  for (const { file } of frozenModels(specification)) await allowCopies(directory.paths, file.sha256)
  return {
    specification,
    directory,
    continues,
    continuedBy: opening.kind === 'resume' ? opening.continuedBy : undefined,
    dataWarning,
    tokenizerSource,
    weights: opening.kind === 'round' && request.from ? undefined : weights,
    router,
    files,
  }
}

interface Start extends CompletedRun, Pick<FounderData, 'named' | 'sameDataRun'> {
  request: StartRequest
  files: SiteData
  weights: FirstWeights | undefined
}

/** Reads and checks the files that the user names: data, models and weights. */
async function readStart(given: RunSpecification, init: OwnRunInit, signal: AbortSignal): Promise<Start> {
  const { directory } = init
  const { own, named, history, sameDataRun } = await founderData(given, init)
  const files = { ...own, model: own.model ?? withModelFile(given, undefined, '.').model }
  const completed = await completeSpecification(given, { own: files, history }, init, signal)
  const { local, asked } = completed
  const { from, weights } = await openStartingWeights(directory, init.weights, local)
  if (withholdsExpert(init)) await requireNoSharedExpert(local, weights, directory)
  const fingerprint = await dataFingerprint(runPaths(directory), local, files, signal).catch((error: unknown) => {
    if (init.mayLackData && isErrorCode(error, 'CORPUS_MISSING')) return undefined
    throw error
  })
  if (init.secure) requireSecure(asked)
  const attempt = init.isUnique ? randomBytes(8).toString('hex') : undefined
  const data = { data: files.data, fingerprint, hasOtherPaths: !history.sameData }
  const isRateNamed = namesRate(requestOf(completed.contents))
  const mark = init.startOver
    ? await startOverMark({ ...files, fingerprint }, { weights: weights?.path, privacy: init.privacy })
    : undefined
  const request = { ...init, ...data, asked, isRateNamed, attempt, from, weights, startOverMark: mark }
  return { ...completed, named, sameDataRun, request, files, weights }
}

/** Asks before a run is extended on files that may now give other text. */
async function confirmSameText(opening: Opening, start: Start, init: OwnRunInit): Promise<void> {
  const { request, files, sameDataRun } = start
  const extended = opening.kind !== 'round' && !start.isResumed && sameDataRun
  if (extended && changesOf(extended.specification, request.asked).length > 0)
    await confirmExtension(extended, files, textStartOf(init))
}

/** `murmur invite` has nothing to compute on, and trains nothing. */
const textStartOf = ({ compute, loop, migrate }: OwnRunInit): TextStart => ({
  trains: compute !== undefined && !loop,
  isAgreed: Boolean(migrate),
})

async function recordAudience(
  directory: string,
  { request: { sharedWith }, weights, files, local }: Start,
): Promise<void> {
  // Steps made alone on the text that everybody has give a model nothing to hide.
  const hasOwnFiles = files.data?.some(path => path !== shippedText)
  const addsNothing = sharedWith === 'nobody' && !weights && !hasOwnFiles && (await markedModels(local)).length === 0
  const audience = addsNothing ? ((await readSharing(directory)) ?? 'anyone') : sharedWith
  await recordSharing(directory, audience, sharedWith === 'nobody')
}

/** A stored round keeps the audience that it had, unless the user has now agreed to share its very model. */
async function recordSharedStart(
  opening: Opening,
  continues: Continuation | undefined,
  { sharedWith }: OwnRunInit,
): Promise<void> {
  if (opening.kind !== 'round' || !opening.start || opening.isMoved) return
  const { directory } = opening.start
  const folder = directory === opening.last.directory ? continues!.earlier! : directory
  if (isWider(sharedWith, await readSharing(folder))) await recordSharing(folder, sharedWith)
}
