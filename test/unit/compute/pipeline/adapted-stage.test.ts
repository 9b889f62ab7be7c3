import test from 'ava'
import { passLimits } from '../../../../src/compute/pipeline/packed-passes.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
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

test.serial('a pass beyond what a stage computes at once trains the adapter of the unsplit model', async t => {
  const open = await setUp(t, 'prompted.jsonl', { batch: 48 })
  const [first, second] = [await open(0), await open(1)]
  first.stage!.pace!({ staleness: 0, inFlight: 1e9 })
  const { pass } = second.stage!
  let most = 0
  second.stage!.pass = (call, values, ...rest) => {
    if (call.trains) most = Math.max(most, values.length / 64)
    return pass.call(second.stage, call, values, ...rest)
  }
  const furthest = await deviation([first, second], await open())
  t.true(furthest < 1e-5, `${furthest}`)
  t.true(most > passLimits(100, 48).capacity, `${most}`)
})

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

test.serial("the report's passes are exact, and other validations only where they are its source", async t => {
  const exactness = async (file: 'text.txt' | 'examples.jsonl', answers?: number) => {
    const open = await setUp(t, file)
    const [first, second] = [await open(0), await open(1)]
    let last: boolean | undefined
    first.stage!.connect(second.stage!)
    second.stage!.connect({
      pass(call, ...rest) {
        last = call.isExact
        return first.stage!.pass(call, ...rest)
      },
    })
    await first.evaluate(signal, { answers })
    return last
  }
  const found = [await exactness('examples.jsonl', 2), await exactness('examples.jsonl'), await exactness('text.txt')]
  t.deepEqual(found, [true, false, true])
})

test.serial('too many stages, and a pass that does not say how it is packed, are refused', async t => {
  const open = await setUp(t, 'text.txt')
  await t.throwsAsync(open(0, { count: 3 }), { message: /at most 2, the layers of the base/ })
  const { stage } = await open(1)
  stage!.connect({ pass: async () => 0 })
  const values = sharedFloats(33 * 64)
  await t.throwsAsync(stage!.pass({ id: 'a', trains: false }, values, values, signal), { code: 'MESSAGE_INVALID' })
})
