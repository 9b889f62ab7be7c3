import test from 'ava'
import { continuationText, epochsText, exposureText, shareText } from '../../../../src/cli/results/start-notes.ts'
import type { Trainer } from '../../../../src/compute/trainer/trainer.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

test('a peer that trains on a part of the data names the part and how to use all', t => {
  const start = { partition: 1, dataShare: 0.2251 }
  t.is(
    shareText(start, parseSpecification('data: {validation: 0.2}')),
    'Training on 23% of the text: partition 2 of 4; a run started with --set data.partitions=1 uses 80%',
  )
  t.is(shareText({ ...start, dataShare: 0.8 }, parseSpecification('data: {validation: 0.2}')), undefined)
  t.is(shareText(start, parseSpecification('data: {partitions: 1}')), undefined)
})

test('a site learns that the hosts of a split model can recover its text, and a host is not told otherwise', t => {
  const staged = parseSpecification('stages: 2')
  t.regex(exposureText({ dataShare: 0.9 }, staged)!, /other stages receive .* activations .* recover its text/)
  t.regex(exposureText({ dataShare: 0.9 }, parseSpecification('slices: 2'))!, /other slices/)
  t.is(exposureText({ dataShare: 0 }, staged), undefined)
  t.is(exposureText({ dataShare: 0.9 }, parseSpecification('')), undefined)
  t.regex(shareText({ partition: 0, dataShare: 0 }, staged)!, /can reveal their text/)
})

test('a continued run does not pass earlier steps off as epochs of its data', t => {
  const start = { trainer: { description: { epochSteps: 36 } } as Trainer, resumedStep: 100 }
  const run = parseSpecification(`{base: a/b, steps: 108, parent: ${'a'.repeat(32)}}`)
  t.regex(epochsText(start, run)!, /3 epochs.*but 100 were made before.*--round 2/)
})

test('only a continued run that others can join mentions them', t => {
  const continuation = { run: 'r', step: 5, changes: [{ key: 'steps', from: 5, to: 9 }] }
  t.is(continuationText(continuation, false), 'Continuing run r from step 5 with steps 5 -> 9')
  t.regex(continuationText(continuation, true), /steps 5 -> 9\n.*join again/)
})
