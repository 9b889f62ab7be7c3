import test from 'ava'
import { noiseWarning } from '../../../../src/compute/privacy/noise-warning.ts'
import { planPrivacy } from '../../../../src/compute/privacy/privacy-plan.ts'
import type { PrivacyOptions } from '../../../../src/compute/privacy/privacy-settings.ts'

const warning = (examples: number, batch: number, options: PrivacyOptions = {}): string =>
  noiseWarning(planPrivacy(options, { examples, batch, steps: 100 }), 100) ?? ''

test('a small batch gets a warning, and the batch that it names gets none', t => {
  t.regex(warning(600, 4), /100 steps of 4 examples are too few for epsilon 8\. .* --batch 32 /)
  t.is(warning(600, 32), '')
})

test('small data gets a warning, and the number of examples that it names gets none', t => {
  for (const epsilon of [1, 8]) {
    const [, needed] = /100 examples are too few .* about (\d+)/.exec(warning(100, 64, { epsilon }))!
    t.is(warning(Number(needed), 64, { epsilon }), '')
  }
})

test('needless noise is named as the cause', t => {
  t.regex(warning(600, 64, { noise: 20 }), /noise=20 is more than epsilon 8 needs/)
})

test('a round without a budget asks for a larger one, and plans no steps of pure noise', t => {
  const run = { examples: 600, batch: 64, steps: 100 }
  const { rate, noise } = planPrivacy({}, run)
  const next = planPrivacy({}, { ...run, earlier: [{ rate, noise, steps: 100 }] })
  t.is(next.noise, noise)
  t.regex(noiseWarning(next, 100)!, /used up epsilon 8\. .* epsilon=12/)
})
