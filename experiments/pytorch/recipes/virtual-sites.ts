// The peers of virtual_swarm.py: the real averagers, on simulated links in virtual time. Python trains. Under `sparse` it
// answers this side's requests: to make a step, and to do the arithmetic that the PyTorch client does.
// Under `all-reduce` it sends each site's gradient, and gets their mean.

import { readSync, writeSync } from 'node:fs'
import { rawBytes } from '../../../src/core/bytes/raw-bytes.ts'
import { random } from '../../../src/core/math/random.ts'
import { SLOWEST_LINK } from '../../../src/core/mesh/slowest-link.ts'
import { layoutParameters } from '../../../src/core/model/layout.ts'
import { VirtualTime } from '../../../src/core/time/virtual-time.ts'
import { createArena } from '../../../src/core/vectors/arena.ts'
import { type ParameterHost, type SparseCall, type Stamp, sharedFloats } from '../../../src/core/vectors/parameters.ts'
import { allReduce } from '../../../src/exchange/algorithms/all-reduce.ts'
import { sparse } from '../../../src/exchange/algorithms/sparse.ts'
import type { AveragerFactory, Contribution } from '../../../src/exchange/averager.ts'
import { createLinks } from '../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../src/network/simulation/simulated-network.ts'
import { UNMIXED } from '../../../src/peer/progress/mixing.ts'
import { averagingSwarm } from '../../../test/support/averaging-pair.ts'

const STEP_MS = 500
const { signal } = new AbortController()

interface Job {
  task: 'sparse' | 'fit' | 'sums'
  sites: number
  steps: number
  tensors: { name: string; shape: number[] }[]
  /** R: the steps that a link needs to send one byte a parameter. */
  ratio: number
  settings: object
}

const layoutOf = ({ tensors }: Job) => layoutParameters(tensors.map(tensor => ({ ...tensor, part: 'all' })))

/** Like the PyTorch client, it does the calls of `sparse` at the end of a step, or at once while it rests. */
class PipedLoop implements ParameterHost {
  step = 0
  readonly #site: number
  readonly #arena = createArena()
  #queued: (() => void)[] | undefined

  constructor(site: number) {
    this.#site = site
  }

  beginStep(): void {
    this.#queued = []
  }

  endStep(): void {
    request({ kind: 'step', site: this.#site })
    this.step++
    for (const call of this.#queued?.splice(0) ?? []) call()
    this.#queued = undefined
  }

  allocate(length: number): Float32Array<SharedArrayBuffer> {
    return this.#arena.floats(length)
  }

  async snapshot(offset: number, into: Float32Array): Promise<Stamp> {
    request({ kind: 'read', site: this.#site, offset, length: into.length })
    receive(into)
    return { step: this.step }
  }

  apply(): Promise<Stamp> {
    return Promise.reject(new Error('All sites begin together, so no update arrives before `workSparse` takes it'))
  }

  workSparse({ fields, bytes }: SparseCall): Promise<SparseCall> {
    return new Promise(resolve => {
      const call = (): void => {
        request({ kind: 'sparse', site: this.#site, fields, length: bytes.length })
        send(bytes)
        const answer = receiveJson<Pick<SparseCall, 'fields'> & { length: number }>()
        // The real time of the arithmetic means nothing here.
        resolve({ fields: { ...answer.fields, ms: 0 }, bytes: receive(new Uint8Array(answer.length)) })
      }
      // The client takes the shared model at once, and that does not depend on the loop's values.
      if (this.#queued && fields.kind !== 'load') this.#queued.push(call)
      else call()
    })
  }
}

function request(message: object): void {
  const text = Buffer.from(JSON.stringify(message))
  send(Uint32Array.of(text.length))
  send(text)
}

function receiveJson<Message>(): Message {
  return JSON.parse(receive(Buffer.alloc(receive(new Uint32Array(1))[0]!)).toString())
}

function receive<T extends Float32Array | Uint32Array | Uint8Array>(into: T): T {
  const bytes = rawBytes(into)
  for (let at = 0; at < bytes.length; ) at += readSync(0, bytes.subarray(at)) || process.exit()
  return into
}

function send(values: ArrayBufferView): void {
  const bytes = rawBytes(values)
  for (let at = 0; at < bytes.length; ) at += writeSync(1, bytes.subarray(at))
}

/**
 * The milliseconds of a step. A sum counts as stuck on a link as slow as R = 17 makes that of a tiny model. So steps,
 * transfers and latency then all get shorter by one factor, which changes no ratio.
 */
function stepMsOf(job: Job): number {
  return job.task === 'sparse' ? STEP_MS : Math.min(STEP_MS, layoutOf(job).length / (job.ratio * 2 * SLOWEST_LINK))
}

/** Starts an averager at each site, on links of the job's R. */
function connect(job: Job, time: VirtualTime, factory: AveragerFactory, hosts?: ParameterHost[]) {
  const { tensors, length } = layoutOf(job)
  const ids = Array.from({ length: job.sites }, (_, i) => `peer-${String(i).padStart(3, '0')}`)
  const speed = length / (job.ratio * stepMsOf(job))
  const links = {
    ...createLinks({ kind: 'uniform', latency: (10 * stepMsOf(job)) / STEP_MS }, ids, random(0)),
    bandwidth: () => ({ up: speed, down: speed }),
  }
  const network = simulatedNetwork({ time, random: random(1), links })
  const contribution: Contribution = {
    weight: () => 1,
    period: () => Math.max(2, Math.floor(job.steps / 50)),
    pacedSteps: () => job.steps,
    furthest: 1 / 2,
    moments: 'second',
    hasEqualSteps: true,
    isCoordinated: true,
  }
  // A busy processor, as beside a large model: the period stays at what the length of the run asks for.
  const processorTime = () => ({ thread: time.now(), process: time.now() })
  const common = { tensors, contribution, processorTime, isAlike: () => true }
  return averagingSwarm({
    peers: job.sites,
    groups: [length],
    initial: () => new Float32Array(length),
    factory: given =>
      factory({ ...given, ...common, parameters: hosts?.[ids.indexOf(given.transport.id)] ?? given.parameters }),
    clock: time,
    transportOf: id => network.transport(id),
  })
}

async function trainSparsely(job: Job, time: VirtualTime): Promise<void> {
  const { sites, steps, settings } = job
  const { length } = layoutOf(job)
  const loops = Array.from({ length: sites }, (_, site) => new PipedLoop(site))
  const { peers, stop } = await connect(job, time, sparse(settings), loops)
  const overdue = () => peers.flatMap(({ averager }) => averager.shared!.overdue(UNMIXED * steps, signal) ?? [])
  for (let step = 1; step <= steps; step++) {
    for (const loop of loops) loop.endStep()
    for (const { averager } of peers) averager.onStep(step)
    // A loop that need not wait has begun its next step when the calls for this one reach it.
    // All loops go on together, so each is asked again, or it would take its wait for the others as computing.
    for (let waits = overdue(); waits.length > 0; waits = overdue()) await Promise.all(waits)
    if (step < steps) for (const loop of loops) loop.beginStep()
    await time.sleep(STEP_MS)
  }
  await Promise.all(peers.map(({ averager }) => averager.shared!.flush(signal)))
  const slowdown = time.now() / (steps * STEP_MS)
  const model = new Float32Array(length)
  await peers[0]!.averager.shared!.copy(model)
  await stop()
  request({ kind: 'end' })
  send(model)
  send(Float32Array.of(slowdown))
}

/** Starts `all-reduce`. Each call of the result makes a step on the gradients that `fill` writes, and returns their mean. */
async function summing(job: Job, time: VirtualTime) {
  const { peers, layout, stop } = await connect(job, time, allReduce(job.settings))
  const gradients = peers.map(() => sharedFloats(layout.length))
  async function step(finished: number, fill: (gradient: Float32Array) => unknown): Promise<Float32Array> {
    for (const gradient of gradients) fill(gradient)
    await time.sleep(stepMsOf(job))
    await Promise.all(peers.map(({ averager }, site) => averager.reduceGradient!(gradients[site]!, finished, signal)))
    if (peers.some(({ averager }) => averager.counters.ok <= finished)) throw new Error('A sum has failed')
    return gradients[0]!
  }
  return { step, stop }
}

/** Counts the synchronous steps that fit into the job's time. A sum's bytes hardly depend on its values, so noise serves. */
async function stepsThatFit(job: Job, time: VirtualTime): Promise<number> {
  const { step, stop } = await summing(job, time)
  const draws = random(2)
  const noise = Float32Array.from({ length: layoutOf(job).length }, () => draws.normal())
  let begun = 0
  while (time.now() <= job.steps * stepMsOf(job)) await step(begun++, gradient => gradient.set(noise))
  await stop()
  return begun - 1
}

async function trainInStep(job: Job, time: VirtualTime): Promise<void> {
  const { step, stop } = await summing(job, time)
  for (let finished = 0; finished < job.steps; finished++) send(await step(finished, receive))
  send(Float32Array.of(time.now() / stepMsOf(job)))
  await stop()
}

const TASKS = {
  sparse: trainSparsely,
  fit: async (job: Job, time: VirtualTime) => send(Float32Array.of(await stepsThatFit(job, time))),
  sums: trainInStep,
}

for (;;) {
  const job = receiveJson<Job>()
  const time = new VirtualTime()
  await time.run(TASKS[job.task](job, time))
}
