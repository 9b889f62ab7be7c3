import type { TokenizerConfig } from '../compute/data/tokenizers/open-tokenizer.ts'
import { expertsOf, mixtureOf } from '../compute/models/registry.ts'
import { trainingBytes } from '../compute/trainer/memory-limit.ts'
import type { PeerTrainer } from '../compute/trainer/trainer.ts'
import { requireCombinable } from '../core/combinations/conflicts.ts'
import { usage } from '../core/errors.ts'
import { type Recorded, type RunResult, type Telemetry, warn } from '../core/events/telemetry.ts'
import { memoryLimit } from '../core/machine/free-memory.ts'
import { processorTime } from '../core/machine/processor-time.ts'
import { random } from '../core/math/random.ts'
import { splitShardName, trainedShards } from '../core/model/shard-layout.ts'
import { systemClock } from '../core/time/clock.ts'
import type { Status } from '../network/membership/status.ts'
import { withReplaceableHandlers } from '../network/replaceable-handlers.ts'
import type { PeerId, Transport } from '../network/transport.ts'
import { copyStore, partStore } from '../run/checkpoint/collected-shards.ts'
import { checkpointStore } from '../run/checkpoint/directory-store.ts'
import { warnOfAbsentSites } from '../run/checkpoint/earlier-sites.ts'
import { openPrivacy } from '../run/checkpoint/privacy-file.ts'
import { storeTokenizer } from '../run/model/run-tokenizer.ts'
import { ownMemory, recordMemory } from '../run/records/memory-samples.ts'
import { openReportStore } from '../run/records/report-files.ts'
import { divisionOf } from '../run/specification/division.ts'
import { namedExperts } from '../run/specification/named-experts.ts'
import { runFeatures } from '../run/specification/run-features.ts'
import { runId } from '../run/specification/run-id.ts'
import type { RunSpecification } from '../run/specification/schema.ts'
import { paceOf, poolsOwnData } from '../run/specification/sites.ts'
import { confined } from './connection/boundary.ts'
import { ownInvitations } from './connection/own-invitations.ts'
import { type GuaranteeSources, guaranteeOf } from './disclosure/guarantee.ts'
import { PrivacyBudget } from './disclosure/privacy-budget.ts'
import { keepRun } from './ending/keeping/keep-run.ts'
import { requireAllSites } from './ending/require-all-sites.ts'
import { spareTime } from './external/spare-time.ts'
import { rulesOf } from './member/rules.ts'
import { withPaths } from './member/with-paths.ts'
import { createPeer, type Peer } from './peer.ts'
import { isBeginning } from './progress/start-rule.ts'
import { hasDeparted, readMetSites } from './rounds/enrolled-sites.ts'
import { adviseForm } from './shards/placement/advise-form.ts'
import { ExpertAssignments } from './shards/placement/assign-experts.ts'
import { refuseIfLeft, whenLeft } from './sites/left-file.ts'
import { serveJoiners } from './starting/joining/serve-joiners.ts'
import { warnOfUntrainedExpert } from './starting/setup/first-expert.ts'
import { type RunPeerInit, type RunRole, siteName } from './starting/setup/run-role.ts'
import { startBuiltIn, startExternal } from './starting/setup/start-trainer.ts'
import { CostMeter } from './training/cost/cost-meter.ts'
import { withTrainingCost } from './training/cost/training-cost.ts'
import { openLimits } from './training/limits/open-limits.ts'
import { openRecords } from './training/recording/open-records.ts'
import { StatusSamples } from './training/recording/status-samples.ts'
import { withTransferEvents } from './training/recording/transfers.ts'
import { openTensorBoard } from './training/report/tensorboard.ts'
import { ComputingSpeed } from './training/resources/computing-speed.ts'
import { serveFile } from './transfer/file-protocol.ts'

/**
 * Runs a peer on a started transport. If another stage or slice of the model needs the peer more than its own does, it
 * continues there: as the same peer, in the same run directory, with the parameters of the hosts there.
 * @throws MurmurError `SITE_MISSING` once the final model is saved, if it lacks a site; see `createPeer`
 */
export async function runPeer(peer: RunRole, given: RunPeerInit, signal: AbortSignal): Promise<void> {
  let result: RunResult | undefined
  const write = (event: Recorded): void => {
    if (event.type === 'result') result = event
  }
  const init = { ...given, sinks: [...given.sinks, { write }] }
  const role = { ...peer, transport: withReplaceableHandlers(confined(peer.transport, peer.specification)) }
  let part = await runOnce(role, init, signal)
  const { weights: _, ...moved } = role
  const quiet = { ...init, onListening: undefined, onReady: undefined }
  while (part !== undefined && !signal.aborted) part = await runOnce({ ...moved, part }, quiet, signal)
  if (result && !init.allowMissing && !peer.alone && !peer.isKeeper)
    requireAllSites(result, peer.specification, peer.directory.paths.root)
}

/**
 * Opens everything that a peer consists of, from its event log to its trainer's thread, runs it and closes it.
 * @returns the index of the stage or slice that the peer moves to; undefined if it has ended
 */
async function runOnce(peer: RunRole, init: RunPeerInit, signal: AbortSignal): Promise<number | undefined> {
  const site = await checkSite(peer, init)
  await using resources = new AsyncDisposableStack()
  let started: Started | undefined
  let hasPeer = false
  const speed = new ComputingSpeed()
  const telemetry = await openEventLog(site, resources, speed, () => started)
  const { tokenizer, assignments } = await answerJoiners(site, speed, () => started?.deviceBytes)
  await announce(site, telemetry, resources, signal)
  resources.defer(() => {
    // A peer records its own end. A site that stops sooner would count as lost without this.
    if (!hasPeer) telemetry.record({ type: 'state', state: 'stopped' })
  })
  const { onStatus, left } = watchSite(site, telemetry, resources, assignments)
  const over = AbortSignal.any([signal, left])
  const transport = withTransferEvents(peer.transport, telemetry)
  if (peer.isKeeper) {
    const { name, reportStore } = site
    await keepRun({ ...peer, transport, name, paths: peer.directory.paths, telemetry, reportStore, onStatus }, over)
    return undefined
  }
  started = await startTrainer(site, { transport, tokenizer, telemetry, resources }, signal)
  const training = await buildPeer(site, started, { telemetry, onStatus })
  hasPeer = true
  const part = await training.run(over)
  if (!over.aborted) await warnOfUntrainedExpert(started.trainer, peer, telemetry)
  return part
}

type Site = Awaited<ReturnType<typeof checkSite>>
type Started = Awaited<ReturnType<typeof startTrainer>>
type OnStatus = (from: PeerId, status: Status) => void

/** Refuses options that exclude each other before anything is written, and reads what the run directory holds. */
async function checkSite(peer: RunRole, init: RunPeerInit) {
  const { specification, directory } = peer
  const run = runId(specification)
  refuseIfLeft(directory.paths.root, run)
  const name = siteName(init)
  const privacyState = await openPrivacy(directory.paths, init.privacy)
  if (privacyState && init.external) throw usage('Differential privacy needs the built-in trainer')
  if (init.cpuShare) requireCombinable({ ...runFeatures(specification), cpuShare: true })
  const limits = await openLimits(init)
  if (init.external && (limits.pauseReason || limits.throttle || init.watts))
    throw usage('Limits and energy estimates need the built-in trainer')
  const reportStore = await openReportStore(directory.paths.root, run)
  return { peer, init, run, name, privacyState, limits, reportStore }
}

/** Opens the event log, the audit log and the user's sinks. */
async function openEventLog(
  { peer, init, run }: Site,
  resources: AsyncDisposableStack,
  speed: ComputingSpeed,
  started: () => GuaranteeSources | undefined,
): Promise<Telemetry> {
  const { specification, directory, transport } = peer
  const masked = rulesOf(specification).isMasked && !peer.alone
  const protection = () => {
    const sources = started()
    return { masked, privacy: (sources && guaranteeOf(sources)) ?? null }
  }
  const author = { paths: directory.paths, run, peer: transport.id, sign: peer.sign, protection }
  const onError = (error: unknown): void => warn(telemetry, 'tensorboard-failed', error)
  const board = init.tensorboard ? [resources.use(await openTensorBoard(init.tensorboard, specification, onError))] : []
  const open = (records: AsyncDisposableStack) => openRecords(author, [...init.sinks, ...board, speed], records)
  const telemetry: Telemetry = withPaths(await (peer.audit?.handOver(open, resources) ?? open(resources)), transport)
  return telemetry
}

/** Begins to serve the run's settings, tokenizer and router, so that an invitation works as soon as it is shown. */
async function answerJoiners({ peer, init }: Site, speed: ComputingSpeed, deviceBytes: () => number | undefined) {
  const { specification, directory, transport } = peer
  const tokenizer = await storeTokenizer(directory.paths, specification, peer.tokenizerSource)
  const assignments = assignmentsOf(peer)
  if (peer.experts) await serveFile({ transport, clock: systemClock }, 'router', peer.experts.router)
  await assignments?.serve(transport)
  const own = () => ({
    memory: Math.min(init.compute.memory ?? deviceBytes() ?? ownMemory(), deviceBytes() ?? Infinity),
    tokensPerSecond: speed.tokensPerSecond,
  })
  await serveJoiners({ transport, specification, tokenizer: tokenizer?.content, own })
  return { tokenizer: tokenizer?.config, assignments }
}

/** Shows the invitations, and records the first events. */
async function announce(
  { peer, init, run, name }: Site,
  telemetry: Telemetry,
  resources: AsyncDisposableStack,
  signal: AbortSignal,
): Promise<void> {
  const { specification, directory, transport } = peer
  const invitations = peer.alone ? [] : await ownInvitations(transport, { ...peer, run }, signal)
  await directory.announce(invitations)
  await init.onListening?.({
    peer: transport.id,
    name,
    run,
    specification,
    directory: directory.paths.root,
    continues: peer.continues,
    continuedBy: peer.continuedBy,
    invitations,
  })
  telemetry.record({ type: 'peer', name })
  // Network problems are watched only from here on, because a terminal shows no event before `onListening`.
  resources.defer(transport.watchProblems?.(problem => telemetry.record({ ...problem, type: 'warning' })) ?? (() => {}))
  telemetry.record({ type: 'state', state: 'starting' })
  if (peer.dataWarning) warn(telemetry, 'data-changed', peer.dataWarning)
  peer.onRecording?.(telemetry)
}

/** Samples memory and heartbeats. @returns also a signal that fires when the site has left the run for good */
function watchSite(
  { peer, init, run }: Site,
  telemetry: Telemetry,
  resources: AsyncDisposableStack,
  assignments: ExpertAssignments | undefined,
): { onStatus: OnStatus; left: AbortSignal } {
  const { directory, transport } = peer
  const sampling = new AbortController()
  resources.defer(() => sampling.abort())
  void recordMemory(telemetry, systemClock, sampling.signal)
  const samples = new StatusSamples({ telemetry, clock: systemClock })
  const onStatus: OnStatus = (from, status) => {
    samples.receive(from, status)
    assignments?.receive(from, status)
    init.onStatus?.(from, status)
  }
  const left = whenLeft({ transport, telemetry }, { directory: directory.paths.root, run }, sampling.signal)
  return { onStatus, left }
}

interface TrainerNeeds {
  transport: Transport
  tokenizer: TokenizerConfig | undefined
  telemetry: Telemetry
  resources: AsyncDisposableStack
}

/** Starts the built-in trainer's thread, or attaches the user's loop, with the state from which it goes on. */
async function startTrainer(
  { peer, init, privacyState }: Site,
  { transport, tokenizer, telemetry, resources }: TrainerNeeds,
  signal: AbortSignal,
) {
  const { trainer, resumed, experts } = init.external
    ? await startExternal(init.external, peer, telemetry, signal)
    : await startBuiltIn(
        { ...peer, transport, tokenizer },
        { ...init, privacy: privacyState?.settings },
        { telemetry, resources },
        signal,
      )
  const { privacy: plan } = trainer.description
  const privacy = plan && privacyState && new PrivacyBudget(plan, privacyState.ledger)
  const deviceBytes = trainer.description.memory?.deviceBytes
  return { trainer, resumed, experts, privacy, deviceBytes }
}

/** Gives `createPeer` the real clock, the run directory's stores and the user's options. */
async function buildPeer(
  { peer, init, name, limits, reportStore }: Site,
  { trainer, resumed, experts, privacy }: Started,
  { telemetry, onStatus }: { telemetry: Telemetry; onStatus: OnStatus },
): Promise<Peer> {
  const { specification, directory, transport } = peer
  const checkpoints = checkpointStore(trainer, { ...peer, experts }, telemetry)
  const { introducer, alone, joins, keeps, trains } = peer
  const moves = peer.movesTo && roomFor(trainer, specification, peer.movesTo, init.compute.memory)
  const departed = (await readMetSites(directory.paths)).filter(hasDeparted)
  const earlier = { saved: resumed?.progress, invites: !joins && !init.currentQuorum, left: departed }
  const hosts = init.hosts ?? (trains && trainedShards(trainer.layout, trains))
  const memory = init.compute.memory ?? memoryLimit()
  const cost = new CostMeter(systemClock, { backend: trainer.description.backend, watts: init.watts })
  // An external trainer computes in another process, about which this one's time and memory say nothing.
  const observed = init.external
    ? telemetry
    : withTrainingCost(adviseForm({ telemetry, trainer }, specification, memory), cost, resumed?.tokens)
  // `resumed` lists no hosts if it comes from a snapshot of a swarm or from a loop's own checkpoint.
  const isFounding = !joins && !reportStore.baseline && (peer.continues !== undefined || !resumed?.hosts)
  const wantsPartner = Boolean(init.awaitsPartner) && !peer.part && poolsOwnData(specification)
  const hasSteps = !init.external || trainer.description.totalSteps !== undefined
  return createPeer(
    {
      transport, // the peer audits its own transfers
      trainer,
      checkpoints,
      reportStore,
      copies: copyStore(directory.paths.root, specification),
      storePart: partStore(directory.paths.root, specification),
      privacy,
      clock: systemClock,
      processorTime: init.external ? spareTime(systemClock) : processorTime,
      random: random(transport.id),
      telemetry: await warnOfAbsentSites(observed, directory.paths, earlier),
      ...limits,
      onStatus,
    },
    {
      ...init,
      specification,
      resumed,
      averager: peer.averager,
      asksBeforeLongWait: peer.asksBeforeLongWait,
      isFounding,
      awaitsPartner: wantsPartner && isBeginning({ resumed, isFounding }, paceOf(specification, hasSteps)),
      introducer,
      alone,
      joins,
      hosts,
      keeps,
      name,
      moves,
    },
  )
}

/** Returns a test of whether a stage or slice is among `parts`, and can be trained within `memory` bytes. */
function roomFor(
  { stage, slice }: PeerTrainer,
  { optimizer }: RunSpecification,
  parts: readonly number[],
  memory = Infinity,
) {
  const { layouts = [] } = stage ?? slice ?? {}
  return (part: number): boolean => parts.includes(part) && trainingBytes(layouts[part]!, optimizer) <= memory
}

/**
 * Returns the object that tells joiners which expert, stage or slice to host or train. Undefined if the model has none,
 * or if every peer trains all of them.
 */
function assignmentsOf({
  specification,
  transport,
  experts,
  trains,
  keeps,
  part,
}: RunRole): ExpertAssignments | undefined {
  const init = { id: transport.id, timeout: specification.heartbeat.timeout * 1000 }
  const division = divisionOf(specification)
  if (division && part !== undefined) {
    const nameOf = (index: number): string => splitShardName(division.kind, index)
    return new ExpertAssignments(systemClock, { ...init, own: [part], experts: division.count, nameOf })
  }
  const count = expertsOf(specification.model) ?? mixtureOf(specification.model)?.experts
  const names = trains ?? keeps
  const own = experts?.hosted ?? (names && namedExperts(names, count))
  return own && new ExpertAssignments(systemClock, { ...init, own, experts: count! })
}
