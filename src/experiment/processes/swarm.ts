import { join } from 'node:path'
import { MurmurError } from '../../core/errors.ts'
import type { CheckpointEvent, Recorded } from '../../core/events/telemetry.ts'
import type { Clock } from '../../core/time/clock.ts'
import { withDeadline } from '../../core/time/deadline.ts'
import { formatInvitation, type Invitation, parseInvitation } from '../../run/access/invitation.ts'
import { bootstrapIdentity } from '../../run/records/local-swarm.ts'
import type { RecordSink } from '../../run/records/recorder.ts'
import { type PeerSummary, summarize } from '../../run/records/summary.ts'
import { type Child, type ChildEnd, spawnMurmur } from './child.ts'
import type { Life, Lives } from './lives.ts'

export interface SwarmInit {
  /** The folder that holds the specification and every peer's run directory. */
  directory: string
  specificationPath: string
  run: string
  /** The file of a custom model. */
  model?: string
  /** The file of a custom averaging rule. */
  rule?: string | undefined
  /** The files that the run trains on; none for text that every peer has. */
  data: readonly string[]
  /** A file for each peer, instead of a partition of `data`. */
  sites?: readonly string[] | undefined
  peers: number
  /** Stages, slices or experts, pinned to peers in turn. @default each has the whole model */
  parts?: readonly string[] | undefined
  /** The number of partitions of the data, which are assigned to peers in turn. */
  partitions: number
  /** Whether peers end with the mean of their parameters. @default true */
  finalMean?: boolean
  /** Port at which the first peer lets browsers of this machine join. @default none can */
  web?: number
  /** Number of regions, assigned to peers in turn. @default no regions */
  regions?: number
  /** For each peer, a module that runs in its process before murmur does. @default none */
  companions?: readonly URL[]
}

export interface SwarmComponents {
  clock: Clock
  sink: RecordSink
  /** Kills and restarts peers. @default each peer has one process */
  lives?: Lives
  /** Called when a peer has ended early. @param why the rest of a sentence that begins with the peer's name */
  onFailure(name: string, why: string): void
  /** Called once per peer, before its first step, with its first checkpoint. */
  onFirstCheckpoint?(name: string, event: CheckpointEvent): void
  /** Called with the page's address once browsers can join. */
  onPage?(url: string): void
}

/** How one peer ended. */
export interface PeerEnd {
  name: string
  directory: string
  summary: PeerSummary | undefined
  /** Whether the peer ended after the last step, or gracefully after an interrupt. */
  ok: boolean
}

const LOOPBACK = '/ip4/127.0.0.1/tcp/0'

/**
 * The milliseconds for the bootstrap node to start listening, which on a first start includes a virus scan of every
 * module.
 */
const BOOTSTRAP_MS = 300_000
/** The milliseconds for processes to exit before they are killed. */
const LEAVE_MS = 6_000

/**
 * A swarm on this machine: a bootstrap node and peers, each in its own process. Peers are given the bootstrap node's
 * address only. The first peer starts the run, the others join it. The swarm survives the death of a peer.
 */
export class Swarm {
  readonly #components: SwarmComponents
  readonly #init: SwarmInit
  readonly #children = new Set<Child>()
  #hasBegun = false
  /** Whether a peer has ended before the first step, so that the others would wait for it in vain. */
  #isCalledOff = false

  constructor(components: SwarmComponents, init: SwarmInit) {
    this.#components = components
    this.#init = init
  }

  /** Resolves when every peer has ended. Interrupts the peers when the signal fires. */
  async run(signal: AbortSignal): Promise<PeerEnd[]> {
    signal.throwIfAborted()
    const interrupt = () => this.#interrupt('SIGINT')
    signal.addEventListener('abort', interrupt, { once: true })
    try {
      const bootstrap = await this.#startBootstrap(signal)
      const listening = Promise.withResolvers<Invitation | undefined>()
      const first = this.#startPeer(0, bootstrap, signal, listening.resolve)
      // The others start only once the first peer listens or has ended. They would give up if no peer of the run
      // answered in time, and on a busy machine a start takes long.
      first.then(() => listening.resolve(undefined), listening.reject)
      const { ticket, run = this.#init.run } = (await listening.promise) ?? {}
      const others = signal.aborted || this.#isCalledOff ? 0 : this.#init.peers - 1
      const invitation = formatInvitation(bootstrap, run, ticket)
      const later = Array.from({ length: others }, (_, i) => this.#startPeer(i + 1, invitation, signal))
      return await Promise.all([first, ...later])
    } finally {
      signal.removeEventListener('abort', interrupt)
      await this.#stop()
    }
  }

  async #startBootstrap(signal: AbortSignal): Promise<string> {
    const { clock } = this.#components
    const address = Promise.withResolvers<string>()
    const identity = bootstrapIdentity(this.#init.directory)
    const child = this.#spawn(['bootstrap', '--listen', LOOPBACK, '--identity', identity], line => {
      const { addresses } = line as { addresses?: string[] }
      if (addresses?.[0]) address.resolve(addresses[0])
    })
    const failed = child.ended.then(end => {
      throw new MurmurError({ code: 'PEER_UNREACHABLE', message: `The bootstrap node exited: ${end.lastLine}` })
    })
    failed.catch(() => {}) // once the node has started, its end is no failure
    return await withDeadline(clock, BOOTSTRAP_MS, 'starting the bootstrap node', signal, () =>
      Promise.race([address.promise, failed]),
    )
  }

  /**
   * Runs one peer to its end.
   * @param where the bootstrap node's address for the first peer, an invitation for the others
   */
  async #startPeer(
    index: number,
    where: string,
    signal: AbortSignal,
    onListening?: (invitation: Invitation) => void,
  ): Promise<PeerEnd> {
    const {
      specificationPath,
      peers,
      parts,
      partitions,
      regions,
      sites,
      web,
      finalMean = true,
      companions,
    } = this.#init
    const name = `peer-${index + 1}`
    const directory = join(this.#init.directory, name)
    const first = ['start', specificationPath, '--bootstrap', where]
    const page = web === undefined ? [] : ['--web', `127.0.0.1:${web}`]
    const role = index === 0 ? [...first, ...page] : ['join', where, '--wait-timeout', '30m', '--accept-exposure']
    const common = [
      '--name',
      name,
      '--listen',
      LOOPBACK,
      '--no-mdns',
      ...(web === undefined ? ['--no-relay'] : []), // the other peers reach browsers through the first
      '--allow-missing',
      ...(parts ? ['--host', parts[index % parts.length]!] : []),
      ...(finalMean ? [] : ['--no-final-mean']),
      ...(regions === undefined ? [] : ['--region', `${index % regions}`]),
      ...trainingArguments(
        sites ? { ...this.#init, data: [sites[index]!] } : this.#init,
        Math.floor(index / (parts?.length ?? 1)) % partitions,
        directory,
      ),
    ]
    let summary: PeerSummary | undefined
    const onLine = (line: unknown, life?: Life): void => {
      const { type, url, invitations } = line as { type?: string; url?: string; invitations?: string[] }
      if (type === 'page' && url) this.#components.onPage?.(url)
      if (invitations?.[0]) onListening?.(parseInvitation(invitations[0]))
      if (!isRecorded(line)) return
      this.#hasBegun ||= line.type === 'state' && line.state === 'training'
      if (line.type === 'checkpoint' && !summary?.checkpoint) this.#components.onFirstCheckpoint?.(name, line)
      summary = summarize(summary, line)
      if (line.type === 'step') life?.onStep()
      this.#components.sink.write(line)
    }
    const run = (life?: Life): Promise<ChildEnd> => {
      const args = [...role, '--wait-for', `${life?.isRestart ? 1 : peers}`, ...common]
      const child = this.#spawn(args, line => onLine(line, life), companions?.[index])
      life?.killed.addEventListener('abort', () => child.kill('SIGKILL'), { once: true })
      return child.ended
    }
    const { lives } = this.#components
    const end = await (lives ? lives.live(index, run) : run())
    if (!end) return { name, directory, summary, ok: false }
    if (end.code !== 0 && !signal.aborted) this.#components.onFailure(name, describe(end))
    const ok = end.code === 0 && !this.#isCalledOff
    if (end.code !== 0 && !this.#hasBegun && !this.#isCalledOff && !signal.aborted) {
      this.#isCalledOff = true
      this.#interrupt('SIGTERM')
    }
    return { name, directory, summary, ok }
  }

  #spawn(args: string[], onLine: (line: unknown) => void, companion?: URL): Child {
    const child = spawnMurmur(args, onLine, { companion: companion && { url: companion } })
    this.#children.add(child)
    void child.ended.finally(() => this.#children.delete(child))
    return child
  }

  #interrupt(signal: 'SIGINT' | 'SIGTERM'): void {
    for (const child of this.#children) child.interrupt(signal)
  }

  async #stop(): Promise<void> {
    this.#interrupt('SIGTERM')
    const ends = Array.from(this.#children, child => child.ended)
    await withDeadline(this.#components.clock, LEAVE_MS, 'stopping the swarm', undefined, () =>
      Promise.all(ends),
    ).catch(() => {
      for (const child of this.#children) child.kill('SIGKILL')
    })
  }
}

/** Nobody can answer a child's questions about its data, so it leaves out what is in doubt, and warns of what it loses. */
const ANSWERS = ['--set', 'data.hiddenRows=skip', '--set', 'data.maxSkipped=1']

/** Returns the options of a peer that shares this machine with others: one thread, and no shared GPU. */
export function trainingArguments(
  { model, rule, data }: Pick<SwarmInit, 'model' | 'rule' | 'data'>,
  partition: number,
  directory: string,
): string[] {
  return [
    ...['--partition', `${partition}`, '--backend', 'cpu', '--threads', '1'],
    ...(model ? ['--model', model] : []),
    ...(rule ? ['--rule', rule] : []),
    // All peers are this user's own, so the data reaches nobody else.
    ...(data.length > 0 ? ['--no-redact', ...ANSWERS, '--data', ...data] : []),
    ...['--directory', directory],
  ]
}

/** Whether a line that a peer printed is a recorded event. Only those name their author. */
function isRecorded(line: unknown): line is Recorded {
  return typeof line === 'object' && line !== null && 'by' in line && 'type' in line
}

function describe({ code, signal, lastLine }: ChildEnd): string {
  if (signal) return `was killed by ${signal}`
  return code === null ? `could not be started: ${lastLine}` : `exited with code ${code}: ${lastLine}`
}
