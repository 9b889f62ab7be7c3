import test from 'ava'
import { silentTelemetry } from '../../../../src/core/events/telemetry.ts'
import { random } from '../../../../src/core/math/random.ts'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { zeroCounters } from '../../../../src/exchange/averager.ts'
import { wireFormat } from '../../../../src/exchange/compression/wire-format.ts'
import type { PeerGroup } from '../../../../src/exchange/rounds/peer-group.ts'
import { Rounds } from '../../../../src/exchange/rounds/rounds.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'

const { signal } = new AbortController()
const MESSAGE = [new Float32Array(4), wireFormat('float32')] as const

/** Two members with one view, which a test may change. */
async function pair() {
  const time = new VirtualTime()
  const links = createLinks({ kind: 'uniform', latency: 5 }, ['a', 'b'], random('links'))
  const network = simulatedNetwork({ time, random: random('network'), links })
  const view = new Set('ab')
  const member = async (id: string) => {
    const transport = network.transport(id)
    const others = () => [...view].filter(peer => peer !== id)
    const rounds = new Rounds(
      {
        transport,
        clock: time,
        run: 'run',
        telemetry: silentTelemetry,
        reputation: new Reputation(time),
        recheck() {},
        others,
      },
      { timeout: 30_000, longest: 4, counters: zeroCounters() },
    )
    await transport.start()
    await rounds.start()
    return rounds
  }
  const [a, b] = await time.run(Promise.all([member('a'), member('b')]))
  const send = async (group: PeerGroup): Promise<number> => {
    for (const part of 'xyz') await group.send('b', part, ...MESSAGE)
    return 0
  }
  /** @returns the rounds that b attempts, if it pauses before each message, and its outcome */
  const receive = async (pauseMs: number) => {
    const attempted: number[] = []
    const outcome = await b.runRound(async group => {
      attempted.push(group.round)
      for (const part of 'xyz') await time.sleep(pauseMs).then(() => group.receive('a', part, ...MESSAGE))
      return 0
    }, signal)
    return [...attempted, outcome]
  }
  return { time, view, a, b, send, receive }
}

test('a member that drains leaves the view only when a slower one is through', async t => {
  const { time, view, a, send, receive } = await pair()
  const left = a
    .runRound(send, signal)
    .then(() => a.drain(signal))
    .then(() => view.delete('a'))
  const [received] = await time.run(Promise.all([receive(3000), left]))
  t.deepEqual(received, [1, 'ok'])
  t.true(time.now() < 10_000)
})

test('draining ends when the slower member is gone, or at the timeout', async t => {
  for (const [goneAt, seconds] of [
    [3000, 3],
    [Infinity, 30],
  ] as const) {
    const { time, view, a, send } = await pair()
    time.schedule(goneAt, () => view.delete('b'))
    await time.run(a.runRound(send, signal).then(() => a.drain(signal)))
    t.is(Math.round(time.now() / 1000), seconds)
  }
})

test('a newcomer does not end a round that a member has completed', async t => {
  const { time, view, a, send, receive } = await pair()
  time.schedule(1500, () => view.add('c'))
  void a.runRound(send, signal)
  t.deepEqual(await time.run(receive(1000)), [1, 'ok'])
})

test("a failure of the next round does not take back the last one's messages", async t => {
  const { time, a, send, receive } = await pair()
  const failure = () => time.sleep(100).then(() => Promise.reject(new Error('broken')))
  const fail = (group: PeerGroup) => group.all([send(group), failure()]).then(() => 0)
  void a.runRound(send, signal).then(() => a.runRound(fail, signal))
  t.deepEqual(await time.run(receive(1000)), [1, 'ok'])
})

test('a member of a large round finds out that the one it waits for has gone on', async t => {
  const { time, view, a, b } = await pair()
  for (const id of 'cdefghijklmnopqr') view.add(id)
  void a.runRound(async () => 0, signal)
  const wait = async (group: PeerGroup): Promise<number> => {
    if (group.round === 1) await group.receive('a', 'x', ...MESSAGE)
    return 0
  }
  t.is(await time.run(b.runRound(wait, signal)), 'ok')
  t.true(time.now() < 3000)
})
