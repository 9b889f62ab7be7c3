// The peers of virtual_swarm.py: the real `sparse` averager, on simulated links in virtual time. Python trains, and sends each site's
// parameters and second moments after every step. They come back with what the averager has submitted during that step.

import { readSync, writeSync } from 'node:fs'
import { rawBytes } from '../../../src/core/bytes/raw-bytes.ts'
import { random } from '../../../src/core/math/random.ts'
import { layoutParameters } from '../../../src/core/model/layout.ts'
import { VirtualTime } from '../../../src/core/time/virtual-time.ts'
import { createArena } from '../../../src/core/vectors/arena.ts'
import type { MomentShares, Moments, ParameterHost, Stamp } from '../../../src/core/vectors/parameters.ts'
import { addScaled, blend } from '../../../src/core/vectors/vector.ts'
import { sparse } from '../../../src/exchange/algorithms/sparse.ts'
import type { Contribution } from '../../../src/exchange/averager.ts'
import { createLinks } from '../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../src/network/simulation/simulated-network.ts'
import { UNMIXED } from '../../../src/peer/progress/mixing.ts'
import { averagingSwarm } from '../../../test/support/averaging-pair.ts'

const STEP_MS = 500

interface Job {
  sites: number
  steps: number
  tensors: { name: string; shape: number[] }[]
  /** R: the steps that a link needs to send one byte a parameter. */
  ratio: number
  settings: Parameters<typeof sparse>[0]
}

/** Like the PyTorch client, it answers at once, and changes the model at the end of the step. */
class PipedLoop implements ParameterHost {
  step = 0
  readonly #arena = createArena()
  readonly #values: Float32Array
  readonly #second: Float32Array
  readonly #delta: Float32Array
  readonly #mixes: (() => void)[] = []

  constructor(length: number) {
    this.#values = receive(this.allocate(length))
    this.#second = this.allocate(length)
    this.#delta = this.allocate(length)
  }

  endStep(): void {
    addScaled(receive(this.#values), this.#delta, 1)
    this.#delta.fill(0)
    receive(this.#second)
    for (const mix of this.#mixes.splice(0)) mix()
    send(this.#values)
    send(this.#second)
    this.step++
  }

  allocate(length: number): Float32Array<SharedArrayBuffer> {
    return this.#arena.floats(length)
  }

  async snapshot(offset: number, into: Float32Array): Promise<Stamp> {
    into.set(this.#values.subarray(offset, offset + into.length))
    addScaled(into, this.#delta.subarray(offset, offset + into.length), 1)
    return { step: this.step }
  }

  async apply(offset: number, delta: Float32Array, scale: number): Promise<Stamp> {
    addScaled(this.#delta.subarray(offset, offset + delta.length), delta, scale)
    return { step: this.step }
  }

  async readMoments(offset: number, { second }: Moments): Promise<boolean> {
    second.set(this.#second.subarray(offset, offset + second.length))
    return second.some(Boolean)
  }

  async mixMoments(offset: number, partner: Moments, { second: share }: MomentShares): Promise<void> {
    const target = partner.second.slice()
    this.#mixes.push(() => blend(this.#second.subarray(offset, offset + target.length), 1 - share, target, share))
  }
}

function receive<T extends Float32Array | Uint32Array | Uint8Array>(into: T): T {
  const bytes = rawBytes(into)
  for (let at = 0; at < bytes.length; ) at += readSync(0, bytes.subarray(at)) || process.exit()
  return into
}

function send(values: Float32Array): void {
  const bytes = rawBytes(values)
  for (let at = 0; at < bytes.length; ) at += writeSync(1, bytes.subarray(at))
}

async function train(job: Job, time: VirtualTime): Promise<void> {
  const { sites, steps, ratio, settings } = job
  const { tensors, length } = layoutParameters(job.tensors.map(tensor => ({ ...tensor, part: 'all' })))
  const { signal } = new AbortController()
  const ids = Array.from({ length: sites }, (_, i) => `peer-${String(i).padStart(3, '0')}`)
  const loops = ids.map(() => new PipedLoop(length))
  const speed = length / (ratio * STEP_MS)
  const links = {
    ...createLinks({ kind: 'uniform', latency: 10 }, ids, random(0)),
    bandwidth: () => ({ up: speed, down: speed }),
  }
  const network = simulatedNetwork({ time, random: random(1), links })
  const contribution: Contribution = {
    weight: () => 1,
    period: () => Math.max(2, Math.floor(steps / 50)),
    furthest: 1 / 2,
    moments: 'second',
    hasEqualSteps: true,
    isCoordinated: true,
  }
  // A busy processor, as beside a large model: the period stays at what the length of the run asks for.
  const processorTime = () => ({ thread: time.now(), process: time.now() })
  const common = { tensors, contribution, processorTime, isAlike: () => true }
  const { peers, stop } = await averagingSwarm({
    peers: sites,
    groups: [length],
    initial: () => [],
    factory: given => sparse(settings)({ ...given, ...common, parameters: loops[ids.indexOf(given.transport.id)]! }),
    clock: time,
    transportOf: id => network.transport(id),
  })
  for (let step = 1; step <= steps; step++) {
    for (const loop of loops) loop.endStep()
    for (const { averager } of peers) averager.onStep(step)
    await time.sleep(STEP_MS)
    await Promise.all(peers.map(({ averager }) => averager.shared!.overdue(UNMIXED * steps, signal)))
  }
  await Promise.all(peers.map(({ averager }) => averager.shared!.flush(signal)))
  const slowdown = time.now() / (steps * STEP_MS)
  const model = new Float32Array(length)
  await peers[0]!.averager.shared!.copy(model)
  await stop()
  send(model)
  send(Float32Array.of(slowdown))
}

for (;;) {
  const job = JSON.parse(new TextDecoder().decode(receive(new Uint8Array(receive(new Uint32Array(1))[0]!))))
  const time = new VirtualTime()
  await time.run(train(job, time))
}
