import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { Trainer } from '../../src/compute/trainer/trainer.ts'
import { sums } from '../support/mixed-text.ts'
import { tinySpecification } from '../support/swarm-in-process.ts'
import { processFolder, tinyText, tinyTextFile } from '../support/tiny-text.ts'
import { trainVirtualSwarm, type VirtualSwarm, type VirtualSwarmInit } from '../support/virtual-swarm.ts'

const folder = processFolder()
const text = tinyTextFile(folder)

const train = (peers: VirtualSwarmInit['peers'], changes: object = {}) =>
  trainVirtualSwarm({
    specification: tinySpecification(text, { steps: 200, heartbeat: { interval: 1, timeout: 5 }, ...changes }),
    peers,
    links: { kind: 'uniform', latency: 20 },
    seed: 'hostile',
  })

/** From a step on, shows others a multiple of its parameters. */
const scaled = (factor: number, from: number) => (trainer: Trainer) => {
  const [snapshot, save] = [trainer.snapshot.bind(trainer), trainer.save.bind(trainer)]
  return Object.assign(trainer, {
    async snapshot(...call: Parameters<Trainer['snapshot']>) {
      const stamp = await snapshot(...call)
      if (stamp.step >= from) call[1].set(call[1].map(value => factor * value))
      return stamp
    },
    async save() {
      const state = await save()
      state.parameters.set(state.parameters.map(value => factor * value))
      return state
    },
  })
}

/** As an external training loop: no trials, slopes or validation loss. */
const blind = (trainer: Trainer) => {
  const apply = trainer.apply.bind(trainer)
  return Object.assign(trainer, {
    tryOut: undefined,
    apply: (...[offset, delta, scale]: Parameters<Trainer['apply']>) => apply(offset, delta, scale),
    evaluate: () => Promise.reject(new Error('No validation data')),
  })
}

function meanWeight(swarm: VirtualSwarm, peer: string, other: string): number {
  const exchanges = swarm.all(peer, 'exchange').filter(({ partner, outcome }) => partner === other && outcome === 'ok')
  return exchanges.reduce((sum, { weight }) => sum + weight, 0) / exchanges.length
}

const warnings = (swarm: VirtualSwarm, peer: string, reason: string) =>
  swarm.all(peer, 'warning').flatMap(warning => (warning.reason === reason ? warning.message : []))

for (const [kind, honest] of Object.entries({ 'built-in': {}, external: { wrap: blind } })) {
  for (const factor of [5, 100]) {
    test(`${kind} trainers name a member that scales by ${factor}, trust each other and end without it`, async t => {
      const swarm = await train({ a: honest, b: honest, wild: { wrap: scaled(factor, 8) } })
      t.true(meanWeight(swarm, 'a', 'b') > 0.95, `${meanWeight(swarm, 'a', 'b')}`)
      for (const peer of ['a', 'b']) {
        t.regex(warnings(swarm, peer, 'partner-refused').join('\n'), /^Averaging with wild was refused.*$/)
        t.is(swarm.all(peer, 'final-mean')[0]?.peers, 2)
      }
      t.deepEqual(swarm.parameters[0], swarm.parameters[1])
    })
  }
}

for (const peers of [[...'abc'], [...'abcde']]) {
  test(`${peers.length} honest peers with disjoint text trust each other`, async t => {
    const [words, numbers] = [tinyText(20_000), sums(20_000)]
    const texts = [words, numbers, words.toUpperCase(), btoa(numbers), btoa(words), [...words].reverse().join('')]
    const paths = texts.slice(0, peers.length + 1).map((_, i) => join(folder, `${peers.length}-${i}.txt`))
    for (const [i, path] of paths.entries()) writeFileSync(path, texts[i]!)
    const data = { paths, partitions: peers.length, partition: 'document' }
    const swarm = await train(Object.fromEntries(peers.map(peer => [peer, {}])), { data })
    const weights = peers.flatMap((peer, i) => peers.slice(0, i).map(other => meanWeight(swarm, peer, other)))
    t.log(weights.map(weight => weight.toFixed(2)).join(' '))
    t.true(Math.min(...weights) > 0.85)
    t.deepEqual(
      peers.flatMap(peer => warnings(swarm, peer, 'partner-refused')),
      [],
    )
    t.is(swarm.all('a', 'final-mean')[0]?.peers, peers.length)
  })
}

test('a member that comes a few times and vanishes costs the others no weight', async t => {
  const swarm = await train({ a: {}, b: {}, brief: { lostAt: 3 } })
  t.true(swarm.all('a', 'exchange').some(({ partner, outcome }) => partner === 'brief' && outcome === 'ok'))
  t.true(meanWeight(swarm, 'a', 'b') > 0.95, `${meanWeight(swarm, 'a', 'b')}`)
})

test('without a validation loss, a final mean that a member spoils at the last moment is not taken', async t => {
  const swarm = await train(
    { a: { wrap: blind }, b: { wrap: blind }, wild: { wrap: scaled(5, Infinity) } },
    { steps: 20 },
  )
  t.regex(warnings(swarm, 'a', 'final-mean-failed').join(), /too-far/)
  t.deepEqual(swarm.all('a', 'final-mean'), [])
})
