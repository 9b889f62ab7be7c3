import { warn } from '../../core/events/telemetry.ts'
import { isExpert, splitIndexOf } from '../../core/model/shard-layout.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { copyLong, filling, type LongVector, release } from '../../core/vectors/long-vector.ts'
import { scratchOf, sharedFloats } from '../../core/vectors/parameters.ts'
import { isEstablished } from '../../network/membership/status.ts'
import type { PeerId } from '../../network/transport.ts'
import { lossOf } from '../../run/checkpoint/model-state.ts'
import { runId } from '../../run/specification/run-id.ts'
import type { Pace } from '../../run/specification/sites.ts'
import type { CommonModel } from '../member/common-model.ts'
import type { SwarmMember, SwarmMemberComponents, SwarmMemberInit } from '../member/swarm-member.ts'
import { LARGEST_EXPERT, oversizedExperts } from '../transfer/expert-size.ts'
import { fetchCheckedState } from '../transfer/fetch-checked-state.ts'
import { fetchProgress } from '../transfer/fetch-progress.ts'
import type { FetchedState } from '../transfer/fetch-state.ts'
import { downloadProgress, transferTimeout } from '../transfer/state-protocol.ts'

type DownloadComponents = SwarmMemberComponents & { member: SwarmMember; pace: Pace; common: CommonModel }
type DownloadInit = Pick<SwarmMemberInit, 'specification' | 'introducer' | 'resumed'>

/** Returns the peers to ask, the best first. */
type Sources = () => PeerId[]

/** The milliseconds in which a joiner must find a peer that sends the parameters, beside the time of the transfer. */
const FIND_MS = 120_000

/** The most members that send beside the first, and the number of values from which a model is worth their copies. */
const MIRRORS = { most: 3, values: 2 ** 20 }

/**
 * Fetches from the swarm the shards that a peer hosts when it joins or catches up: a whole model, experts, a stage or a
 * slice.
 */
export class Download {
  /** The hosted shards that the earlier session did not host. This peer's values of them are not the swarm's. */
  readonly added: readonly string[]
  /** The shards that came with the last fetch. */
  taken: readonly string[] = []
  readonly #c: DownloadComponents
  readonly #init: DownloadInit
  readonly #isNew: boolean

  constructor(components: DownloadComponents, init: DownloadInit) {
    this.#c = components
    this.#init = init
    this.#isNew = init.introducer !== undefined && !init.resumed
    this.added = components.member.hosts.filter(name => init.resumed?.hosts?.includes(name) === false)
  }

  /**
   * Returns the peers to fetch from, as a function that follows the membership.
   * @param first peers to prefer
   * @param holders the peers that hold the wanted model; none if any peer's will do
   */
  sources(first: readonly PeerId[], holders: readonly PeerId[]): Sources {
    const { member } = this.#c
    const invited = this.#isNew ? [this.#init.introducer!] : []
    return () => {
      // A keeper sends its copy only while no site is there.
      const sites = member.established()
      const live = holders.filter(peer =>
        sites.length > 0 ? sites.includes(peer) : member.membership.get(peer)?.state === 'serving',
      )
      const hosts = this.added.flatMap(name => member.membership.hosts(name))
      const all = [...new Set([...invited, ...first, ...hosts, ...live, ...sites])]
      const takesAny = holders.length === 0 || this.added.length > 0 || (this.#isNew && live.length === 0)
      return takesAny ? all : all.filter(peer => live.includes(peer))
    }
  }

  /**
   * Fetches the hosted shards into a new vector, which the caller must release.
   * @throws MurmurError `STATE_UNAVAILABLE`, `TIMED_OUT`; the signal's reason
   */
  async fetch(sources: Sources, signal: AbortSignal): Promise<FetchedState & { parameters: LongVector }> {
    const { trainer } = this.#c
    if (!trainer.paged) {
      const parameters = sharedFloats(trainer.layout.length)
      return { ...(await this.#fetchHosted(parameters, sources, signal)), parameters }
    }
    const parameters = scratchOf(trainer, trainer.layout.length)
    if (this.#isUntrained) await filling(parameters, copyLong(parameters, trainer.paged))
    return { ...(await filling(parameters, this.#fetch(parameters, { sources, alone: [] }, signal))), parameters }
  }

  /** Works like `fetch`, but by `SharedModel.fetchRounded`. @returns undefined if the exact model is needed */
  async fetchRounded(
    init: { sites: readonly PeerId[]; exactMs: number },
    signal: AbortSignal,
  ): Promise<(FetchedState & { parameters: LongVector }) | undefined> {
    const { trainer, member } = this.#c
    const { shared } = member.averaging.averager
    if (!shared?.fetchRounded) return undefined
    const parameters = scratchOf(trainer, trainer.layout.length)
    const fetched = await filling(parameters, shared.fetchRounded(parameters, init, signal))
    if (!fetched) return void release(parameters)
    this.taken = member.hosts
    const { step, tokens } = member.membership.get(fetched.source) ?? member.progress
    const { version, source } = fetched
    return { parameters, version, step, tokens, counts: {}, sources: [source], missing: [], failures: [] }
  }

  /** Whether this peer is at step 0. It then has the pretrained or initial weights, as the swarm may still have. */
  get #isUntrained(): boolean {
    return this.#c.member.progress.step === 0
  }

  /** Fetches the hosted shards, except those in `alone`, which no other peer hosts. */
  async #fetch(
    into: LongVector,
    { sources: candidates, alone }: { sources: Sources; alone: readonly string[] },
    signal: AbortSignal,
  ): Promise<FetchedState> {
    const { trainer, clock, telemetry, member, pace, common } = this.#c
    const { membership, layout: whole } = member
    const detail = alone.length > 0 ? `all but ${alone.join(', ')}, which no other peer hosts` : undefined
    telemetry.record({ type: 'state', state: 'fetching', ...(detail && { detail }) })
    const layout = { ...whole, shards: whole.shards.filter(({ name }) => !alone.includes(name)) }
    // Under gossip, no two members have the same values once they train.
    const areAlike = common.isReplicated || membership.peers().every(({ step }) => step === 0)
    const { transport, progress } = downloadProgress(this.#c)
    const components = {
      ...this.#c,
      transport,
      layout,
      candidates,
      run: runId(this.#init.specification),
      mirrors: areAlike && layout.length >= MIRRORS.values ? candidates().slice(1, 1 + MIRRORS.most) : [],
      optional: isExpert,
      holdsValues: this.#isUntrained,
      scratch: trainer.scratch?.bind(trainer),
      onProgress: fetchProgress(clock, (detail, fraction) =>
        telemetry.record({ type: 'state', state: 'fetching', detail, fraction }),
      ),
      others: () => membership.peers().filter(each => isEstablished(each) && candidates().includes(each.peer)),
      hasDistinctData: pace.mode !== 'free',
      measure: (parameters: LongVector) => lossOf(trainer, { parameters, step: member.progress.step }, signal),
    }
    return await withDeadline(
      progress,
      FIND_MS + transferTimeout(layout.length),
      'fetching the parameters',
      signal,
      deadline => fetchCheckedState(components, into, deadline),
    )
  }

  /**
   * Fetches for the built-in trainer, which may host experts. An expert that no peer sends, or that is implausibly
   * large, is not taken.
   */
  async #fetchHosted(
    parameters: Float32Array<SharedArrayBuffer>,
    sources: Sources,
    signal: AbortSignal,
  ): Promise<FetchedState> {
    const { trainer, telemetry } = this.#c
    const { membership, layout: whole, hosting } = this.#c.member
    const { experts } = hosting
    const alone = experts?.unshared() ?? []
    // Shards that this peer does not host, or that it alone hosts, retain their values.
    const retainsSome = alone.length > 0 || whole.shards.length < trainer.layout.shards.length
    if (retainsSome || this.#isUntrained) await trainer.snapshot(0, parameters, signal)
    const restore = await this.#saveExperts(parameters, signal)
    const fetched = await this.#fetch(parameters, { sources, alone }, signal)
    for (const name of fetched.missing) {
      restore(name)
      const message = `${membership.hosts(name).map(this.#c.member.nameOf).join(', ')} claims to host ${name}, but did not send it`
      warn(telemetry, 'expert-not-served', new Error(message))
    }
    const unknown = [...alone, ...fetched.missing].filter(name => !this.#init.resumed || this.added.includes(name))
    await experts?.begin(unknown, parameters, signal)
    const kept = [...alone, ...fetched.missing]
    // No other peer can contradict the only host of an expert, so the expert's size is checked instead.
    for (const { name } of oversizedExperts(whole, parameters)) {
      restore(name)
      kept.push(name)
      const message = `This peer keeps its own ${name}: the values that it received are over ${LARGEST_EXPERT} times as large as the trunk's`
      warn(telemetry, 'expert-refused', new Error(message))
    }
    this.taken = this.#c.member.hosts.filter(name => !kept.includes(name))
    return fetched
  }

  /**
   * Copies this peer's own experts, which measuring a loss overwrites in the trainer.
   * @returns a function that puts one of them back into `parameters`
   */
  async #saveExperts(parameters: Float32Array, signal: AbortSignal): Promise<(expert: string) => void> {
    const { trainer, member } = this.#c
    const saved = new Map<string, { values: Float32Array; offset: number }>()
    for (const { name, offset, length } of member.shards.filter(({ name }) => isExpert(name))) {
      const values = sharedFloats(length)
      await trainer.snapshot(offset, values, signal)
      saved.set(name, { values, offset })
    }
    return expert => {
      const { values, offset } = saved.get(expert)!
      parameters.set(values, offset)
    }
  }

  /**
   * Waits for the heartbeats of the peers to fetch from. With an introducer it waits at most as long as a live peer may
   * be silent, and otherwise for two heartbeats.
   */
  async awaitHosts(signal: AbortSignal): Promise<void> {
    const { member, pace } = this.#c
    const shards = this.#isNew
      ? member.hosts.filter(name => isExpert(name) || splitIndexOf(name) !== undefined)
      : this.added
    // The introducer has all that is needed. Other runs wait all the same, because a short loop could end before the
    // first heartbeat arrives, and would then wait for nobody.
    if (this.#isNew && shards.length === 0 && pace.mode === 'free' && pace.sites === 'replaceable') return
    const { introducer, specification } = this.#init
    const { interval, timeout } = specification.heartbeat
    const heard = new AbortController()
    const look = () => {
      if (this.#hasHeard(shards)) heard.abort()
    }
    const unwatch = member.membership.watch(look)
    look()
    const over = AbortSignal.any([signal, heard.signal])
    // The sleep rejects when all have been heard, which is no error.
    await this.#c.clock.sleep(1000 * (introducer ? timeout : 2 * interval), over).catch(() => signal.throwIfAborted())
    unwatch()
  }

  /** Whether the inviting peer, or else any, has sent its status, and so have hosts of these shards. */
  #hasHeard(shards: readonly string[]): boolean {
    const { membership } = this.#c.member
    const { introducer } = this.#init
    const someone = introducer ? membership.get(introducer) !== undefined : membership.peers().length > 0
    return someone && shards.every(name => membership.hosts(name).length > 0)
  }
}
