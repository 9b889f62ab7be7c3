import { MurmurError } from '../../core/errors.ts'
import { splitIndexOf } from '../../core/model/shard-layout.ts'
import type { Status } from '../../network/membership/status.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import type { Roster } from '../sites/roster.ts'
import type { CurrentWait } from './current-wait.ts'

/**
 * The milliseconds for which a joiner waits between two checks of another peer's quorum, for the first heartbeat of its
 * inviter, and for a silent peer to return.
 */
const HELD_MS = { look: 100, unheard: 60_000, silent: 1_800_000 }

/** The peers that one can count on hearing under `heartbeat.scope: neighbours`, itself included. */
const NEIGHBOURHOOD = 9

/** See `PeerInit`. */
interface StartInit {
  specification: RunSpecification
  quorum?: number
  currentQuorum?: ((waitedMs: number) => number) | undefined
  awaitsPartner?: boolean | undefined
  minSites?: number | undefined
  introducer?: string | undefined
  waitTimeout?: number | undefined
}

type QuorumInit = StartInit & { isOver(): boolean; waiting: CurrentWait; roster: Roster }

/**
 * Waits before training until the quorum, the number of peers that `--wait-for` asks for, has joined. Peers that
 * begin together have the same steps before them, and none is done before another has begun.
 * @throws MurmurError `TIMED_OUT` if the time is up first
 */
export async function awaitQuorum(
  components: SwarmMemberComponents,
  member: SwarmMember,
  init: QuorumInit,
  signal: AbortSignal,
): Promise<void> {
  await awaitOwnQuorum(components, member, init, signal)
  if (init.introducer && member.progress.step === 0) await awaitOthersQuorum(components, member, init, signal)
  await requireMinimum(components, member, init, signal)
  init.waiting.set(undefined)
  member.membership.update({ quorum: undefined })
}

/** Counts the peers that have joined, this one included. A paused peer counts too, since it may not train for hours. */
const countPresent = ({ membership }: SwarmMember): number =>
  1 + membership.peers().filter(({ state }) => state !== 'joining' && state !== 'serving').length

/** Whether another site with data has joined. In a short run it may have trained and left between two looks. */
function hasPartner({ membership }: SwarmMember, roster: Roster): boolean {
  const isReady = ({ state, shards }: Status): boolean =>
    state !== 'joining' && state !== 'serving' && state !== 'leaving' && !splitIndexOf(shards[0] ?? '')
  return (
    membership.peers().some(status => isReady(status) && !roster.get(status.peer)?.gone) ||
    roster.withData.some(({ status, gone }) => !gone && status?.state === 'leaving' && status.step > 0)
  )
}

function missedQuorum(quorum: number, advice = ''): MurmurError {
  const message = `Fewer than ${quorum} sites joined in time, so nothing was trained${advice}`
  return new MurmurError({ code: 'TIMED_OUT', message, details: { quorum } })
}

/**
 * Fails unless `minSites` sites have joined, or training has begun. Each site counts for itself, so that the joiners do
 * not begin when the founder gives up.
 * @throws MurmurError `TIMED_OUT`
 */
async function requireMinimum(
  { clock }: SwarmMemberComponents,
  member: SwarmMember,
  { minSites = 1, specification, isOver }: QuorumInit,
  signal: AbortSignal,
): Promise<void> {
  const hasBegun = (): boolean => member.progress.step > 0 || member.membership.peers().some(({ step }) => step > 0)
  // A joiner may not have heard all the peers that the founder has, so it allows two heartbeat timeouts.
  const end = clock.now() + 2000 * specification.heartbeat.timeout
  while (countPresent(member) < minSites && !hasBegun() && !isOver()) {
    if (clock.now() >= end) throw missedQuorum(minSites)
    await clock.sleep(HELD_MS.look, signal)
  }
}

/**
 * Makes a joiner wait for as long as the founder does. If the founder gives up or stays silent, its quorum still holds.
 * Any member can claim to be waiting, so the run's first step ends the wait, unless the inviter has just made that claim.
 * @throws MurmurError `TIMED_OUT` if the founder is gone, in an announced round or after `waitTimeout`
 */
async function awaitOthersQuorum(
  { clock, telemetry, transport }: SwarmMemberComponents,
  member: SwarmMember,
  { introducer = '', specification, isOver, waiting, roster, minSites, waitTimeout = Infinity }: QuorumInit,
  signal: AbortSignal,
): Promise<void> {
  const { membership } = member
  const began = clock.now()
  const holders = new Set([introducer])
  // An enrolled site must be free for the next announcement.
  const patienceMs = minSites === undefined ? 1000 * waitTimeout : 0
  for (let [waitedMs, isTold] = [0, false]; ; waitedMs = clock.now() - began) {
    const peers = membership.peers()
    for (const { peer, quorum = 1 } of peers) if (quorum > 1) holders.add(peer)
    const lastHeard = (peer: string): Status | undefined => {
      const { status, seenAt = -Infinity, gone } = roster.get(peer) ?? {}
      return (
        membership.get(peer) ??
        (!gone && clock.now() - seenAt < HELD_MS.silent && status?.state !== 'leaving' ? status : undefined)
      )
    }
    const inviter = lastHeard(introducer)
    const timeoutMs = 1000 * specification.heartbeat.timeout
    const isInviterWaiting =
      (inviter?.quorum ?? 1) > 1 && clock.now() - (roster.get(introducer)?.seenAt ?? 0) < timeoutMs
    if (isOver() || (!isInviterWaiting && peers.some(({ step }) => step > 0))) return
    const lastAsked = (peer: string): number => (!roster.get(peer)?.gone && roster.get(peer)?.status?.quorum) || 1
    const live = Math.max(...holders.values().map(peer => lastHeard(peer)?.quorum ?? 1))
    const quorum = live > 1 ? live : Math.max(...holders.values().map(lastAsked))
    const more = quorum - countPresent(member)
    if (more > 0 && live === 1 && waitedMs >= patienceMs) throw missedQuorum(quorum)
    // An inviter that announces a quorum of 1 is waiting for another peer's, whose heartbeat this peer is yet to get.
    const mayWait = inviter
      ? inviter.state === 'joining' || inviter.quorum === 1
      : transport.connected().includes(introducer)
    const limitMs = Math.max(timeoutMs, membership.get(introducer) ? 0 : HELD_MS.unheard)
    if (more <= 0 && (quorum > 1 || !mayWait || waitedMs >= limitMs)) return
    if (more > 0) {
      membership.update({ quorum: 1 })
      if (!isTold) telemetry.record({ type: 'state', state: 'connecting', detail: `waiting for ${quorum} peers` })
      isTold = true
      waiting.set({ reason: 'quorum', sites: [], more, waitedMs })
    }
    await clock.sleep(HELD_MS.look, signal)
  }
}

/**
 * Watches for members that begin without this peer. A peer that dies early completes the quorum only for those that
 * heard it. They begin, and their averaging rounds would exclude the rest as stalled.
 * @returns a function that says whether a member has begun which was waiting for at least this quorum
 */
function beginningWatch({ membership }: SwarmMember): (quorum: number) => boolean {
  const sessions = new Map<string, number>()
  return quorum => {
    const training = membership.peers().filter(({ state }) => state === 'training')
    for (const each of training) if ((each.quorum ?? 0) >= quorum) sessions.set(each.peer, each.startedAt)
    return training.some(each => each.quorum === undefined && sessions.get(each.peer) === each.startedAt)
  }
}

/** @throws MurmurError `TIMED_OUT` */
async function awaitOwnQuorum(
  { clock, telemetry }: SwarmMemberComponents,
  member: SwarmMember,
  init: QuorumInit,
  signal: AbortSignal,
): Promise<void> {
  const { currentQuorum = () => init.quorum ?? 1, specification, waitTimeout, awaitsPartner, roster } = init
  const limitMs = waitTimeout === undefined ? undefined : 1000 * waitTimeout
  const hasBegun = beginningWatch(member)
  const began = clock.now()
  for (let isTold = false; !init.isOver(); isTold = true) {
    const [waitedMs, present] = [clock.now() - began, countPresent(member)]
    const asked = Math.min(
      currentQuorum(waitedMs),
      specification.heartbeat.scope === 'neighbours' ? NEIGHBOURHOOD : Infinity,
    )
    const lacking = present >= asked || hasBegun(asked) ? 0 : asked - present
    const more = lacking || Number(Boolean(awaitsPartner) && !hasPartner(member, roster))
    if (more === 0) return
    const quorum = present + more
    if (waitedMs >= (limitMs ?? Infinity))
      throw missedQuorum(quorum, `. --wait-timeout waits longer, and --wait-for ${present} begins without the others`)
    if (!isTold) {
      const detail = lacking
        ? `waiting for ${quorum} peers`
        : 'waiting for a second site with data; --wait-for 1 begins without one'
      telemetry.record({ type: 'state', state: 'connecting', detail })
    }
    member.membership.update({ quorum })
    init.waiting.set({ reason: 'quorum', sites: [], more, waitedMs, ...(limitMs !== undefined && { limitMs }) })
    await clock.sleep(specification.heartbeat.interval * 500, signal)
  }
}
