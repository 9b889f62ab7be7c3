import test from 'ava'
import { exampleBatch, trainedTokens } from '../../../../src/compute/data/examples/example-batch.ts'
import type { Batch } from '../../../../src/compute/engine/engine.ts'
import { labelCheck } from '../../../../src/compute/trainer/foreign-labels.ts'
import { ValidationSet } from '../../../../src/compute/trainer/validation-set.ts'

const example = (label: number) => ({ tokens: [9, label, 0], trained: [false, true, true] })

test('the curve and the report share the measurements of one model', async t => {
  const examples = [1, 2, 1, 1, 2].map(example)
  let measured = 0
  const replica = {
    parameters: Float32Array.of(1),
    async evaluate(batch: Batch) {
      measured += batch.sizes!.length
      return {
        loss: 1,
        metrics: { accuracy: 0.5 },
        best: trainedTokens(batch)!.map(token => token && replica.parameters[0]),
      }
    },
  }
  const data = { validation: [exampleBatch(examples.slice(0, 2))], answers: examples.map(each => exampleBatch([each])) }
  const set = new ValidationSet({ ...data, replica, clock: { turn() {} } } as never, 4)
  for (const [model, exactMatch] of [
    [1, 0.6],
    [2, 0.4],
  ] as const) {
    replica.parameters[0] = model
    await set.evaluate({})
    t.like(await set.evaluate({ answers: 100 }), { count: 5, metrics: { exactMatch } })
    await set.evaluate({})
    t.is(measured, 5 * model)
  }
})

test("a GPU gets the report's examples in large batches, however small a validation is", async t => {
  const sizes: number[] = []
  const replica = {
    scoredTogether: 8,
    async evaluate(batch: Batch) {
      sizes.push(batch.sizes!.length)
      return { loss: 1, metrics: { accuracy: 1 }, best: trainedTokens(batch) }
    },
  }
  const answers = Array.from({ length: 12 }, () => exampleBatch([example(1)]))
  const set = new ValidationSet({ validation: answers.slice(0, 2), answers, replica, clock: { turn() {} } } as never, 4)
  t.like(await set.evaluate({ answers: 100 }), { count: 12, metrics: { exactMatch: 1 } })
  t.deepEqual(sizes, [2, 8, 4])
})

test('other spellings and wholesale renaming are found, but mistakes and chatting are not', t => {
  const words = ['', 'billing', 'lost_card', 'travel', 'Billing', 'lost card', 'shipping', 'trips']
  const labels = [1, 2, 3].flatMap(label => [label, label, label, label])
  const check = labelCheck({
    answers: labels.map(label => exampleBatch([example(label)])),
    answerText: tokens => tokens.map(token => words[token]).join(''),
  })!
  const found = (replaced: Record<number, number>, end = 0) =>
    check(labels.map(label => ({ answer: [label, 0], best: [replaced[label] ?? label, end] })))
  t.deepEqual(found({ 1: 4 }), { share: 1 / 3, areRespelled: true })
  t.like(found({ 2: 5 }), { areRespelled: true })
  t.deepEqual(found({ 1: 6, 3: 7 }), { share: 2 / 3, areRespelled: false })
  for (const harmless of [found({}), found({ 3: 6 }), found({ 1: 2, 2: 1 }), found({ 1: 6, 2: 6, 3: 6 }, 7)])
    t.is(harmless, undefined)
})
