import test from 'ava'
import { Reputation } from '../../../../src/core/mesh/reputation.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'
import { HostChoice } from '../../../../src/exchange/calls/host-choice.ts'

/** Hosts whose calls take so many milliseconds, which a test may change. */
function hosts(durations: Record<string, number>) {
  const time = new VirtualTime()
  const choice = new HostChoice({ clock: time, reputation: new Reputation(time) })
  const refusing = new Set<string>()
  const call = async () => {
    const peer = choice.choose(Object.keys(durations))!
    const since = choice.begin(peer)
    await time.sleep(durations[peer]!)
    if (refusing.has(peer)) choice.refuse(peer, since)
    else choice.succeed(peer, since)
    return peer
  }
  const inTurn = async (count: number) => {
    const called = []
    for (let i = 0; i < count; i++) called.push(await time.run(call()))
    return called.join('')
  }
  const atOnce = async (length: number) => (await time.run(Promise.all(Array.from({ length }, call)))).join('')
  return { time, inTurn, atOnce, refusing }
}

test('a call goes where it ends first, behind those under way', async t => {
  const { atOnce } = hosts({ a: 250, b: 100 })
  t.is(await atOnce(2), 'ab')
  t.is(await atOnce(6), 'bbabba')
})

test('a slow host gets one call after a while, and that call alone says how fast it is now', async t => {
  const durations = { a: 100, b: 1000 }
  const { inTurn, atOnce } = hosts(durations)
  await atOnce(2)
  durations.b = 50
  t.notRegex(await inTurn(401), /b/)
  t.is(await atOnce(3), 'baa')
  t.is(await inTurn(3), 'bbb')
})

test('trying slow hosts takes at most a twentieth of the time, however many they are', async t => {
  const { time, inTurn, atOnce } = hosts({ a: 100, b: 300, c: 300, d: 500, e: 500 })
  await atOnce(5)
  const start = time.now()
  const fast = (await inTurn(1000)).match(/a/g)!.length
  const share = 1 - (100 * fast) / (time.now() - start)
  t.log(`${share.toFixed(3)} of the time`)
  t.true(share > 0 && share <= 0.05)
})

test('a host that refuses its trials late gets no more of the time', async t => {
  const durations = { a: 100, b: 200 }
  const { time, inTurn, atOnce, refusing } = hosts(durations)
  await atOnce(2)
  durations.b = 9000
  refusing.add('b')
  const start = time.now()
  const fast = (await inTurn(5000)).match(/a/g)!.length
  t.true((100 * fast) / (time.now() - start) >= 0.95)
})
