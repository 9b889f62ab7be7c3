import { mkdtempSync, rmSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { madeOnce } from '../../../../src/core/files/made-once.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { frozenLock } from '../../../support/frozen-lock.ts'
import { processFolder } from '../../../support/tiny-text.ts'
import { virtualClock } from '../../../support/virtual-clock.ts'

const folder = processFolder()
/** Elsewhere a frozen process loses its lock, and each look waits for a renewal. */
const onLinux = process.platform === 'linux' ? test : test.skip

/** Looks for a file that another process makes, and counts how often. */
function waiter() {
  const clock = virtualClock()
  const path = join(mkdtempSync(join(folder, 'cache-')), 'file')
  const find = async () => undefined
  const state = { looks: 0, made: '', failure: undefined as unknown }
  const wait = () => {
    const onWaiting = () => void state.looks++
    madeOnce(clock, { path, find, make: async () => 'made', onWaiting }).then(
      made => {
        state.made = made
      },
      error => {
        state.failure = error
      },
    )
  }
  const isOver = () => state.made !== '' || state.failure !== undefined
  /** Lets time pass until the waiter has looked so often, or waits no more. */
  const look = async (times: number) => {
    while (state.looks < times && !isOver()) await clock.advance(200)
  }
  return { clock, path, find, state, wait, look }
}

onLinux('a process may take its time as long as it lives, and when it fails the next one makes the file', async t => {
  const { clock, path, find, state, wait, look } = waiter()
  const started = Promise.withResolvers<void>()
  const end = Promise.withResolvers<string>()
  const make = async () => {
    started.resolve()
    return await end.promise
  }
  const failing = t.throwsAsync(madeOnce(clock, { path, find, make }), { message: 'no peers' })
  await started.promise
  wait()
  await look(500)
  utimesSync(`${path}.lock`, 1, 1) // renewals follow the real clock
  await look(1000)
  t.like(state, { made: '', failure: undefined })
  end.reject(new Error('no peers'))
  await failing
  await look(Infinity)
  t.is(state.made, 'made')
})

test('a process that fails after losing its lock starts over', async t => {
  const { path, find } = waiter()
  let attempts = 0
  const make = async () => {
    if (++attempts > 1) return 'made'
    rmSync(`${path}.lock`)
    throw new Error('the partial file is gone')
  }
  t.is(await madeOnce(systemClock, { path, find, make }), 'made')
})

onLinux('a process that shows no life counts as stuck, unless this one was frozen too', async t => {
  const { clock, path, state, wait, look } = waiter()
  await frozenLock(`${path}.lock`)
  wait()
  await look(10)
  clock.standStill(600_000)
  await look(500)
  t.is(state.failure, undefined)
  await look(Infinity)
  t.like(state.failure, {
    code: 'TIMED_OUT',
    message: `Process ${process.pid} is making ${path} but has shown no sign of life for 120 seconds: stop it and start again`,
  })
})
