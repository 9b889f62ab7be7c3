import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { MurmurError } from '../../core/errors.ts'
import { obtainableMemory } from '../../core/machine/free-memory.ts'
import { median } from '../../core/math/median.ts'
import { abortable } from '../../core/time/deadline.ts'
import type { CodecId } from '../../exchange/compression/codecs.ts'
import { formatBytes } from '../format.ts'
import type { PeerReady, Task } from './exchange-peer.ts'

export interface ExchangeBenchmarkInit {
  parameters: number
  /** The number of peers, which must be a power of two. */
  peers: number
  codec: CodecId
}

export interface ExchangeTimes {
  /** Milliseconds until every peer has the mean of its pair. */
  pairMs: number
  /** Milliseconds until every peer has the mean of all: after one exchange for each dimension of a hypercube of peers. */
  allMs: number
  /** Milliseconds until every peer has the mean of all by one averaging round of `local-sgd`, a ring all-reduce. */
  groupMs: number
  /** Milliseconds in which bare TLS connections carry as many bytes between the same pairs. */
  bareMs: number
  /** The speed of an exchange relative to bare TLS: `bareMs / pairMs`. */
  fraction: number
}

/**
 * The least number of timed exchanges of each peer. As many untimed ones come first, because V8 has optimized the code
 * only after some ten, and a real run makes thousands.
 */
const EXCHANGES = 16

/**
 * The memory of a process in bytes: its code, and for each parameter the eleven vectors of both algorithms under int8.
 */
const MEMORY = { process: 160e6, parameter: 44 }

interface Peer {
  process: ChildProcess
  ready: PeerReady
}

/**
 * Times exchanges between processes on loopback, and returns medians. Pairwise exchanges alternate with bare TLS
 * transfers, and then all peers average in one group.
 */
export async function benchmarkExchange(
  { parameters, peers: count, codec }: ExchangeBenchmarkInit,
  signal: AbortSignal,
): Promise<ExchangeTimes> {
  requireMemory(count, parameters)
  await using resources = new AsyncDisposableStack()
  const starting = Array.from({ length: count }, () => startPeer([`${parameters}`, codec], resources))
  const peers = await abortable(Promise.all(starting), signal)
  await abortable(connect(peers), signal)
  const repeat = async <Result>(repetitions: number, repetition: (peers: readonly Peer[]) => Promise<Result>) => {
    const drifted = () => time(peers, () => ({ kind: 'drift' })).then(() => repetition(peers))
    const results: Result[] = []
    while (results.length < 2 * repetitions) results.push(await abortable(drifted(), signal))
    return results.slice(repetitions)
  }
  const hypercubes = await repeat(Math.ceil(EXCHANGES / Math.log2(count)), timePairs)
  const pairMs = median(hypercubes.flatMap(({ pair }) => pair))
  const bareMs = median(hypercubes.flatMap(({ bare }) => bare))
  const allMs = median(hypercubes.map(({ pair }) => pair.reduce((sum, ms) => sum + ms, 0)))
  return { pairMs, allMs, groupMs: median(await repeat(EXCHANGES, timeGroup)), bareMs, fraction: bareMs / pairMs }
}

/** Times a bare transfer and a pairwise exchange, in milliseconds, for each dimension of a hypercube of peers. */
async function timePairs(peers: readonly Peer[]): Promise<Record<'pair' | 'bare', number[]>> {
  const times = { pair: [] as number[], bare: [] as number[] }
  for (let distance = 1; distance < peers.length; distance *= 2) {
    for (const kind of ['bare', 'pair'] as const) {
      const taskOf = (index: number) =>
        index & distance ? undefined : { kind, partner: peers[index + distance]!.ready }
      times[kind].push(await time(peers, taskOf))
    }
  }
  return times
}

function timeGroup(peers: readonly Peer[]): Promise<number> {
  const all = peers.map(({ ready }) => ready)
  return time(peers, index => ({ kind: 'group', others: all.toSpliced(index, 1) }))
}

/** Refuses a benchmark whose processes would not fit in memory. @throws MurmurError `USAGE` */
function requireMemory(peers: number, parameters: number): void {
  const needed = peers * (MEMORY.process + MEMORY.parameter * parameters)
  const free = obtainableMemory()
  if (needed <= free) return
  throw new MurmurError({
    code: 'USAGE',
    message: `${peers} peers with ${parameters} parameters need ${formatBytes(needed)} of memory, and ${formatBytes(free)} are free: lower --peers or --parameters`,
    details: { needed, free },
  })
}

async function startPeer(args: string[], resources: AsyncDisposableStack): Promise<Peer> {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  const path = fileURLToPath(new URL(`./exchange-peer.${extension}`, import.meta.url))
  const child = fork(path, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] })
  resources.defer(() => void child.kill())
  return { process: child, ready: await answer<PeerReady>(child) }
}

/** Connects all peers with each other, one pair at a time. Handshakes that come all at once miss their deadline. */
async function connect(peers: readonly Peer[]): Promise<void> {
  for (const [index, peer] of peers.entries()) {
    for (const { ready } of peers.slice(0, index)) await run(peer, { kind: 'dial', partner: ready })
  }
}

/** Gives the peers their tasks, and returns the milliseconds until all have finished. */
async function time(peers: readonly Peer[], taskOf: (index: number) => Task | undefined): Promise<number> {
  const start = performance.now()
  await Promise.all(
    peers.flatMap((peer, index) => {
      const task = taskOf(index)
      return task ? run(peer, task) : []
    }),
  )
  return performance.now() - start
}

async function run(peer: Peer, task: Task): Promise<void> {
  peer.process.send(task)
  const outcome = await answer<string>(peer.process)
  if (outcome === 'ok') return
  throw new MurmurError({ code: 'CHANNEL_BROKEN', message: `An exchange of the benchmark failed: ${outcome}` })
}

/** Waits for the next message of a process. @throws MurmurError `PEER_UNREACHABLE` if the process ends instead */
async function answer<T>(child: ChildProcess): Promise<T> {
  const over = new AbortController()
  const ended = once(child, 'exit', { signal: over.signal }).then(([code, killedBy]) => {
    const message = `A process of the benchmark ended with ${killedBy ?? `code ${code}`}`
    throw new MurmurError({ code: 'PEER_UNREACHABLE', message })
  })
  try {
    const [message] = (await Promise.race([once(child, 'message', { signal: over.signal }), ended])) as [T]
    return message
  } finally {
    // The abort below rejects `ended`, which nobody waits for any more.
    ended.catch(() => {})
    over.abort()
  }
}
