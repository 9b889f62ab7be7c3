import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { rawBytes } from '../../src/core/bytes/raw-bytes.ts'
import { sha256Of } from '../../src/core/bytes/sha256.ts'
import { MOST_IN_MEMORY } from '../../src/core/vectors/long-vector.ts'
import {
  type ExternalTrainer,
  externalSpecification,
  joinPeer,
  type LaunchInit,
  parseInvitation,
  readCheckpoint,
  startPeer,
} from '../../src/index.ts'
import { processFolder } from '../support/tiny-text.ts'

const root = processFolder()
const network = { listen: ['/ip4/127.0.0.1/tcp/0'], announce: [], bootstrap: [], mdns: false, relay: false }
const { signal } = new AbortController()
const hashOf = (values: Float32Array) => sha256Of(rawBytes(values))

/** A loop whose every step adds 1/8 to one weight. */
function site(
  name: string,
  { length, place, steps, fill = 1 }: { length: number; place: number; steps: number; fill?: number },
) {
  const weights = new Float32Array(length).fill(fill)
  const seen = { longest: 0, warnings: [] as string[] }
  const range = (offset: number, values: Float32Array) => {
    seen.longest = Math.max(seen.longest, values.length)
    return weights.subarray(offset, offset + values.length)
  }
  const external: ExternalTrainer = {
    tensors: [
      { name: 'bias', shape: [3], role: 'trained' },
      { name: 'weight', shape: [length - 8] },
      { name: 'variance', shape: [5], role: 'statistic' },
    ],
    read: (offset, into) => into.set(range(offset, into)),
    write: (offset, values) => range(offset, values).set(values),
    add(offset, delta, scale) {
      for (let i = 0; i < delta.length; i++) weights[offset + i]! += scale * delta[i]!
    },
    async run({ from, until }, onStep) {
      for (let step = from + 1; step <= Math.min(until, steps); step++) {
        await sleep(100)
        weights[place]! += 0.125
        onStep({ step, loss: 1 })
      }
    },
  }
  const invitation = Promise.withResolvers<ReturnType<typeof parseInvitation>>()
  const init: LaunchInit = {
    ...{ external, network, directory: join(root, name), compute: {}, quorum: 2, linger: 120 },
    sinks: [{ write: event => void (event.type === 'warning' && seen.warnings.push(event.message)) }],
    onListening: async ({ invitations }) => invitation.resolve(parseInvitation(invitations[0]!)),
  }
  return { weights, seen, external, init, invitation: invitation.promise }
}

for (const algorithm of ['pairwise', 'sparse'])
  test.serial(
    `${algorithm}: a model that stays on disk is fetched, averaged, kept and resumed page by page`,
    async t => {
      const loop = { length: MOST_IN_MEMORY + 1001, steps: 4 }
      const a = site(`${algorithm}-a`, { ...loop, place: 0 })
      const b = site(`${algorithm}-b`, { ...loop, place: MOST_IN_MEMORY, fill: Number.NaN })
      const specification = externalSpecification(a.external, { 'averaging.algorithm': algorithm, shards: 9 })
      const founder = startPeer(specification, a.init, signal)
      const [over, directory] = [new AbortController(), join(root, `${algorithm}-keeper`)]
      const keeper = joinPeer(
        await a.invitation,
        { network, directory, compute: {}, sinks: [], train: false },
        over.signal,
      )
      await Promise.all([founder, joinPeer(await a.invitation, b.init, signal)]).finally(() => over.abort())
      await keeper
      t.is(hashOf(a.weights), hashOf(b.weights), `${a.seen.warnings} ${b.seen.warnings}`)
      t.true(b.weights[0]! > 1.1 && a.weights[MOST_IN_MEMORY]! > 1.1)
      t.is(hashOf((await readCheckpoint(join(directory, 'checkpoints'))).state.parameters), hashOf(a.weights))

      const again = site(`${algorithm}-a`, { ...loop, place: 0, fill: 7 })
      await startPeer(specification, { ...again.init, quorum: 1, linger: 0 }, signal)
      t.is(hashOf(again.weights), hashOf(a.weights))
      t.true([a, b, again].every(({ seen }) => seen.longest <= 2 ** 20))
    },
  )

test.serial("DiLoCo's outer momentum survives a restart of all sites", async t => {
  const settings = { 'averaging.algorithm': 'diloco', 'averaging.every': 1 }
  const train = async (steps: number) => {
    const [a, b] = ['a', 'b'].map(name => site(`diloco-${name}`, { length: 100, place: 0, steps }))
    const founder = startPeer(externalSpecification(a!.external, settings), a!.init, signal)
    await Promise.all([founder, joinPeer(await a!.invitation, b!.init, signal)])
    return a!.weights[0]!
  }
  const moved = -(await train(3)) + (await train(4))
  t.true(Math.abs(moved - 0.7 * 0.125 * (1 + 9 * (1 - 0.9 ** 4))) < 1e-4, `${moved}`)
})
