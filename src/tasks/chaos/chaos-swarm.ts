import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import type { Random } from '../../core/math/random.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import type { ChildEnd } from '../../experiment/processes/child.ts'
import { type SwarmInit, trainingArguments } from '../../experiment/processes/swarm.ts'
import type { Callers } from './callers.ts'
import { LinkProxy } from './link-proxy.ts'
import { PeerProcess } from './peer-process.ts'
import type { ShapedLinks } from './shaped-links.ts'
import type { Place, Sites } from './sites.ts'

interface Components {
  clock: Clock
  random: Random
  links: ShapedLinks
  sites: Sites
  callers: Callers
  /** Is called when a process has ended unexpectedly. */
  onLoss(peer: ChaosPeer, end: ChildEnd): void
}

export type ChaosSwarmInit = Pick<
  SwarmInit,
  'directory' | 'specificationPath' | 'run' | 'model' | 'rule' | 'data' | 'peers' | 'partitions'
> & {
  /** Whether the run ends by itself, with a common model. */
  finish?: boolean
}

/** A peer through all its processes. Another peer that takes its place has another name, directory and address. */
export interface ChaosPeer {
  name: string
  place: number
  directory: string
  proxy: LinkProxy
  process: PeerProcess
  /** The command that starts each of the peer's processes. */
  command: readonly string[]
}

const BOOTSTRAP = 'bootstrap'

/** Deadlines in milliseconds: for a process to be reachable, for all peers to begin, and for their last checkpoints. */
const START_MS = 120_000
const BEGIN_MS = 300_000
const LEAVE_MS = 60_000

/** The deadline, in milliseconds, for a run to end by itself after the last fault. */
const FINISH_MS = 300_000

const POLL_MS = 100

/** A bootstrap node and peers in processes of their own, each behind a proxy, that can be killed, replaced and started again. */
export class ChaosSwarm {
  /** The current peers, indexed by their places in the swarm. */
  readonly peers: ChaosPeer[] = []
  /** All processes that were started, including those that have ended. */
  readonly processes: PeerProcess[] = []
  readonly #components: Components
  readonly #init: ChaosSwarmInit
  readonly #proxies: LinkProxy[] = []
  /** All peers, including those that were replaced and those that are about to take a place. */
  readonly #everybody: ChaosPeer[] = []
  #bootstrap: Omit<ChaosPeer, 'place'> | undefined
  #names = 0

  constructor(components: Components, init: ChaosSwarmInit) {
    this.#components = components
    this.#init = init
  }

  /** The tokens of useful work that all peers have trained on. */
  get tokens(): number {
    return this.processes.reduce((sum, { tokens }) => sum + tokens, 0)
  }

  get processorMs(): number {
    return this.processes.reduce((sum, { processorMs }) => sum + processorMs, 0)
  }

  /** Resolves when every peer trains. */
  async start(signal: AbortSignal): Promise<void> {
    await this.startBootstrap(signal)
    const { peers, specificationPath } = this.#init
    const together = ['--wait-for', `${peers}`]
    for (let place = 0; place < peers; place++) {
      const role =
        place === 0 ? ['start', specificationPath] : ['join', await this.#invitation(0, signal), '--accept-exposure']
      this.peers[place] = await this.#create(place, role, together)
    }
    await withDeadline(this.#components.clock, BEGIN_MS, 'starting the peers', signal, inner =>
      this.until(() => this.peers.every(({ process }) => process.steppedAt > 0), inner),
    )
  }

  async startBootstrap(signal: AbortSignal): Promise<void> {
    const proxy = this.#bootstrap?.proxy ?? (await this.#openProxy(BOOTSTRAP))
    const command = ['bootstrap', '--identity', join(this.#init.directory, 'bootstrap.key')]
    const process = await this.#spawn({ name: BOOTSTRAP, proxy }, command)
    this.#bootstrap = { name: BOOTSTRAP, directory: this.#init.directory, proxy, process, command }
    await this.#reachable(process, signal)
  }

  killBootstrap(): void {
    this.#bootstrap?.process.kill()
  }

  /** Starts a new process for a peer. Call it only after the last one has ended. */
  async restart(peer: ChaosPeer): Promise<void> {
    peer.process = await this.#spawn(peer, [...peer.command, '--wait-for', '1'])
  }

  /** Creates a new peer for a place, with an invitation from one of the others. */
  async recruit(place: number, inviter: number, signal: AbortSignal): Promise<ChaosPeer> {
    return await this.#create(place, ['join', await this.#invitation(inviter, signal), '--accept-exposure'])
  }

  /**
   * Lets all peers write their last checkpoints.
   * @returns the directories of the peers that did so in time
   * @throws MurmurError `TIMED_OUT` if none did
   */
  async finish(signal: AbortSignal): Promise<string[]> {
    const { finish } = this.#init
    const ms = finish ? FINISH_MS : LEAVE_MS
    if (!finish) for (const { process } of this.peers) process.signal('SIGINT')
    const ended = this.peers.map(({ process }) =>
      withDeadline(this.#components.clock, ms, 'the last checkpoint', signal, () => process.ended),
    )
    const ends = await Promise.allSettled(ended)
    signal.throwIfAborted()
    const written = this.peers.flatMap(({ directory }, i) => {
      const end = ends[i]!
      return end.status === 'fulfilled' && end.value.code === 0 ? directory : []
    })
    if (written.length > 0) return written
    const message = `No peer wrote its last checkpoint within ${ms / 1000} s`
    throw new MurmurError({ code: 'TIMED_OUT', message })
  }

  /** Ends all running processes at once. */
  async close(): Promise<void> {
    for (const process of this.processes) process.kill()
    for (const proxy of this.#proxies) proxy.close()
    await Promise.all(this.processes.map(({ ended }) => ended))
  }

  async until(condition: () => boolean, signal: AbortSignal): Promise<void> {
    while (!condition()) await this.#components.clock.sleep(POLL_MS, signal)
  }

  async #create(place: number, role: readonly string[], more: readonly string[] = []): Promise<ChaosPeer> {
    const name = `peer-${++this.#names}`
    const directory = join(this.#init.directory, name)
    const proxy = await this.#openProxy(name)
    const command = [
      ...role,
      ...['--name', name, '--bootstrap', ...(await this.#introducers())],
      ...[
        '--no-mdns',
        '--no-relay',
        '--allow-missing',
        ...(this.#init.finish ? [] : ['--no-final-mean', '--linger', '0']),
      ],
      ...trainingArguments(this.#init, place % this.#init.partitions, directory),
    ]
    const process = await this.#spawn({ name, proxy }, [...command, ...more])
    const peer = { name, place, directory, proxy, process, command }
    this.#everybody.push(peer)
    return peer
  }

  /** Returns the addresses of the bootstrap node, and of a peer for when that node is gone. */
  async #introducers(): Promise<string[]> {
    const living = this.peers.filter(({ process }) => !process.doomed)
    const other = living[this.#components.random.integer(Math.max(1, living.length))]
    const known = [this.#bootstrap!.process, ...(other ? [other.process] : [])]
    // A process that ended before it was reachable has no address to offer.
    const found = await Promise.all(known.map(({ invitations }) => invitations.promise.catch(() => [])))
    return found.flatMap(([address]) => address?.split(/[,#]/)[0] ?? [])
  }

  async #openProxy(name: string): Promise<LinkProxy> {
    const proxy = await LinkProxy.open(this.#components, name)
    this.#proxies.push(proxy)
    return proxy
  }

  async #spawn({ name, proxy }: Pick<ChaosPeer, 'name' | 'proxy'>, command: readonly string[]): Promise<PeerProcess> {
    const { launcher, ...place } = await this.#components.sites.ofProcess(name)
    proxy.target = place
    const addresses = ['--listen', multiaddr(place), '--announce', multiaddr(proxy.place)]
    const process = new PeerProcess(this.#components, name, [...command, ...addresses], launcher)
    this.processes.push(process)
    void process.ended.then(end => {
      if (end.signal === 'SIGKILL') process.forgetLost()
      const peer = this.#everybody.find(candidate => candidate.process === process)
      if (peer && !process.doomed && !(this.#init.finish && end.code === 0)) this.#components.onLoss(peer, end)
    })
    return process
  }

  async #invitation(place: number, signal: AbortSignal): Promise<string> {
    const [invitation] = await this.#reachable(this.peers[place]!.process, signal)
    return invitation!
  }

  async #reachable({ invitations }: PeerProcess, signal: AbortSignal): Promise<readonly string[]> {
    return await withDeadline(this.#components.clock, START_MS, 'starting a process', signal, () => invitations.promise)
  }
}

const multiaddr = ({ host, port }: Place) => `/ip4/${host}/tcp/${port}`
