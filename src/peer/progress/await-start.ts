import { SLOWEST_LINK } from '../../core/slowest-link.ts'
import { warn } from '../../core/telemetry.ts'
import type { RunSpecification } from '../specification/schema.ts'
import type { SwarmMember, SwarmMemberComponents } from '../swarm-member.ts'
import type { CurrentWait } from './current-wait.ts'

/** Milliseconds to wait for a quorum. */
const QUORUM_MS = 60_000
/** Joiners have to fetch the base first, or to load a model and data of their own. */
const LONG_QUORUM_MS = 1_800_000

/** Milliseconds to wait for a host of every expert, which somebody may have to start by hand. */
const HOSTS_MS = 3_600_000

/** See `PeerInit`. */
interface StartInit {
  specification: RunSpecification
  quorum?: number
  waitTimeout?: number | undefined
}

/** Peers that begin together have the same steps before them, and none is done before another has begun. */
export async function awaitQuorum(
  { clock, telemetry, trainer, baseBytesSent }: SwarmMemberComponents,
  member: SwarmMember,
  init: StartInit & { isOver(): boolean; waiting: CurrentWait },
  signal: AbortSignal,
): Promise<void> {
  const { quorum = 1, specification, waitTimeout } = init
  // A paused peer has come, and may not train for hours.
  const come = () => member.membership.peers().filter(({ state }) => state !== 'joining' && state !== 'serving')
  const missing = () => (init.isOver() ? 0 : quorum - 1 - come().length)
  const usualMs = specification.base || specification.model.kind === 'external' ? LONG_QUORUM_MS : QUORUM_MS
  let end = clock.now() + (waitTimeout === undefined ? usualMs : waitTimeout * 1000)
  // A joiner's transfer fails by itself when it stalls. This bounds a peer that only claims to be joining.
  const latest = end + (4 * trainer.layout.length) / SLOWEST_LINK
  if (missing() > 0) telemetry.record({ type: 'state', state: 'connecting', detail: `waiting for ${quorum} peers` })
  for (const began = clock.now(); missing() > 0 && clock.now() < end; ) {
    init.waiting.set({
      reason: 'quorum',
      sites: [],
      more: missing(),
      waitedMs: clock.now() - began,
      limitMs: end - began,
    })
    const [ms, before] = [specification.heartbeat.interval * 500, baseBytesSent?.() ?? 0]
    await clock.sleep(ms, signal)
    const sent = baseBytesSent?.() ?? 0
    const isComing = sent > before || member.membership.peers().some(({ state }) => state === 'joining')
    if (isComing && waitTimeout === undefined) end = Math.min(latest + sent / SLOWEST_LINK, clock.now() + usualMs)
  }
  init.waiting.set(undefined)
  if (missing() > 0) warn(telemetry, 'quorum-missed', new Error(`${missing()} of ${quorum} peers have not joined`))
}

/** A run with experts begins when each has a host: else one that comes late would have seen less text than the others. */
export async function awaitExperts(
  { clock, telemetry }: SwarmMemberComponents,
  member: SwarmMember,
  init: StartInit,
  signal: AbortSignal,
): Promise<void> {
  const { membership, progress } = member
  const begins = () => progress.step === 0 && membership.peers().every(({ step }) => step === 0)
  const end = clock.now() + HOSTS_MS
  for (let said = ''; begins() && clock.now() < end; ) {
    const missing = member.experts?.orphans().join(', ') ?? ''
    if (missing === '') return
    const message = `Waiting for a host of ${missing}: start more peers, or host more here with --host`
    if (missing !== said) warn(telemetry, 'expert-missing', new Error(message))
    said = missing
    await clock.sleep(init.specification.heartbeat.interval * 500, signal)
  }
}
