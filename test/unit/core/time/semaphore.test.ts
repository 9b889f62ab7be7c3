import { setImmediate as settled } from 'node:timers/promises'
import test from 'ava'
import { Semaphore } from '../../../../src/core/time/semaphore.ts'

test('the number of running tasks is limited, in the order of their calls, and cancelled or failed tasks free their place', async t => {
  const places = new Semaphore(2)
  const here = new AbortController()
  const gone = new AbortController()
  const begun: number[] = []
  const ends = Array.from({ length: 5 }, () => Promise.withResolvers<void>())
  const running = ends.map(({ promise }, i) =>
    places.run(
      () => {
        begun.push(i)
        return promise
      },
      (i === 2 ? gone : here).signal,
    ),
  )
  t.deepEqual(begun, [0, 1])
  gone.abort(new Error('gone'))
  await t.throwsAsync(running[2]!, { message: 'gone' })
  ends[1]!.reject(new Error('failed'))
  await t.throwsAsync(running[1]!, { message: 'failed' })
  await settled()
  t.deepEqual(begun, [0, 1, 3])
  ends[0]!.resolve()
  await running[0]
  await settled()
  t.deepEqual(begun, [0, 1, 3, 4])
  for (const { resolve } of ends) resolve()
  await Promise.all([running[3], running[4]])
  await places.run(async () => t.pass())
})

test('an acquired place is kept until it is freed', async t => {
  const lock = new Semaphore(1)
  const release = await lock.acquire()
  let begun = false
  const waiting = lock.run(async () => {
    begun = true
  })
  await settled()
  t.false(begun)
  release()
  await waiting
  t.true(begun)
})
