import test from 'ava'
import { MeasuringBudget, scoredExamples } from '../../../../../src/peer/training/report/measuring-budget.ts'
import { parseSpecification } from '../../../../../src/run/specification/parse.ts'

/** A run of 10,000 steps of a second, whose first validation took four. */
function site(trainer: object = {}, isOwnLoop = false) {
  const clock = { ms: 0, now: () => clock.ms }
  const plan = { computeMs: 0, stepMs: 1000, stepsPerRun: 10_000, done: 0, isOwnLoop }
  const budget = new MeasuringBudget({ trainer, clock, plan } as never, parseSpecification('steps: 10000'))
  budget.onFirst(4000)
  const step = (count: number, computeMs = 1000): void => {
    for (let i = 0; i < count; i++) {
      clock.ms += plan.stepMs
      plan.computeMs += computeMs
      plan.done += 1 / plan.stepsPerRun
      budget.onStep()
    }
  }
  return { clock, budget, step }
}

test('a measurement is not charged for the step or the other measurement that it waits for', t => {
  const { clock, budget, step } = site()
  const [first, second] = [budget.time(), budget.time()]
  step(1, 10)
  clock.ms += 4000
  t.is(first(), 4000)
  clock.ms += 3000
  t.is(second(), 3000)
})

test('waiting earns no time, except at a stage, whose validations wait too', t => {
  const affords = (trainer: object): boolean => {
    const { budget, step } = site(trainer)
    step(50, 100)
    return budget.affordsValidation(true)
  }
  t.deepEqual([affords({}), affords({ stage: {} })], [false, true])
})

test('a machine that sleeps during one validation goes on validating, but validations that stay slow are charged', t => {
  const { budget, step } = site()
  step(100)
  budget.charge('validations', 3_600_000)
  t.true(budget.affordsValidation(false))
  budget.charge('validations', 3_600_000)
  t.false(budget.affordsValidation(false))
})

test('a loop whose first validation compiled for long gets a second one', t => {
  const { budget, step } = site({}, true)
  budget.onFirst(3_600_000)
  step(1000)
  t.deepEqual([budget.affordsValidation(false), budget.affordsValidation(true)], [true, false])
})

test('candidates get ten seconds, and then half of the time', t => {
  const { budget, step } = site()
  step(1)
  for (const _ of [1, 2]) budget.charge('candidates', 4000)
  t.is(budget.candidatePauseMs, 0)
  budget.charge('candidates', 4000)
  t.is(Math.round(budget.candidatePauseMs), 18 * 2000 - 1000)
})

test('a short run scores a small validation file whole, and the least of a larger one', t => {
  const run = parseSpecification('{ steps: 60, batch: 4 }')
  t.deepEqual(
    [60, 65].map(held => scoredExamples(run, 100, held)),
    [60, 32],
  )
})
