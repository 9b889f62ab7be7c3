import { copyFile, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { shippedText } from '../compute/data/paths/placeholders.ts'
import { isErrorCode, MurmurError, usage } from '../core/errors.ts'
import { registerPeer, threadShare } from '../core/machine/machine-share.ts'
import { systemClock } from '../core/time/clock.ts'
import { noAveraging } from '../exchange/algorithms/no-averaging.ts'
import { ticketForOne } from '../network/access/ticket.ts'
import { memoryNetwork } from '../network/memory.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import { type Invitation, introducersOf } from '../run/access/invitation.ts'
import { openRunKey, readRevocations, shownTicket } from '../run/access/run-key.ts'
import { lineageOf } from '../run/checkpoint/ancestors.ts'
import { listCheckpoints } from '../run/checkpoint/checkpoint.ts'
import { completeReplacement } from '../run/checkpoint/replace-run.ts'
import { openDirectory, type RunDirectory, readRunSpecification, runPaths } from '../run/checkpoint/run-directory.ts'
import { recordSharing } from '../run/checkpoint/sharing.ts'
import { readRound } from '../run/checkpoint/stored-rounds.ts'
import { markMaskedRun, migrateMaskedRuns } from '../run/migrations/masked-run.ts'
import { storeRouter } from '../run/model/run-router.ts'
import type { FirstWeights } from '../run/opening/first-weights.ts'
import { openOwnRun } from '../run/opening/open-own-run.ts'
import type { RoundRequest, StartRequest } from '../run/opening/read-directory.ts'
import { withOwnAnswer } from '../run/own-data/confirm-exposure.ts'
import { confirmExtension, recordData } from '../run/own-data/confirm-text.ts'
import type { Answers } from '../run/own-data/consent-gate.ts'
import { dataFingerprint } from '../run/own-data/data-fingerprint.ts'
import type { FounderInit } from '../run/own-data/founder-data.ts'
import { siteData } from '../run/own-data/stored-data.ts'
import { bringsOwnData, dataFiles } from '../run/specification/data-files.ts'
import { divisionOf } from '../run/specification/division.ts'
import { requireSecure } from '../run/specification/inherited-masks.ts'
import { requireRoom } from '../run/specification/peer-limit.ts'
import { withRuleFile } from '../run/specification/rule-file.ts'
import { runId } from '../run/specification/run-id.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import { type FindRunInit, type FoundRun, findRun } from './connection/find-run.ts'
import { KnownMembers, readKnownMembers, redial } from './connection/known-members.ts'
import { type NetworkInit, openTransport, signerOf, type TransportInit } from './connection/open-transport.ts'
import { requireKeepable } from './ending/keeping/keep-run.ts'
import { rulesOf } from './member/rules.ts'
import { type Announcement, readAnnouncement } from './rounds/announcement.ts'
import type { Announcer } from './rounds/announcer.ts'
import { bindSite } from './rounds/bind-site.ts'
import { confirmJoining } from './rounds/confirm-joining.ts'
import { enrol, isEnrolled, isStanding, readEnrolment, requireStaying } from './rounds/enrolment.ts'
import { followRun } from './rounds/follow-run.ts'
import { joinerDirectory } from './rounds/joiner-directory.ts'
import { leadRound, prepareToLead } from './rounds/lead-round.ts'
import { startAnnouncer } from './rounds/organize.ts'
import { pruneRounds } from './rounds/prune-rounds.ts'
import type { SiteOptions } from './rounds/site-options.ts'
import { keyText } from './rounds/terms.ts'
import { runPeer } from './run-peer.ts'
import { type HostingInit, openHosting } from './shards/placement/hosted-experts.ts'
import { chooseShard } from './shards/placement/hosted-shard.ts'
import { type JoinerNeeds, joinerNeeds } from './starting/joining/needs.ts'
import { checkOwnData, requireOwnFiles } from './starting/joining/own-files.ts'
import { loopModelOf } from './starting/setup/loop-model.ts'
import { openRule } from './starting/setup/open-rule.ts'
import { type RunPeerInit, type RunRole, siteName } from './starting/setup/run-role.ts'
import { TransferAudit } from './training/recording/transfer-audit.ts'
import { fetchFile } from './transfer/file-protocol.ts'

export interface LaunchInit
  extends RunPeerInit,
    HostingInit,
    TransportInit,
    Pick<FounderInit, 'isStored'>,
    Pick<Answers, 'keepsDetails' | 'shareModel'> {
  /** The run directory. It is created if it is missing, and continued if it holds the same run. */
  directory: string
  network: NetworkInit
  /**
   * The partition of the data to train on.
   * @default 0 for the peer that starts a run, the least used for the others
   */
  partition?: number
  /** The weights to begin with instead of random ones, either already opened or as a path. */
  weights?: string | FirstWeights
  /** This machine's file of the run's `averaging.module`. The specification's own path is never loaded. */
  rule?: string | undefined
  /** The folder that the tokenizer's path is relative to. @default the working directory */
  tokenizerFolder?: string | undefined
  /** Site options to store in the directory. Stored options have priority over the fields above. @default none */
  chosen?: SiteOptions | undefined
}

export interface StartInit extends LaunchInit, RoundRequest, Pick<Answers, 'shareSettings'> {
  /** The number of earlier rounds that the organizer of announced rounds retains on disk. @default 13 */
  keepRounds?: number | undefined
  /** Whether to go on if the links make the run over ten times as long as its steps, and over an hour. @default false: it is asked */
  waitForLinks?: boolean | undefined
  /** Whether everybody who knows the run's id may join. @default false: only with an invitation */
  public?: boolean
  /** Whether joiners may get a base, teacher or first weights that hold a site's expert. @default false: such a run is refused */
  shareExpert?: boolean | undefined
  /**
   * The run's key, as 32 bytes in base64. Peers that start with the same key and settings form one swarm.
   * @default a key of its own
   */
  runKey?: string | undefined
}

export interface JoinInit extends LaunchInit, Pick<FindRunInit, 'onWaiting' | 'waitTimeout'> {
  /**
   * Whether the peer trains. If false, it brings no data, and keeps the model for sites that are away until the signal
   * fires.
   * @default true
   */
  train?: boolean | undefined
  /** Whether to refuse a run without secure aggregation. @default false */
  secure?: boolean | undefined
  /** Whether stages, slices or a public run may expose this site's data. @default false: that is a question */
  acceptExposure?: boolean | undefined
  /** Called with the run and what it needs from this machine, before anything else happens. */
  onFound?(run: JoinerNeeds & { run: string; name: string }): void
}

/** The milliseconds in which to reach the inviting peer, when this peer knows the run already. */
const KNOWN_RUN_MS = 3000

/**
 * Starts a run, or another peer of it, or continues one, and trains until its steps are done or the signal fires.
 * Rejects with the signal's reason if it fires before there is anything to train.
 * @throws MurmurError `TIMED_OUT`, `SITE_MISSING`; see `createPeer`, `buildTrainer`, `libp2pTransport`, `openRunDirectory`
 */
export async function startPeer(given: RunSpecification, init: StartInit, signal: AbortSignal): Promise<void> {
  await using resources = new AsyncDisposableStack()
  const paths = runPaths(init.directory)
  // With bootstrap addresses or a shared key this is one more peer of a run, not its first.
  const isFirst = init.nextRound || (init.network.bootstrap.length === 0 && init.runKey === undefined)
  // Such a run may get a random id: its joiners and enrolled sites are told the id, and need not compute it.
  const isUnique = init.nextRound || isEnrolled(paths) || (!init.public && init.runKey === undefined)
  const site = await bindSite(paths, withOwnAnswer(init), resources)
  init = site.init
  await completeReplacement(paths.root)
  await migrateMaskedRuns(paths.root, init)
  const lastEnd = await prepareToLead(paths, init, signal)
  const announcement = await readAnnouncement(paths)
  const mayLackData = divisionOf(given) !== undefined && (!isFirst || init.experts !== undefined)
  requireRoom(given, init.quorum ?? 1)
  const pinned = withRuleFile(given, init.rule).specification
  const averager = await openRule(pinned, init.rule)
  const { router, files, ...own } = await openOwnRun(
    pinned,
    {
      ...init,
      mayLackData,
      isUnique,
      loop: loopModelOf(init),
      announced: announcement && announcedOf(announcement),
      audience: 'others',
      sharedWith: init.public ? 'anyone' : 'invited',
    },
    resources,
    signal,
  )
  await joinMachine(resources)
  const { directory, specification } = own
  await markMaskedRun(directory.paths.root, specification)
  const run = runId(specification)
  const key = init.public ? undefined : await openRunKey(directory.paths, init.runKey)
  const ticketOf = (peer: PeerId) => key && ticketForOne(key, run, peer)
  if (init.nextRound) await enrol(directory.paths)
  const { onStarted, announcer, audit } = await passAnnouncements(directory, run, init, resources)
  const transport = await openTransport(directory.paths, { ticketOf, onStarted }, init.network, init, resources)
  await site.save()
  const onStatus = await followMembers({ directory, transport }, init, resources, signal)
  const ticket = key && shownTicket(key, run, (await readRevocations(directory.paths))?.revoked)
  const sign = signerOf(directory.paths)
  const partition = init.partition ?? (isFirst ? 0 : undefined)
  // One run.yaml may name the corpus for all nodes, of which --host sends some to stages that read none of it.
  const namesCorpus = !given.base && dataFiles(given).length > 0 && !bringsOwnData(given)
  const bringsData = Boolean(files.data && specification.sites) && !(namesCorpus && init.experts)
  const hosting =
    (await chooseShard({ ...own, transport, isFirst, hasText: true, bringsData }, init, signal)) ??
    (await openHosting({ ...own, router, swarm: { transport, isFirst } }, init, signal))
  const role = {
    ...own,
    transport,
    ticket,
    sign,
    introducers: init.network.bootstrap,
    joins: !isFirst,
    partition,
    ...hosting,
  }
  const train = (
    { onRecording, ...lead }: Partial<RunPeerInit> & Pick<RunRole, 'onRecording'>,
    until: AbortSignal,
  ): Promise<void> =>
    runPeer(
      { ...role, averager, audit, onRecording, stream: transport.id, asksBeforeLongWait: !init.waitForLinks },
      { awaitsPartner: init.quorum === undefined, ...init, ...files, onStatus, ...lead },
      until,
    )
  const quorum = Math.max(init.quorum ?? 1, init.minSites ?? 1)
  if (!key || !announcer() || (await readRound(directory.paths.root))?.model) return await train({ quorum }, signal)
  const unreadable = await pruneRounds(directory.paths.root, init.keepRounds)
  await leadRound(
    { announcer: announcer()!, paths: directory.paths, key },
    { ...init, lastEnd, unreadable },
    train,
    signal,
  )
}

function announcedOf({ round, removed }: Announcement): StartRequest['announced'] {
  const { number = 0, run = '', specification, isFinished = false } = round ?? {}
  return { round: number, run, specification, isFinished, removed }
}

/** Registers this peer, so that other peers on this machine leave it its share of the cores. */
async function joinMachine(resources: AsyncDisposableStack): Promise<void> {
  const registration = await registerPeer()
  resources.defer(() => registration?.release())
}

/**
 * Returns the hooks with which an enrolled site (`join --stay`) goes on passing the organizer's announcements to other
 * sites while it trains. For a site that is not enrolled, they do nothing.
 */
async function passAnnouncements(
  { paths }: RunDirectory,
  run: string | undefined,
  init: LaunchInit,
  resources: AsyncDisposableStack,
): Promise<{
  onStarted?(unguarded: Transport): Promise<void>
  announcer(): Announcer | undefined
  audit?: TransferAudit
}> {
  const enrolment = await readEnrolment(paths)
  if (!enrolment) return { announcer: () => undefined }
  requireStaying(paths, enrolment)
  const audit = resources.use(new TransferAudit(paths, error => process.emitWarning(error.message)))
  const state = run === undefined ? undefined : () => ({ kind: 'training', run }) as const
  let announcer: Announcer | undefined
  return {
    audit,
    announcer: () => announcer,
    async onStarted(unguarded) {
      announcer = await startAnnouncer(unguarded, { paths, enrolment, name: siteName(init), state, audit }, resources)
    },
  }
}

/**
 * Gives a run its id and key without starting it, so that `invite` can sign for it.
 * @returns the run's directory
 * @throws MurmurError see `startPeer`
 */
export async function createRun(
  given: RunSpecification,
  init: Pick<
    StartInit,
    | 'directory'
    | 'data'
    | 'validation'
    | 'tokenizerFolder'
    | 'runKey'
    | 'migrate'
    | 'external'
    | 'keepsDetails'
    | 'shareModel'
    | 'shareSettings'
    | 'startOver'
  >,
  signal: AbortSignal,
): Promise<string> {
  await using resources = new AsyncDisposableStack()
  await migrateMaskedRuns(init.directory, init)
  const { directory } = await openOwnRun(
    given,
    // Nothing is sent yet. The run is checked for a site's expert when it starts.
    {
      ...init,
      loop: loopModelOf(init),
      mayLackData: true,
      isUnique: init.runKey === undefined,
      audience: 'home',
      sharedWith: 'invited',
    },
    resources,
    signal,
  )
  await openRunKey(directory.paths, init.runKey)
  return directory.paths.root
}

/**
 * Joins the run of an invitation, or continues in it.
 * @throws MurmurError `INVITATION_MALFORMED`, `PEER_UNREACHABLE`, `RUN_MISMATCH`, `CORPUS_MISSING`, `MODEL_MISSING`,
 * `MODEL_MISMATCH`, `STATE_UNAVAILABLE`; see `startPeer`
 */
export async function joinPeer(invitation: Invitation, init: JoinInit, signal: AbortSignal): Promise<void> {
  if (isStanding(invitation)) throw usage('This invitation is for all rounds: enrol with `murmur join --stay`')
  await using resources = new AsyncDisposableStack()
  const path = await joinerDirectory(init.directory, invitation.run, () => previewRun(invitation, init, signal))
  await completeReplacement(path)
  await migrateMaskedRuns(path, init)
  const directory = await openDirectory(path, resources)
  const site = await bindSite(directory.paths, withOwnAnswer(init), resources)
  init = site.init
  const bootstrap = [...init.network.bootstrap, ...introducersOf(invitation)]
  const { ticket } = invitation
  const exclusion = new AbortController()
  const { onStarted, announcer, audit } = await passAnnouncements(directory, invitation.run, init, resources)
  const own = { ticketOf: () => ticket, onStarted, onExcluded: (error: MurmurError) => exclusion.abort(error) }
  const transport = await openTransport(directory.paths, own, { ...init.network, bootstrap }, init, resources)
  const onStatus = await followMembers({ directory, transport }, init, resources, signal)
  const { introducer, specification } = await runOf(directory, transport, invitation, init, signal)
  if (init.secure) requireSecure(specification)
  init.onFound?.({ run: runId(specification), name: specification.name, ...(await joinerNeeds(specification)) })
  const isKeeper = init.train === false
  if (isKeeper) requireKeepable(specification)
  const averager = isKeeper ? undefined : await openRule(specification, init.rule)
  const files = isKeeper ? {} : await siteData(directory.paths.root, specification, init)
  const hasText = files.data !== undefined || dataFiles(specification).length === 0
  const place = { specification, directory, transport }
  const shared = await chooseShard(
    { ...place, isFirst: false, introducer, hasText, bringsData: files.data !== undefined },
    init,
    signal,
  )
  if (!shared?.part && !isKeeper) requireOwnFiles(specification, { ...init, ...files })
  await checkOwnData(specification, files, init.reading?.fields)
  const fingerprint = shared?.part ? undefined : await dataFingerprint(directory.paths, specification, files, signal)
  // A host of a later stage or slice with files may move to the first one.
  const hasOwnData = Boolean(init.external || files.data?.some(file => file !== shippedText))
  const consent = { isEnrolled: announcer() !== undefined, hasOwnData, acceptExposure: init.acceptExposure }
  const terms = { ...consent, privacy: init.privacy, key: ticket?.runKey }
  const reads = { trains: !shared?.part && !init.external, isAgreed: Boolean(init.migrate) }
  const present = await readRound(directory.paths.root)
  if (present && specification.round === present.specification.round && lineageOf(specification).includes(present.run))
    await confirmExtension(present, files, reads)
  const offered = { specification, key: keyText(terms.key) }
  const remember = await confirmJoining(path, offered, { ...init, ...consent, files, fingerprint }, signal)
  const continues = await followRun(directory.paths, specification, terms)
  const { round } = (await readAnnouncement(directory.paths)) ?? {}
  const minSites = round?.run === runId(specification) ? round.minimum : undefined
  await directory.claim(specification)
  await recordSharing(path, ticket ? 'invited' : 'anyone')
  await remember()
  await markMaskedRun(path, specification)
  await site.save()
  const dataWarning = await recordData(directory.paths, specification, { ...files, fingerprint }, reads)
  await joinMachine(resources)
  const { partition } = init
  const fetch = (file: 'tokenizer' | 'router') => fileOf(transport, introducer, file, signal)
  const router = await storeRouter(directory.paths, specification, () => fetch('router'))
  const swarm = { transport, isFirst: false, introducer }
  const hosting = shared ?? (await openHosting({ ...place, router, swarm }, init, signal))
  const tokenizerSource = { fetch: () => fetch('tokenizer') }
  const sign = signerOf(directory.paths)
  const role = {
    ...place,
    ticket,
    sign,
    tokenizerSource,
    introducer,
    introducers: bootstrap,
    joins: true,
    isKeeper,
    continues,
    dataWarning,
    partition,
    ...hosting,
  }
  await runPeer(
    { ...role, averager, audit, invitedAt: invitation.address, stream: transport.id },
    { ...init, ...files, onStatus, minSites },
    AbortSignal.any([signal, exclusion.signal]),
  )
  exclusion.signal.throwIfAborted() // A revoked peer must end with an error, not as after a normal stop.
}

/**
 * Fetches the specification of an invitation's run under a temporary identity, because the answer decides which
 * directory, and so which identity, this site uses.
 * @param init its `identity` is the key file to use if the invitation is for one peer only
 */
export async function previewRun(
  invitation: Invitation,
  init: Pick<JoinInit, 'admission' | 'waitTimeout' | 'onWaiting' | 'network'> & { identity?: string | undefined },
  signal: AbortSignal,
): Promise<RunSpecification> {
  await using resources = new AsyncDisposableStack()
  const folder = await mkdtemp(join(tmpdir(), 'murmur-'))
  resources.defer(() => rm(folder, { recursive: true, force: true }))
  if (init.identity) await copyFile(init.identity, runPaths(folder).identity)
  const {
    admission,
    waitTimeout,
    onWaiting,
    network: { webSockets: _, bootstrap, ...rest },
  } = init
  const network = { ...rest, listen: [], announce: [], bootstrap: [...bootstrap, ...introducersOf(invitation)] }
  const transport = await openTransport(
    runPaths(folder),
    { ticketOf: () => invitation.ticket },
    network,
    { admission },
    resources,
  )
  return (await findRun(transport, invitation, signal, { bootstrap, waitTimeout, onWaiting })).specification
}

/**
 * Dials the members that the last session knew, in the background.
 * @returns `init.onStatus`, extended to store the addresses of this session's members
 */
async function followMembers(
  { directory, transport }: Pick<RunRole, 'directory' | 'transport'>,
  init: LaunchInit,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<LaunchInit['onStatus']> {
  const over = new AbortController()
  resources.defer(() => over.abort())
  const until = AbortSignal.any([signal, over.signal])
  for (const address of await readKnownMembers(directory.paths))
    redial({ transport, clock: systemClock }, address, until).catch(() => {}) // rejects only when the peer stops
  const members = resources.use(new KnownMembers(systemClock, directory.paths))
  return (peer, status) => {
    members.receive(peer, status)
    init.onStatus?.(peer, status)
  }
}

/**
 * Returns the invitation's run, and the peer that introduced it. A peer that was in the run before knows the
 * specification, and can continue alone from its checkpoint if nobody answers.
 */
async function runOf(
  directory: RunDirectory,
  transport: Transport,
  invitation: Invitation,
  { network: { bootstrap }, waitTimeout, onWaiting }: JoinInit,
  signal: AbortSignal,
): Promise<Partial<FoundRun> & { specification: RunSpecification }> {
  const specification = await readRunSpecification(directory.paths)
  const [checkpoint] = await listCheckpoints(directory.paths.checkpoints)
  if (!specification || runId(specification) !== invitation.run || !checkpoint)
    return await findRun(transport, invitation, signal, { bootstrap, waitTimeout, onWaiting })
  const soon = AbortSignal.any([signal, AbortSignal.timeout(KNOWN_RUN_MS)])
  const introducer = await transport.dial(invitation.address, soon).catch((error: unknown) => {
    signal.throwIfAborted()
    if (isErrorCode(error, 'INVITATION_MALFORMED') || isErrorCode(error, 'NOT_ADMITTED')) throw error
    return undefined // it is tried again in the background, and others may be found
  })
  return { specification, introducer }
}

/**
 * Trains without a network.
 * @throws MurmurError see `startPeer`
 */
export async function trainAlone(
  given: RunSpecification,
  init: Omit<LaunchInit, 'network' | 'admission'> & RoundRequest,
  signal: AbortSignal,
): Promise<void> {
  await using resources = new AsyncDisposableStack()
  const site = await bindSite(runPaths(init.directory), init, resources)
  init = site.init
  await migrateMaskedRuns(init.directory, { ...init, isAlone: true })
  const { router, files, ...own } = await openOwnRun(
    given,
    { ...init, loop: loopModelOf(init), audience: 'home', isAlone: true, sharedWith: 'nobody' },
    resources,
    signal,
  )
  await joinMachine(resources)
  await site.save()
  const hosting = await openHosting({ ...own, router }, init, signal)
  const transport = memoryNetwork().transport('alone')
  await transport.start()
  resources.defer(() => transport.stop())
  // Some models round differently with another number of threads. The number is fixed for the whole session, so that
  // the run can be repeated.
  const compute = { ...init.compute, threads: init.compute.threads ?? (await threadShare()) }
  const partition = init.partition ?? 0
  const averager = rulesOf(given).needsRule ? noAveraging() : undefined
  const role = { ...own, transport, partition, ...hosting, averager, alone: true }
  await runPeer(role, { ...init, ...files, compute }, signal)
}

async function fileOf(
  transport: Transport,
  introducer: PeerId | undefined,
  file: 'tokenizer' | 'router',
  signal: AbortSignal,
): Promise<Uint8Array> {
  if (introducer) return await fetchFile({ transport, clock: systemClock }, introducer, file, signal)
  throw new MurmurError({ code: 'PEER_UNREACHABLE', message: `Found no peer to fetch the run's ${file} from` })
}
