import test from 'ava'
import { MurmurError } from '../../../../src/core/errors.ts'
import { random } from '../../../../src/core/random.ts'
import { Reputation } from '../../../../src/core/reputation.ts'
import { VirtualTime } from '../../../../src/core/virtual-time.ts'
import { type ExchangeOutcome, zeroCounters } from '../../../../src/exchange/averager.ts'
import { Rounds } from '../../../../src/exchange/rounds/rounds.ts'
import { secureMean } from '../../../../src/exchange/secure/secure-mean.ts'
import { createLinks } from '../../../../src/network/simulation/links.ts'
import { simulatedNetwork } from '../../../../src/network/simulation/simulated-network.ts'

const LENGTH = 400
const IDS = ['a', 'b', 'c', 'd', 'e', 'f']
const never = new AbortController().signal

interface Averaged {
  id: string
  outcome: ExchangeOutcome
  values: Float32Array
}

/** Six peers average once. One of them is killed after it has sent some bytes, which the others notice later. */
async function average(victim: string, afterBytes: number, noticedMs: number): Promise<Averaged[]> {
  const time = new VirtualTime()
  const links = createLinks({ kind: 'uniform', latency: 5 }, IDS, random('links'))
  const network = simulatedNetwork({ time, random: random('network'), links })
  let live = IDS
  const peers = IDS.map((id, i) => {
    const transport = network.transport(id)
    const known = { reputation: new Reputation(time), recheck() {} }
    const components = { transport, clock: time, run: 'run', telemetry: { record() {} }, ...known }
    const rounds = new Rounds(
      { ...components, others: () => live.filter(other => other !== id) },
      { timeout: 60_000, longest: LENGTH, counters: zeroCounters() },
    )
    return { id, transport, rounds, values: new Float32Array(LENGTH).fill(i) }
  })
  const one = async ({ id, rounds, values }: (typeof peers)[number]): Promise<Averaged> => {
    let isSpent = false
    const onReveal = (): void => {
      isSpent = true
    }
    const mean = values.slice()
    const outcome = await rounds.runRound(async group => {
      mean.set(values)
      if (isSpent) throw new MurmurError({ code: 'TIMED_OUT', message: 'spent' })
      await secureMean(group, mean, {
        clock: time,
        masked: values.slice(),
        received: values.slice(),
        subject: 's',
        onReveal,
      })
      return 0
    }, never)
    return { id, outcome, values: outcome === 'ok' ? mean : values }
  }
  const main = async () => {
    for (const { transport, rounds } of peers) {
      await transport.start()
      await rounds.start()
    }
    if (afterBytes < Infinity) network.kill(victim, afterBytes)
    time.schedule(time.now() + noticedMs, () => {
      if (afterBytes < Infinity) live = IDS.filter(id => id !== victim)
    })
    const running = peers.map(one)
    return await Promise.all(running.filter((_, i) => IDS[i] !== victim || afterBytes === Infinity))
  }
  return await time.run(main())
}

const meanOf = (ids: readonly string[]) => ids.reduce((sum, id) => sum + IDS.indexOf(id), 0) / ids.length

test('a group has the mean, whichever member adds it up', async t => {
  for (const { outcome, values } of await average('c', Infinity, 0)) {
    t.is(outcome, 'ok')
    t.true(values.every(value => Math.abs(value - meanOf(IDS)) < 1e-5))
  }
})

test('wherever a member dies, the others have one mean, with its values or without', async t => {
  const rest = IDS.filter(id => id !== 'c')
  const found = new Set<string>()
  for (const afterBytes of [0, 300, 1200, 1600, 2000, 2500, 3200, 3500]) {
    for (const { outcome, values } of await average('c', afterBytes, 20_000)) {
      t.is(outcome, 'ok', `after ${afterBytes} bytes`)
      found.add(`${afterBytes} ${values[0]!.toFixed(3)}`)
      t.true(
        [meanOf(IDS), meanOf(rest)].some(mean => Math.abs(values[0]! - mean) < 1e-5),
        `${values[0]}`,
      )
    }
  }
  t.is(found.size, 8, 'all have the same')
  t.log([...found].join(', '))
})

test('if the member that adds up dies, the others learn whether somebody may know the sum', async t => {
  const rest = IDS.filter(id => id !== 'b')
  for (const { values } of await average('b', 1000, 20_000)) t.true(Math.abs(values[0]! - meanOf(rest)) < 1e-5)
  for (const { id, outcome, values } of await average('b', 3200, 20_000)) {
    t.is(outcome, 'timed-out')
    t.is(values[0], IDS.indexOf(id), 'it keeps its own')
  }
})
