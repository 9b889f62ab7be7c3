import { MurmurError } from '../../core/errors.ts'
import { SLOWEST_LINK } from '../../core/slowest-link.ts'
import { warn } from '../../core/telemetry.ts'
import type { Status } from '../../network/membership/status.ts'
import type { RunSpecification } from '../../run/specification/schema.ts'
import type { SwarmMember, SwarmMemberComponents } from '../member/swarm-member.ts'
import type { Roster } from '../sites/roster.ts'
import type { CurrentWait } from './current-wait.ts'

/** The milliseconds to wait for a quorum. */
const QUORUM_MS = 60_000
/** The longer wait for runs whose joiners have to fetch the base first, or to load a model and data of their own. */
const LONG_QUORUM_MS = 1_800_000

/** The milliseconds between two checks of another peer's quorum, and the longest time that it may hold this peer. */
const HELD_MS = { look: 100, most: 86_400_000 }

/** See `PeerInit`. */
interface StartInit {
  specification: RunSpecification
  quorum?: number
  currentQuorum?: (() => number) | undefined
  minSites?: number | undefined
  introducer?: string | undefined
  waitTimeout?: number | undefined
}

type QuorumInit = StartInit & { isOver(): boolean; waiting: CurrentWait; roster: Roster }

/**
 * Waits before training until the quorum, the number of peers that `--wait-for` asks for, has joined or the time is up.
 * Peers that begin together have the same steps before them, and none is done before another has begun.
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
    const message = `Fewer than ${minSites} sites joined in time, so nothing was trained`
    if (clock.now() >= end) throw new MurmurError({ code: 'TIMED_OUT', message, details: { minSites } })
    await clock.sleep(HELD_MS.look, signal)
  }
}

/**
 * Makes a joiner wait for as long as the founder does, even while the founder is silent. Any member can claim to be
 * waiting, so the run's first step ends the wait, unless the inviter has just made that claim.
 */
async function awaitOthersQuorum(
  { clock, telemetry, transport }: SwarmMemberComponents,
  member: SwarmMember,
  { introducer = '', specification, isOver, waiting, roster }: QuorumInit,
  signal: AbortSignal,
): Promise<void> {
  const { membership } = member
  const began = clock.now()
  const holders = new Set([introducer])
  for (let [waitedMs, isTold] = [0, false]; waitedMs < HELD_MS.most; waitedMs = clock.now() - began) {
    const peers = membership.peers()
    for (const { peer, quorum = 1 } of peers) if (quorum > 1) holders.add(peer)
    const lastHeard = (peer: string): Status | undefined => {
      const { status, seenAt = -Infinity, gone } = roster.get(peer) ?? {}
      return (
        membership.get(peer) ??
        (!gone && clock.now() - seenAt < LONG_QUORUM_MS && status?.state !== 'leaving' ? status : undefined)
      )
    }
    const inviter = lastHeard(introducer)
    const timeoutMs = 1000 * specification.heartbeat.timeout
    const isInviterWaiting =
      (inviter?.quorum ?? 1) > 1 && clock.now() - (roster.get(introducer)?.seenAt ?? 0) < timeoutMs
    if (isOver() || (!isInviterWaiting && peers.some(({ step }) => step > 0))) return
    const quorum = Math.max(...holders.values().map(peer => lastHeard(peer)?.quorum ?? 1))
    const more = quorum - countPresent(member)
    // An inviter that announces a quorum of 1 is waiting for another peer's, whose heartbeat this peer is yet to get.
    const mayWait = inviter
      ? inviter.state === 'joining' || inviter.quorum === 1
      : transport.connected().includes(introducer)
    const limitMs = Math.max(timeoutMs, membership.get(introducer) ? 0 : QUORUM_MS)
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
function beginningWatch({ membership }: SwarmMember, quorum: number): () => boolean {
  const sessions = new Map<string, number>()
  return () => {
    const training = membership.peers().filter(({ state }) => state === 'training')
    for (const each of training) if ((each.quorum ?? 0) >= quorum) sessions.set(each.peer, each.startedAt)
    return training.some(each => each.quorum === undefined && sessions.get(each.peer) === each.startedAt)
  }
}

async function awaitOwnQuorum(
  { clock, telemetry, trainer, baseBytesSent }: SwarmMemberComponents,
  member: SwarmMember,
  init: QuorumInit,
  signal: AbortSignal,
): Promise<void> {
  const { currentQuorum: quorum = () => init.quorum ?? 1, specification, waitTimeout } = init
  const hasBegun = init.currentQuorum || waitTimeout !== undefined ? () => false : beginningWatch(member, quorum())
  const missing = () => (init.isOver() || hasBegun() ? 0 : quorum() - countPresent(member))
  const usualMs = specification.base || specification.model.kind === 'external' ? LONG_QUORUM_MS : QUORUM_MS
  let end = clock.now() + (waitTimeout === undefined ? usualMs : waitTimeout * 1000)
  // A joiner's transfer fails by itself when it stalls, so this limit only bounds a peer that claims to be joining.
  const latest = end + (4 * trainer.layout.length) / SLOWEST_LINK
  if (missing() > 0) telemetry.record({ type: 'state', state: 'connecting', detail: `waiting for ${quorum()} peers` })
  for (const began = clock.now(); missing() > 0 && clock.now() < end; ) {
    member.membership.update({ quorum: quorum() })
    init.waiting.set({
      reason: 'quorum',
      sites: [],
      more: missing(),
      waitedMs: clock.now() - began,
      limitMs: end - began,
    })
    const ms = specification.heartbeat.interval * 500
    const before = baseBytesSent?.() ?? 0
    await clock.sleep(ms, signal)
    const sent = baseBytesSent?.() ?? 0
    const isComing = sent > before || member.membership.peers().some(({ state }) => state === 'joining')
    if (isComing && waitTimeout === undefined) end = Math.min(latest + sent / SLOWEST_LINK, clock.now() + usualMs)
  }
  const later = init.currentQuorum ? 'The round admits no further sites' : 'They can still join'
  const missed = `${missing()} of ${quorum()} peers have not joined in time, so this one begins. ${later}; --wait-timeout waits longer`
  if (missing() > 0) warn(telemetry, 'quorum-missed', new Error(missed))
}
