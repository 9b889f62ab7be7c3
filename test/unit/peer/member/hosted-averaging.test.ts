import { once } from 'node:events'
import test from 'ava'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import { silentTelemetry } from '../../../../src/core/events/telemetry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { type Averager, type AveragerFactory, zeroCounters } from '../../../../src/exchange/averager.ts'
import type { Membership } from '../../../../src/network/membership/membership.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'
import { HostedAveraging } from '../../../../src/peer/member/hosted-averaging.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

test('an averager that is replaced has ended before the next one begins, which gets its vectors', async t => {
  const clock = virtualClock()
  const changes: string[] = []
  const vectors: Float32Array[] = []
  /** Of the exchange under way, which goes on for a while after it was cut short. */
  const ending = Promise.withResolvers<void>()
  const factory: AveragerFactory = ({ parameters, shards }) => {
    const [{ name } = { name: '' }] = shards
    vectors.push(parameters.allocate(8))
    const averager: Averager = {
      hosts: [name],
      counters: zeroCounters(),
      start: async () => void changes.push(`${name} begins`),
      stop: async signal => {
        await once(signal, 'abort')
        await ending.promise
        changes.push(`${name} ends`)
      },
      onStep() {},
      exchange: async () => 'cancelled',
    }
    return averager
  }
  const averaging = new HostedAveraging(
    {
      ...{ clock, random: random('a'), telemetry: silentTelemetry, reputation: new Reputation(clock) },
      ...{ transport: memoryNetwork().transport('a'), membership: {} as Membership, site: {} as never },
      trainer: { allocate: sharedFloats, layout: { tensors: [] } } as unknown as Trainer,
    },
    { run: 'r', factory, region: undefined, lastExchangeMs: 1000 },
    [{ name: 'first', offset: 0, length: 8 }],
  )
  const replaced = averaging.replace([{ name: 'second', offset: 0, length: 8 }])
  await clock.advance(5000)
  t.deepEqual(changes, [])
  ending.resolve()
  await replaced
  t.deepEqual(changes, ['first ends', 'second begins'])
  t.is(vectors[1], vectors[0])
})
