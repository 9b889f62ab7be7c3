import test from 'ava'
import { trainLoops, type VirtualLoop } from '../../../../support/virtual-loops.ts'

/** The loop has 60 steps, and could make two of them while its parameters are read. */
const slowToRead: VirtualLoop['wrap'] = (loop, clock) => ({
  ...loop,
  async read(offset, into) {
    await loop.read(offset, into)
    await clock.sleep(1000)
  },
})

// With partners, `sparse` saves its own copy of the common model, and does not read the loop.
for (const [algorithm, others] of Object.entries<Record<string, VirtualLoop>>({ pairwise: { b: {} }, sparse: {} }))
  test(`${algorithm}: a checkpoint's progress is that of its step, however long the copy takes`, async t => {
    const settings = { 'averaging.algorithm': algorithm, 'checkpoint.every': 10 }
    const { checkpoints } = await trainLoops({ a: { wrap: slowToRead }, ...others }, settings)
    const steps = checkpoints.a!.map(({ step }) => step)
    t.true(steps.length > 5)
    // A rollback goes on from the version's share of the run, and a resumed loop from the plan's.
    const stepsAt = (done: number | undefined) => Math.round(60 * done!)
    t.deepEqual(
      checkpoints.a!.map(({ progress }) => [stepsAt(progress?.modelVersion?.done), stepsAt(progress?.done)]),
      steps.map(step => [step, step]),
    )
  })
