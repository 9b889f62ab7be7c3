import test from 'ava'
import { systemClock } from '../../../../src/core/clock.ts'
import { random } from '../../../../src/core/random.ts'
import { decodeFragment, encodeFragment } from '../../../../src/exchange/averaging/fragment-message.ts'
import { type Arrived, FragmentMixer } from '../../../../src/exchange/averaging/fragment-mixer.ts'
import { LocalHost } from '../../../support/local-host.ts'

const shard = { name: 'shard-0', offset: 24, length: 1000 }

function arrived(start: number, value: number, from = `sender of ${value}`): Arrived {
  const data = encodeFragment({ step: 0, start }, new Float32Array(100).fill(value))
  return { from, shard, fragment: decodeFragment(data, shard.length)!, bytes: data.length }
}

/** The values of a peer that began with ones, and what became of each fragment. */
async function mixed(batches: readonly (readonly Arrived[])[]) {
  const parameters = new LocalHost(new Float32Array(1024).fill(1), random(1))
  const settings = { weight: 0.5, aggregation: 'mean', policy: () => 1 } as const
  const mixer = new FragmentMixer({ parameters, clock: systemClock }, settings, shard.length)
  const outcomes: string[] = []
  for (const batch of batches) outcomes.push(...(await mixer.mix(batch)).map(({ outcome }) => outcome))
  return { values: [...parameters.values], outcomes }
}

test('fragments that overlap move a peer together as they would one after the other', async t => {
  const all = [arrived(100, 2), arrived(40, 3), arrived(150, 0), arrived(100, 2.5), arrived(700, 4)]
  t.deepEqual(await mixed([all]), await mixed(all.map(one => [one])))
})

test('an implausible fragment changes nothing, also for those after it', async t => {
  const { values, outcomes } = await mixed([[arrived(100, 1e6), arrived(100, 2)]])
  t.deepEqual(outcomes, ['invalid', 'ok'])
  t.deepEqual(values, (await mixed([[arrived(100, 2)]])).values)
})

test('of one sender, only the last fragment for the same values counts', async t => {
  const [early, apart, late] = [arrived(100, 0), arrived(200, 0), arrived(1, 0)]
  const { values, outcomes } = await mixed([[early, apart, late]])
  t.deepEqual(outcomes, ['too-stale', 'ok', 'ok'])
  t.deepEqual(values, (await mixed([[apart, late]])).values)
})
