import test from 'ava'
import { memoryNeeds } from '../../../../src/compute/blockwise/memory-needs.ts'
import { chooseStrategy, describeStrategy, prepareBase } from '../../../../src/compute/blockwise/prepare-base.ts'
import { adaptedOnDisk } from '../../../support/blockwise.ts'

const tensors = ['F16', 'Q4_0', 'Q4_0'].map((format, i) => ({ name: `${i}`, format, float32: 100, stored: 20 }))
const needs = { working: 10, activations: 200, expanded: 100, readAhead: 20, tensors }

test('with less room it keeps the base quantised, then recomputes, then reads from disk', t => {
  const chosen = [510, 509, 369, 169, 0].map(room => {
    const strategy = chooseStrategy(needs, room)
    return [strategy.bytes, describeStrategy(strategy, needs)]
  })
  t.deepEqual(chosen, [
    [510, 'base in float32 (300 B), activations kept'],
    [370, 'base in Q4_0 (60 B), activations kept'],
    [170, 'base in Q4_0 (60 B), activations recomputed'],
    [150, 'base in Q4_0 (40 B of 60 B read from disk), activations recomputed'],
    [130, 'base in Q4_0 (60 B of 60 B read from disk), activations recomputed'],
  ])
})

const pass = (time: number) => ({ shapes: [{ rows: 1, time, packed: false }], tapes: 1 })

test.serial('the activations of long rows grow with their length, not with its square', async t => {
  const { model } = await adaptedOnDisk({ inner: 24, context: 2048, window: 100, globalLayers: [1] })
  const kept = async (time: number) =>
    (await memoryNeeds(model.frozen, { parts: model.parts, ...pass(time) })).activations
  t.is(await kept(2048), 2 * (await kept(1024)))
})

test.serial('a limit that cannot be kept gives a warning, and a machine that is too small an error', async t => {
  const { model } = await adaptedOnDisk({ inner: 24 })
  const init = { parts: model.parts, ...pass(32), reservedBytes: 0 }
  t.like(await prepareBase(model, init), { recomputes: false, warning: undefined })
  t.regex((await prepareBase(model, { ...init, memory: 1e6 })).warning!, /more than --memory 1 MB/)
  await t.throwsAsync(prepareBase(model, { ...init, reservedBytes: 1e15 }), { code: 'USAGE', message: /at least 1 PB/ })
})
