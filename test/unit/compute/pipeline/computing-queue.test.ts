import test from 'ava'
import { ComputingQueue } from '../../../../src/compute/pipeline/computing-queue.ts'
import { VirtualTime } from '../../../../src/core/time/virtual-time.ts'

/** Every pass takes 10 ms. */
function slowQueue() {
  const time = new VirtualTime()
  const queue = new ComputingQueue(time, (_, task) => time.sleep(10).then(task))
  return { time, queue }
}

test('passes run one at a time: the head, then backward before forward, each in the order of arrival', async t => {
  const { time, queue } = slowQueue()
  const arrivals = [
    { at: 0, pass: 'forward', ends: 10 },
    { at: 1, pass: 'forward', ends: 60 },
    { at: 2, pass: 'forward', ends: 70 },
    { at: 3, pass: 'backward', ends: 30 },
    { at: 4, pass: 'backward', ends: 40 },
    { at: 5, pass: 'head', ends: 20 },
    { at: 35, pass: 'backward', ends: 50 },
    { at: 100, pass: 'forward', ends: 110 },
  ] as const
  const ran = arrivals.map(async ({ at, pass }) => {
    await time.sleep(at)
    return { at, pass, ends: await queue.run(pass, async () => time.now()) }
  })
  t.deepEqual(await time.run(Promise.all(ran)), [...arrivals])
  t.is(queue.busyMs, 80)
})

test('a pass that fails does not stop the next one', async t => {
  const { time, queue } = slowQueue()
  const failed = queue.run('forward', () => Promise.reject(new Error('broken')))
  const next = queue.run('forward', async () => 'done')
  await time.run(t.throwsAsync(failed, { message: 'broken' }))
  t.is(await time.run(next), 'done')
})
