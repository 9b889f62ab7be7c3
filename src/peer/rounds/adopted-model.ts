import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { rawBytes } from '../../core/bytes/raw-bytes.ts'
import { isErrorCode, MurmurError } from '../../core/errors.ts'
import { declareProtocol } from '../../core/mesh/protocols.ts'
import { systemClock as clock } from '../../core/time/clock.ts'
import { progressClock } from '../../core/time/progress-clock.ts'
import {
  hashLong,
  type LongSource,
  type LongVector,
  pagesOf,
  release,
  writeRange,
} from '../../core/vectors/long-vector.ts'
import { receiveMessage, sendMessage } from '../../network/messages.ts'
import { askOn, inTime, longRequest } from '../../network/request.ts'
import type { Channel, PeerId, Transport } from '../../network/transport.ts'
import { localStateSources, readHistory } from '../../run/checkpoint/ancestors.ts'
import { writeCheckpoint } from '../../run/checkpoint/checkpoint.ts'
import { readPagedCheckpoint } from '../../run/checkpoint/checkpoint-file.ts'
import { inheritLocalState } from '../../run/checkpoint/inherit-local-state.ts'
import { archiveRound, copySiteFiles } from '../../run/checkpoint/replace-run.ts'
import { type RunPaths, runPaths } from '../../run/checkpoint/run-directory.ts'
import { scratchVector } from '../../run/checkpoint/scratch-file.ts'
import {
  type FinishedRound,
  hasFinished,
  readAdopted,
  type StoredRound,
  storedRounds,
  writeAdopted,
} from '../../run/checkpoint/stored-rounds.ts'
import { changesOf, hasOtherBase, requireContinuable } from '../../run/checkpoint/successor.ts'
import { readDataRecord, writeDataRecord } from '../../run/own-data/data-record.ts'
import { openReportStore, readBaseline } from '../../run/records/report-files.ts'
import { modelHash } from '../../run/records/report-schema.ts'
import { parseCanonical } from '../../run/specification/canonical.ts'
import { canonicalSpecification, runId } from '../../run/specification/run-id.ts'
import { storedYaml } from '../../run/specification/stored-yaml.ts'
import { type Announcement, readAnnouncement } from './announcement.ts'
import type { Announcer } from './announcer.ts'
import { endService } from './in-service.ts'
import { resultOf } from './round-result.ts'

// An enrolled site that missed a round fetches its result from any other. Only parameters travel: those of the adopted
// model, whose hash the organizer's key has signed, and the result of the announced round, which an organizer that was
// away needs before it can sign.

/** The number of values that are received at a time. */
const PAGE = 2 ** 20

const wish = z.object({ credential: z.base64().max(256), parameters: modelHash })
const offer = z.object({ length: z.int().min(0) })

const ADOPTED_PROTOCOL = declareProtocol({
  id: '/murmuration/adopted/1.0.0',
  schemas: { question: wish, answer: offer },
  deadlineMs: 120_000, // the sender first checks its checkpoint
  discloses: 'model',
  audit: { sender: 'responder', content: 'parameters' },
  inSecureRun: 'allowed', // the result of a finished round
})

type AdoptedModel = NonNullable<Announcement['adopted']>

/**
 * Describes a finished round's model for an announcement.
 * @param until the last round whose own result the model replaces
 * @returns undefined for a model that may not be sent
 */
export async function describeAdopted(kept: FinishedRound, until: number): Promise<AdoptedModel | undefined> {
  const { model, parameters } = await resultOf(kept)
  return parameters
    ? { model, round: until, specification: canonicalSpecification(kept.specification), parameters }
    : undefined
}

const moving = (channel: Channel) => progressClock(clock, () => channel.bytesSent + channel.bytesReceived)

/**
 * Sends the adopted model, or the announced round's result, to enrolled sites that ask, one at a time.
 * @param transport the announcer's transport, wrapped so that its transfers are audited
 */
export async function serveAdopted(announcer: Announcer, transport: Transport, paths: RunPaths): Promise<void> {
  const find = async (peer: PeerId, asked: z.output<typeof wish>): Promise<LongSource | undefined> => {
    if (!(await announcer.judge(peer, asked.credential))) return undefined
    const { adopted, round } = (await readAnnouncement(paths)) ?? {}
    const isAsked = ({ model, run }: FinishedRound): boolean =>
      adopted?.parameters === asked.parameters ? model === adopted.model : run === round?.run && !round.isOver
    const kept = (await storedRounds(paths.root)).filter(hasFinished).findLast(isAsked)
    // The checkpoint of a site that trained on must not pass for the common result.
    // An organizer that lacks the round's best model has signed the final one.
    for (const delivered of kept ? new Set([kept.delivered, kept.checkpoint]) : [])
      if ((await resultOf({ ...kept!, delivered })).parameters === asked.parameters)
        return (await readPagedCheckpoint(delivered, { runId: kept!.run })).parameters
    return undefined
  }
  let isSending = false
  await transport.handle(ADOPTED_PROTOCOL.id, (channel, outer) =>
    inTime(moving(channel), ADOPTED_PROTOCOL, channel.peer, outer, async signal => {
      const asked = await receiveMessage(channel, wish, signal)
      if (isSending) return await sendMessage(channel, { length: 0 }, signal)
      isSending = true
      try {
        const parameters = await find(channel.peer, asked)
        await sendMessage(channel, { length: parameters?.length ?? 0 }, signal)
        if (parameters) await channel.sendBulk(bytesOf(parameters), signal)
      } finally {
        isSending = false
      }
    }),
  )
}

async function* bytesOf(parameters: LongSource): AsyncGenerator<Uint8Array> {
  for await (const [, page] of pagesOf(parameters)) yield rawBytes(page).slice()
}

/**
 * Makes the announced model the one that the directory offers, and fetches it if the site lacks it. A site that has
 * never trained fetches nothing: it gets its first model by joining a round.
 * @returns the number of the round that was fetched, if one was
 */
export async function takeAdopted(
  announcer: Announcer,
  paths: RunPaths,
  signal: AbortSignal,
): Promise<number | undefined> {
  const [{ adopted, undone } = {}, own] = [await readAnnouncement(paths), await readAdopted(paths.root)]
  const wanted = adopted ?? (undone === undefined ? undefined : { model: null, round: undone })
  if (!wanted || (own && (own.round > wanted.round || (own.round === wanted.round && own.model === wanted.model))))
    return undefined
  const isLacking = adopted && !(await storedRounds(paths.root)).some(({ model }) => model === adopted.model)
  const round = isLacking ? await fetchModel(announcer, paths, adopted, signal) : undefined
  if (!isLacking || round !== undefined) await writeAdopted(paths.root, wanted)
  if (!adopted) await endService(paths.root)
  return round
}

/**
 * Fetches a finished round from any site, and stores it below `rounds/`.
 * @returns the round's number; undefined if no site has sent it
 */
export async function fetchModel(
  announcer: Announcer,
  paths: RunPaths,
  adopted: AdoptedModel,
  signal: AbortSignal,
): Promise<number | undefined> {
  const trained = (await storedRounds(paths.root)).filter(({ checkpoint }) => checkpoint)
  const last = trained.at(-1)
  const like = trained.findLast(kept => kept.model && !hasOtherBase(kept.specification, last!.specification)) ?? last
  for (const peer of like ? announcer.sites() : []) {
    const round = await fetchRound(announcer, { peer, paths, like: like!, adopted }, signal)
    if (round !== undefined) return round
  }
  return undefined
}

interface FetchInit {
  peer: PeerId
  paths: RunPaths
  /** An earlier round of the same model, which has the names and shapes of its tensors. */
  like: StoredRound
  adopted: AdoptedModel
}

async function fetchRound(announcer: Announcer, init: FetchInit, signal: AbortSignal): Promise<number | undefined> {
  const { paths, like, adopted } = init
  const specification = parseCanonical(adopted.specification)
  if (hasOtherBase(like.specification, specification)) {
    const message = `The sites have moved to another base, whose model ${paths.root} gets by taking part in a round`
    throw new MurmurError({ code: 'RUN_MISMATCH', message })
  }
  requireContinuable(like, changesOf(like.specification, specification))
  const { tensors, batches, parameters: earlier } = await readPagedCheckpoint(like.checkpoint!, { runId: like.run })
  const parameters = scratchVector(paths.root, earlier.length)
  try {
    const isWhole = await receive(announcer, init, parameters, signal).catch((error: unknown) => {
      // The next site is asked, unless this site's own disk has failed.
      if (isErrorCode(error, 'STORAGE_FAILED')) throw error
      return false
    })
    signal.throwIfAborted()
    if (!isWhole || (await hashLong(parameters, clock)) !== adopted.parameters) return undefined
    const run = runId(specification)
    const draft = runPaths(join(paths.root, '.fetched-round'))
    await rm(draft.root, { recursive: true, force: true })
    await copySiteFiles(paths.root, draft.root)
    await writeFile(draft.specification, storedYaml(specification), { flush: true })
    // The model gets the site's latest files, and the system message that its local state was trained with.
    const history = await readHistory(paths.root)
    const source = localStateSources(specification, history).find(hasFinished) ?? like
    const record = await readDataRecord(like.directory, like.run)
    const baseline = await readBaseline(source.directory, source.run)
    if (record) await writeDataRecord(draft.root, { ...record, run, fingerprint: undefined })
    if (baseline) await (await openReportStore(draft.root, run)).writeBaseline(baseline)
    const result = {
      model: adopted.model,
      finalMean: true,
      sharedWith: [],
      notSharedWith: [],
      missing: [],
      remedy: null,
    }
    const untrained = { optimizer: {}, optimizerAge: 0, tokens: 0, step: specification.steps ?? 0, batches }
    const named = { runId: run, specification: adopted.specification, progress: { sites: [], done: 1, result } }
    const written = await writeCheckpoint(
      draft.checkpoints,
      { tensors, parameters, ...untrained, ...named },
      { keep: 1 },
    )
    await inheritLocalState(specification, history, { folder: draft.root, checkpoint: written.path })
    await archiveRound(paths.root, draft.root)
    return specification.round ?? 1
  } finally {
    release(parameters)
  }
}

function receive(
  announcer: Announcer,
  { peer, adopted }: FetchInit,
  into: LongVector,
  outer: AbortSignal,
): Promise<boolean> {
  const link = { transport: announcer.transport, clock }
  return longRequest(link, ADOPTED_PROTOCOL, { peer, expectedBytes: 4 * into.length }, outer, channel =>
    inTime(moving(channel), ADOPTED_PROTOCOL, channel.peer, outer, async signal => {
      const question = { credential: announcer.credential, parameters: adopted.parameters }
      if ((await askOn(channel, ADOPTED_PROTOCOL, question, signal)).length !== into.length) return false
      const page = new Float32Array(Math.min(PAGE, into.length))
      const bytes = rawBytes(page)
      let [offset, filled] = [0, 0]
      for await (const chunk of channel.receiveBulk(4 * into.length, signal)) {
        for (let at = 0; at < chunk.length; ) {
          const part = chunk.subarray(at, at + bytes.length - filled)
          bytes.set(part, filled)
          at += part.length
          filled += part.length
          if (filled < bytes.length) break
          await writeRange(into, offset, page)
          offset += page.length
          filled = 0
        }
      }
      await writeRange(into, offset, page.subarray(0, filled / 4))
      return true
    }),
  )
}
