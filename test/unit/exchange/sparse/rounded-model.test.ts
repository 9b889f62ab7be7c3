import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { SPARSE_PROTOCOL } from '../../../../src/exchange/sparse/protocol.ts'
import { RoundedModel } from '../../../../src/exchange/sparse/rounded-model.ts'
import { memoryNetwork } from '../../../../src/network/memory.ts'

const LENGTH = 64

test("a rounded model that is far larger than the site's own is refused", async t => {
  const { signal } = new AbortController()
  const network = memoryNetwork()
  const [own, other] = [network.transport('a'), network.transport('b')]
  for (const transport of [own, other]) {
    await transport.start()
    t.teardown(() => transport.stop())
  }
  await own.dial('/memory/b', signal)
  const offered = { size: 0 }
  const values = new Float32Array(LENGTH).fill(1)
  const modelAt = (transport: object) =>
    new RoundedModel({
      ...{ transport, clock: systemClock, random: random('sources'), run: 'run', parameters: {} },
      ...{ ranges: [{ offset: 0, length: LENGTH }], sum: { values, of: () => values }, telemetry: { record() {} } },
      async lend(into: Float32Array) {
        into.fill(offered.size)
        return { base: '0'.repeat(16), counts: {} }
      },
    } as never)
  await other.handle(SPARSE_PROTOCOL.id, async (channel, inner) => {
    await channel.receive(inner)
    await modelAt(other).answer(channel, inner)
  })
  const sourceAt = async (size: number) => {
    offered.size = size
    return (await modelAt(own).fetch(new Float32Array(LENGTH), ['b'], signal))?.source
  }
  t.deepEqual([await sourceAt(5), await sourceAt(20)], ['b', undefined])
})
