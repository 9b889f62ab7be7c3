import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { zeroCounters } from '../../../../src/exchange/averager.ts'
import { wireFormat } from '../../../../src/exchange/compression/wire-format.ts'
import { Rounds } from '../../../../src/exchange/rounds/rounds.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'

test('a member that stops after its last round lets a slower one finish, and is not accused', async t => {
  const time = new VirtualTime()
  const links = createLinks({ kind: 'uniform', latency: 5 }, ['a', 'b'], random('links'))
  const network = simulatedNetwork({ time, random: random('network'), links })
  const events: TelemetryEvent[] = []
  const member = async (id: string, other: string, busyMs: number) => {
    const transport = network.transport(id)
    const known = { reputation: new Reputation(time), recheck() {}, others: () => [other] }
    const rounds = new Rounds(
      { transport, clock: time, run: 'run', telemetry: { record: event => void events.push(event) }, ...known },
      { timeout: 30_000, longest: 4, counters: zeroCounters() },
    )
    await transport.start()
    await rounds.start()
    const swap = () =>
      rounds.runRound(async group => {
        await group.send(other, 'x', new Float32Array(4), wireFormat('float32'))
        await time.sleep(busyMs)
        await group.receive(other, 'x', new Float32Array(4), wireFormat('float32'))
        return 0
      }, new AbortController().signal)
    return { swap, stop: () => rounds.stop() }
  }
  const main = async () => {
    const [a, b] = [await member('a', 'b', 0), await member('b', 'a', 200)]
    t.deepEqual(await Promise.all([a.swap().finally(a.stop), b.swap()]), ['ok', 'ok'])
    t.is(await b.swap(), 'no-partner')
  }
  await time.run(main())
  t.true(time.now() < 10_000)
  t.false(events.some(({ type }) => type === 'warning'))
})
