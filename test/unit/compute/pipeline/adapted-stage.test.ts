import test from 'ava'
import { sharedFloats } from '../../../../src/core/parameters.ts'
import { deviation, setUp } from '../../../support/adapted-stages.ts'

const { signal } = new AbortController()

for (const file of ['text.txt', 'examples.jsonl'] as const) {
  test.serial(`on ${file}, two stages train the adapter of the unsplit model, one of them from disk`, async t => {
    const open = await setUp(t, file)
    const [first, second] = [await open(0), await open(1, { memory: 1e6 })]
    t.regex(second.description.memory!.summary, /read from disk.*recomputed/)
    const furthest = await deviation([first, second], await open())
    t.true(furthest < 1e-5, `${furthest}`)
  })
}

test.serial('of a batch of examples, only the trained rows travel to the head', async t => {
  const open = await setUp(t, 'examples.jsonl')
  const stages = [await open(0), await open(1)]
  const rows = [0, 0]
  let trained = 0
  for (const [i, { stage }] of stages.entries()) {
    stage!.connect({
      pass(call, values, ...rest) {
        rows[i]! += values.length / 64
        if (i === 0) trained += call.packing!.spans.reduce((sum, [start, end]) => sum + end - start, 0)
        return stages[1 - i]!.stage!.pass(call, values, ...rest)
      },
    })
  }
  await Promise.all(stages.map(stage => stage.run(1, () => {}, signal)))
  t.true(rows[1] === trained && trained < rows[0]!, `${rows}, ${trained}`)
})

test.serial('too many stages, and a pass that does not say how it is packed, are refused', async t => {
  const open = await setUp(t, 'text.txt')
  await t.throwsAsync(open(0, { count: 3 }), { message: /at most 2, the layers of the base/ })
  const { stage } = await open(1)
  stage!.connect({ pass: async () => 0 })
  const values = sharedFloats(33 * 64)
  await t.throwsAsync(stage!.pass({ id: 'a', trains: false }, values, values, signal), { code: 'MESSAGE_INVALID' })
})
