import { once } from 'node:events'
import test from 'ava'
import { LinkAnswers } from '../../../../src/compute/trainer/shard-port.ts'
import { createArena } from '../../../../src/core/arena.ts'

test('when the thread of a trainer ends, so do its calls of other peers', async t => {
  const arena = createArena()
  const place = arena.locate(arena.floats(1))
  const replies: object[] = []
  const answers = new LinkAnswers({ postMessage: reply => replies.push(reply) }, arena)
  const called = Promise.withResolvers<AbortSignal>()
  answers.next = {
    async pass(_call, _values, _answer, signal) {
      called.resolve(signal)
      await once(signal, 'abort')
      throw signal.reason
    },
  }
  const call = { id: 'micro-batch', trains: true }
  answers.receive({ type: 'hand-over', id: 1, call, values: place, answer: place })
  const signal = await called.promise
  answers.end()
  t.true(signal.aborted)
})
