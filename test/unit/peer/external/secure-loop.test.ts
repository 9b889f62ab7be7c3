import test from 'ava'
import { overridesOf } from '../../../../src/cli/options/setting-options.ts'
import type { PeerTrainer } from '../../../../src/compute/trainer/trainer.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { ExternalHost } from '../../../../src/peer/external/external-host.ts'
import { externalSpecification } from '../../../../src/peer/external/external-specification.ts'
import type { ExternalTrainer } from '../../../../src/peer/external/external-trainer.ts'
import { matchTensors } from '../../../../src/peer/external/match-tensors.ts'
import { MemoryNeed } from '../../../../src/peer/external/memory-need.ts'
import { layoutOfList, tensorListSchema } from '../../../../src/peer/external/tensor-list.ts'
import { SitePlan } from '../../../../src/peer/sites/site-plan.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

test("readers never see a loop's own statistics, and a step without a sum keeps nothing of its batch", async t => {
  const values = Float32Array.of(0, 10)
  const [stop, shown, applied] = [new AbortController(), [] as number[], [] as number[]]
  const loop: ExternalTrainer = {
    tensors: [
      { name: 'weight', shape: [1], role: 'trained' },
      { name: 'mean', shape: [1], role: 'statistic' },
    ],
    read: (offset, into) => into.set(values.subarray(offset, offset + into.length)),
    write: (offset, given) => values.set(given, offset),
    add: (offset, delta) =>
      values.set(
        delta.map((value, i) => value + values[offset + i]!),
        offset,
      ),
    async run({ averageGradient }) {
      for (let step = 0; step < 3; step++) {
        values[1]! += 8
        shown.push((await host.save()).parameters[layout.tensors[1]!.offset]!)
        if (step === 2) stop.abort()
        const gradient = Float32Array.of(4, 0)
        await averageGradient!(gradient)
        applied.push(gradient[0]!)
      }
    },
  }
  const specification = externalSpecification(loop, { 'averaging.algorithm': 'all-reduce', 'averaging.secure': true })
  const layout = layoutOfList(tensorListSchema.parse(loop), specification)
  const need = new MemoryNeed({ record() {} }, { specification, layout, free: { memory: 1e12, disk: 1e12 } })
  const host = new ExternalHost(
    { ...specification, trainer: loop, clock: systemClock, need, scratch: sharedFloats, averagesGradients: true },
    { layout, spans: matchTensors(layout, loop) },
  )
  await host.statistics!.start()
  // The first sum fails, and in the second three other sites add zeros.
  await host.run(
    3,
    () => {},
    stop.signal,
    async gradient => gradient.set(gradient.map(value => applied.length && value / 4)),
  )
  t.deepEqual(
    [shown, applied],
    [
      [10, 10, 12],
      [0, 1, 0],
    ],
  )
})

test('--secure chooses summed gradients, and no other setting turns its masks off', t => {
  const averagingOf = (key: string, value: string) =>
    parseSpecification('', { overrides: overridesOf({ secure: true, set: [{ key, value, from: '--set' }] }) }).averaging
  t.like(averagingOf('averaging.secure', 'false'), { algorithm: 'all-reduce', compressor: 'powersgd', secure: true })
  t.throws(() => averagingOf('averaging.algorithm', 'moshpit'), { message: /for masks, write/ })
  t.like(averagingOf('averaging.rank', '4'), { rank: 4, secure: true })
  for (const [key, value] of [
    ['algorithm', 'sparse'],
    ['compressor', 'top-k'],
    ['codec', 'int8'],
  ] as const)
    t.log(t.throws(() => averagingOf(`averaging.${key}`, value), { code: 'SPECIFICATION_INVALID' }).message)
})

test('private and other sites plan equally many secure steps', t => {
  const run = parseSpecification(
    '{steps: 10, batch: 4, sites: {epochs: 1}, averaging: {algorithm: all-reduce, secure: true}}',
  )
  for (const privacy of [undefined, {}]) {
    const trainer = { description: { examples: 40, privacy } } as PeerTrainer
    const plan = new SitePlan({ trainer, clock: systemClock, step: () => 0, swarmTokens: () => 0 }, run)
    plan.fit([80])
    t.is(plan.steps, 20)
  }
})
