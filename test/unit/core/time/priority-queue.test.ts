import test from 'ava'
import { random } from '../../../../src/core/math/random.ts'
import { PriorityQueue, type Queued } from '../../../../src/core/time/priority-queue.ts'

test('items are ordered by priority and sequence, also after removals from the middle', t => {
  const stream = random('items')
  const queue = new PriorityQueue<Queued>()
  const held: Queued[] = []
  let sequence = 0
  for (let round = 0; round < 3000; round++) {
    const action = stream.next()
    if (action < 0.6) {
      const item = { at: stream.integer(50), sequence: sequence++, place: -1 }
      held.push(item)
      queue.push(item)
    } else if (action < 0.8 && held.length > 0) {
      const [removed] = held.splice(stream.integer(held.length), 1)
      queue.remove(removed!)
      queue.remove(removed!) // once more does nothing
    } else {
      held.sort((a, b) => a.at - b.at || a.sequence - b.sequence)
      t.is(queue.pop(), held.shift())
    }
    t.is(queue.size, held.length)
  }
})
