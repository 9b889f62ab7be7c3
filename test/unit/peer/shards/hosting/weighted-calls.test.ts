import test from 'ava'
import type { StageHost, StageLink } from '../../../../../src/core/model/shard-host.ts'
import { sharedFloats } from '../../../../../src/core/vectors/parameters.ts'
import { weighSlices, weighStage } from '../../../../../src/peer/shards/hosting/weighted-calls.ts'

const { signal } = new AbortController()

test('later stages get a weighted gradient, and the first its own', async t => {
  let [next, seen] = [undefined as StageLink | undefined, 0]
  const first: Partial<StageHost> = {
    pass: async (_, __, answer) => answer.fill(3).length,
    connect(link) {
      next = link
    },
  }
  const stage = weighStage(first as StageHost, () => 2)
  stage.connect({
    async pass(...call) {
      await stage.pass(...call)
      seen = call[2][0]!
      return 0
    },
  })
  const answer = sharedFloats(1)
  await next!.pass({ id: '', trains: true }, sharedFloats(1), answer, signal)
  t.deepEqual([seen, answer[0]], [6, 3])
})

test('later slices get a weighted gradient, but the activations as they are', async t => {
  const [seen, values, answer] = [[] as number[], sharedFloats(1).fill(3), sharedFloats(1)]
  const link = weighSlices({ pass: async (_, [value], into) => void seen.push(into.fill(value!)[0]!) }, () => 2)
  await link.pass({ id: '', pass: 'forward', layer: 0, trains: true }, values, answer, signal)
  await link.pass({ id: '', pass: 'backward', layer: 0, loss: 1 }, values, answer, signal)
  t.deepEqual([seen, values[0], answer[0]], [[3, 6], 3, 3])
})
