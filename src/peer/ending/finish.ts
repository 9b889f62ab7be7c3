import { warn } from '../../core/events/telemetry.ts'
import { type LongSource, type LongVector, pagesOf, release } from '../../core/vectors/long-vector.ts'
import { sumOfSquares } from '../../core/vectors/vector.ts'
import { copyOf, type ModelState, restoreModel, saveModel } from '../../run/checkpoint/model-state.ts'
import { runId } from '../../run/specification/run-id.ts'
import { ENDS_ALONE, type Ending, type EndingActions, type FinishInit, lingerMs } from '../member/ending.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import type { RunProgress } from '../progress/run-progress.ts'
import { type LingerInit, linger } from './linger.ts'
import { ShardGroupMean, takeAll } from './shard-group-mean.ts'

/** A final mean whose loss is this many times one's own is suspect: somebody may have lied, and a ring does not say who. */
const WORSE = 1.1

/**
 * The stricter limit for the host of an expert whose run had ended already: the others have its trunk, unless they
 * trained on without it.
 */
const WORSE_THAN_FINISHED = 1.005

/** Without a validation loss, the mean may be this share of the parameters' size away: that of two unrelated models is 0.7. */
const FURTHEST_UNCHECKED = 0.5

/** An honest mean is at most this many times as far away as the partners of recent exchanges were. */
const AS_PARTNERS = 1.5

export interface FinishSettings
  extends FinishInit,
    LingerInit,
    EndingActions,
    Pick<RunProgress, 'history' | 'outcome' | 'finalWeight'> {}

/**
 * Ends a run with the final mean. After its last step, a peer answers the others until they have finished too, and then
 * all set their parameters to their mean. Rejects with the signal's reason.
 */
export async function finishTogether(
  components: SwarmMemberComponents,
  member: SwarmMember,
  init: FinishSettings,
  signal: AbortSignal,
): Promise<Ending> {
  const { specification } = init
  const expectsMean = init.finalMean !== false && specification.heartbeat.scope !== 'neighbours'
  const means: ShardGroupMean[] = []
  const onAnnounced = async (): Promise<void> => {
    await member.hosting.settle()
    for (const group of expectsMean ? member.shardGroups : [])
      means.push(new ShardGroupMean(components, member, group, runId(specification)))
    for (const mean of means) await mean.start() // others may be ready before this peer
  }
  try {
    const isEarly = await linger(components, member, { ...init, ms: lingerMs(init), onAnnounced }, signal)
    await member.hosting.renewCopies(signal)
    const taken =
      expectsMean &&
      isTogether(member, init) &&
      (await takeMeans(components, member, { ...init, means, isEarly }, signal))
    return { ...ENDS_ALONE, expectsMean, isEarly, ...taken }
  } finally {
    for (const mean of means) mean.stop()
  }
}

/**
 * Whether the peers take a final mean. A straggler does not prevent it, unless each peer stops waiting at a time of its
 * own.
 */
function isTogether(member: SwarmMember, { specification, linger, plan }: FinishSettings): boolean {
  if (member.shardGroups.every(group => group.finished().length === 0)) return false
  return (
    linger === undefined || member.stragglers() === 0 || plan.pace.mode !== 'free' || specification.tokens !== undefined
  )
}

async function takeMeans(
  { trainer, telemetry }: SwarmMemberComponents,
  member: SwarmMember,
  init: FinishSettings & { means: readonly ShardGroupMean[]; isEarly: boolean },
  signal: AbortSignal,
): Promise<Partial<Ending>> {
  const { means, evaluate } = init
  await member.averaging.stop()
  const finished = member.membership.peers().flatMap(({ peer, state }) => (state === 'lingering' ? peer : []))
  const apart = finished.filter(peer => init.models.isApart(peer))
  await Promise.all(means.map(mean => mean.exclude(member.averaging.refused, apart, signal)))
  const before = await evaluate()
  const state = await saveModel(trainer)
  const own = before === null ? undefined : await copyOf(trainer, state.parameters)
  try {
    return await installMean({ trainer, telemetry }, member, { ...init, state, own, before }, signal)
  } finally {
    release(state.parameters)
    release(own)
  }
}

interface Installing extends FinishSettings {
  means: readonly ShardGroupMean[]
  isEarly: boolean
  /** The trainer's state, whose parameters are overwritten with the mean. */
  state: ModelState<LongVector>
  /** The parameters to go back to, and their validation loss. */
  own: LongSource | undefined
  before: number | null
}

async function installMean(
  { trainer, telemetry }: Pick<SwarmMemberComponents, 'trainer' | 'telemetry'>,
  member: SwarmMember,
  init: Installing,
  signal: AbortSignal,
): Promise<Partial<Ending>> {
  const { means, evaluate, state, own, before } = init
  const limits = { furthest: own ? Infinity : FURTHEST_UNCHECKED, weight: init.finalWeight() }
  const { taken, failure = taken.find(({ outcome }) => outcome !== 'ok')?.outcome } = await takeAll(
    means,
    state.parameters,
    limits,
    signal,
  )
  signal.throwIfAborted()
  if (failure)
    warn(telemetry, 'final-mean-failed', `This site keeps its own parameters: the final mean ended as ${failure}`)
  const [largest] = taken.toSorted((a, b) => b.peers - a.peers)
  if (!largest) return {}
  const { members, peers, distance } = largest
  if (taken.some(({ outcome }) => outcome === 'too-far'))
    return { members, refusedMean: await init.setAside(state, 'refused-mean') }
  await restoreModel(trainer, state)
  const after = await evaluate()
  const { lossTolerance = 0 } = trainer.description
  const limit = member.hosting.experts && init.outcome.result ? WORSE_THAN_FINISHED : WORSE
  const isWorse =
    own && before !== null && after !== null && after - before > (limit - 1) * Math.abs(before) + lossTolerance
  if (!isWorse || Math.max(...taken.map(mean => mean.distance)) <= honestDistance(member, init, await sizeOf(own))) {
    telemetry.record({ type: 'final-mean', peers, distance, before, after })
    return { members, isMean: true }
  }
  const refusedMean = await init.setAside(state, 'refused-mean')
  await restoreModel(trainer, { ...state, parameters: own })
  const message = `This site keeps its own parameters: the final mean is far from them, and has a loss of ${after.toFixed(3)} instead of ${before.toFixed(3)}`
  warn(telemetry, 'final-mean-worse', message)
  return { members, refusedMean }
}

/**
 * How far an honest mean can be from this site's parameters. The mean fits all sites' data, so a higher loss on one
 * site's is no evidence against it.
 */
function honestDistance(member: SwarmMember, init: FinishSettings & { isEarly: boolean }, size: number): number {
  const { distances } = member.averaging
  const { roster, plan, history } = init
  const stoppedEarly = roster.sites.some(
    ({ peer, hasParticipated }) => hasParticipated && history.lackOf(peer) === 'stopped-early',
  )
  const wereApart = distances.length === 0 || init.isEarly || stoppedEarly
  if (wereApart && plan.pace.sites !== 'replaceable') return FURTHEST_UNCHECKED * size
  return AS_PARTNERS * Math.max(0, ...distances)
}

/** The root mean square of a vector. */
async function sizeOf(vector: LongSource): Promise<number> {
  let squares = 0
  for await (const [, page] of pagesOf(vector)) squares += sumOfSquares(page)
  return Math.sqrt(squares / vector.length)
}
