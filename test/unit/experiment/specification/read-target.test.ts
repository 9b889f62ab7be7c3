import test from 'ava'
import { targetOf } from '../../../../src/experiment/score.ts'
import { experimentOf } from '../../../support/small-experiments.ts'

function read(keys: object): string {
  const experiment = experimentOf({ measure: 'accuracy', ...keys })
  const { target, targetScore } = targetOf(experiment)
  return `${targetScore?.name ?? 'loss'} ${target}`
}

test('a plain number is in the measured score, unless it can only be a loss', t => {
  t.is(read({ target: 0.7 }), 'accuracy 0.7')
  t.is(read({ target: 3, command: 'x', run: { steps: 1 } }), 'accuracy 3')
  t.is(read({ target: 3, measure: 'f1' }), 'f1 3')
  t.is(read({ target: 1.5 }), 'loss 1.5')
  t.is(read({ target: 1.5, measure: 'accuracy at equal time' }), 'loss 1.5')
})

test('a mapping or a cost says which score is meant', t => {
  t.is(read({ target: { loss: 0.7 } }), 'loss 0.7')
  t.is(read({ target: { accuracy: 0.7 } }), 'accuracy 0.7')
  t.is(read({ target: 0.7, measure: 'time to target accuracy' }), 'accuracy 0.7')
  t.is(read({ target: 0.7, measure: 'time to target' }), 'loss 0.7')
})

test('a target that fits no reading is refused', t => {
  for (const keys of [{}, { measure: 'rounds to target accuracy' }, { target: { accuracy: 97 } }])
    t.throws(() => read({ target: 97, ...keys }), { message: /`target` to be an accuracy/ })
  for (const target of [{}, { f1: 0.5 }, { loss: 1, accuracy: 0.5 }])
    t.throws(() => read({ target }), { message: /one for accuracy or loss/ })
})
