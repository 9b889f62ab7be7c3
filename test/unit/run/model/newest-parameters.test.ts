import test from 'ava'
import type { TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { NewestParameters } from '../../../../src/run/model/newest-parameters.ts'

test('each text begins with the newest parameters, and texts that begin together read them once', async t => {
  const parameters = sharedFloats(1)
  let reads = 0
  let isOver = false
  const trainer = {
    async snapshot(_: number, into: Float32Array) {
      if (isOver) throw new Error('closed')
      into[0] = ++reads
      return { step: reads }
    },
  }
  let forgotten = 0
  /** Its tokens say which parameters it saw. */
  const generator: TokenGenerator = {
    context: 8,
    isOpen: true,
    async *generate() {
      yield { token: parameters[0]!, logProbability: 0, margin: 1, alternatives: [] }
    },
    async review(tokens) {
      return tokens.map(() => ({ best: parameters[0]!, logProbability: 0, margin: 1 }))
    },
    forget: () => void forgotten++,
    async close() {},
  }
  const newest = new NewestParameters({ generator, read: () => trainer.snapshot(0, parameters) })
  const { signal } = new AbortController()
  const token = async () => {
    for await (const { token } of newest.generate({ prompt: [0], count: 1, seed: 0 }, signal)) return token
    return undefined
  }
  t.deepEqual(await Promise.all([token(), token()]), [1, 1])
  t.is(await token(), 2)
  t.is((await newest.review([0], 0, signal))[0]!.best, 3)
  t.is(forgotten, 3)
  isOver = true
  t.is(await token(), 3) // when training has ended, with its last ones
})

test('a batch is decoded by the generator itself, within its budget', async t => {
  const generator = {
    greedyTokens: 7,
    forget() {},
    async greedy(this: TokenGenerator) {
      return [[this.greedyTokens!]]
    },
  } as unknown as TokenGenerator
  const newest = new NewestParameters({ generator, read: async () => {} })
  t.deepEqual(await newest.greedy!({ requests: [], ends: [] }, new AbortController().signal), [[7]])
  t.is(newest.greedyTokens, 7)
})
