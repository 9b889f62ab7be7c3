import test from 'ava'
import type { BatchSource } from '../../../../src/compute/data/batches.ts'
import { PreparedBatches } from '../../../../src/compute/data/prepared-batches.ts'

/** Counts from 1 in one array, and cannot read its fourth batch. */
function counting(): BatchSource {
  const x = new Int32Array(1)
  let position = 0
  return {
    next() {
      if (position === 3) throw new Error('unreadable')
      return { x: x.fill(++position) }
    },
    save: () => [position, 0, 0, 0],
    restore([saved]) {
      position = saved
    },
    close() {},
  }
}

test('a prepared batch changes neither the present one, nor the order, nor the saved position', t => {
  const batches = new PreparedBatches(counting())
  const first = batches.next()
  batches.prepare()
  batches.prepare()
  const position = batches.save()
  t.deepEqual([first.x![0], position[0], batches.next().x![0]], [1, 1, 2])
  batches.prepare()
  batches.restore(position)
  t.is(batches.next().x![0], 2)
})

test('a batch that cannot be read fails its own step', t => {
  const batches = new PreparedBatches(counting())
  batches.restore([3, 0, 0, 0])
  batches.prepare()
  t.throws(() => batches.next(), { message: 'unreadable' })
})
