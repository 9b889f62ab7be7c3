import test from 'ava'
import { ARMS, armLegend, armTables, compareArms } from '../../../../src/tasks/compare/arm-comparison.ts'

/** Right answers of base, alone, together and personal. */
function verdict(
  right: number[],
  losses = [1, 1, 1, 1],
  examples = 40,
  hasExpert = false,
  aloneStart?: string,
): string {
  const scores = ARMS.map((arm, i) => {
    const each = Array.from({ length: examples }, (_, n) => ({ loss: losses[i], isExact: n < right[i]! }))
    return [arm, { each, examples, tokens: examples, answers: [] }]
  })
  const about = { site: 'a', skipped: 0, notes: [], hasExpert, aloneStart }
  const { recommended, advice } = compareArms(Object.fromEntries(scores), about)
  return `${recommended}: ${advice}`
}

test('the advice follows clear differences in the answers, and only then the loss', t => {
  t.regex(verdict([0, 20, 35, 36]), /^together: Joining paid/)
  t.regex(verdict([0, 20, 2, 36]), /^personal: Joining paid.* made more steps/)
  t.regex(verdict([0, 36, 2, 20]), /^alone: Joining did not pay/)
  t.regex(verdict([0, 36, 2, 36]), /"together" is worse/)
  t.regex(verdict([36, 20, 20, 20]), /^base/)
  t.regex(verdict([0, 30, 30, 30], [9, 2, 1, 1]), /paid.*loss only/)
  t.regex(verdict([0, 31, 30, 30], [9, 2, 1, 1]), /no clear gain/)
  t.regex(verdict([0, 40, 40, 40], [9, 0.002, 0.001, 0.001]), /no clear gain/)
  t.regex(verdict([0, 0, 9, 9], undefined, 9), /^null: Too few/)
})

test('the advice names `adapter.expert` where the joint model is clearly worse than alone, and the run lacks experts', t => {
  for (const personal of [20, 36, 40]) t.regex(verdict([0, 36, 2, personal]), /--set adapter\.expert=true/)
  t.notRegex(verdict([0, 36, 2, 20], undefined, 40, true), /adapter\.expert/)
  t.notRegex(verdict([0, 31, 30, 30]), /adapter\.expert/)
  t.notRegex(verdict([0, 9, 0, 0], undefined, 9), /adapter\.expert/)
})

test('in a later round, the legend and the advice say what "alone" began with', t => {
  const aloneStart = 'the model of round 1'
  t.regex(armLegend({ aloneStart }), /^Alone began with the model of round 1, /)
  t.regex(verdict([0, 30, 30, 30], undefined, 40, false, aloneStart), /no clear gain.*since the model of round 1/)
  t.notRegex(armLegend({}) + verdict([0, 30, 30, 30]), /began/)
})

test('documents have no exact match', t => {
  const scores = {
    loss: 1,
    metrics: { exactMatch: 0 },
    each: [{ loss: 1, isExact: false }],
    examples: 1,
    tokens: 1,
    answers: [],
  }
  for (const documents of [true, false]) {
    const all = Object.fromEntries(ARMS.map((arm): unknown[] => [arm, scores]))
    const tables = armTables(compareArms(all, { site: 'a', skipped: 0, notes: [], documents }))
    t.is(JSON.stringify(tables).includes('exact match'), !documents)
  }
})
