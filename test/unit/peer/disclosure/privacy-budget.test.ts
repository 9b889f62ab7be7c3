import test from 'ava'
import { epsilonOf, type PrivateSteps, totalDivergences } from '../../../../src/compute/privacy/accountant.ts'
import { planPrivacy } from '../../../../src/compute/privacy/privacy-plan.ts'
import { PrivacyBudget } from '../../../../src/peer/disclosure/privacy-budget.ts'

const plan = planPrivacy({ epsilon: 2, noise: 1 }, { examples: 2000, batch: 20, steps: 1000 })
const { rate, noise, delta, epsilon } = plan

/** Makes steps until nothing is left. @returns their number, and what was written down at last */
async function spendAll(before: readonly PrivateSteps[]): Promise<{ steps: number; spent: readonly PrivateSteps[] }> {
  let spent = before
  const write = async (written: readonly PrivateSteps[]) => {
    spent = written
  }
  const budget = new PrivacyBudget(plan, { spent: before, write })
  let steps = 0
  for (let left = await budget.reserve(); left > 0; left = await budget.reserve()) {
    for (; left > 0; left--) {
      budget.onStep()
      steps++
    }
  }
  await budget.close()
  return { steps, spent }
}

test('the last step is the last that the budget allows', async t => {
  const { steps, spent } = await spendAll([])
  t.deepEqual(spent, [{ rate, noise, steps }])
  const cost = (count: number) => epsilonOf(totalDivergences([{ rate, noise, steps: count }]), delta)
  t.true(cost(steps) <= epsilon && cost(steps + 1) > epsilon)
})

test('steps of earlier sessions count, also those with other settings', async t => {
  const { steps: all } = await spendAll([])
  const same = await spendAll([{ rate, noise, steps: 100 }])
  t.is(same.steps, all - 100)
  t.deepEqual(same.spent, [{ rate, noise, steps: all }])
  const earlier = { rate, noise: 0.8, steps: 100 }
  const other = await spendAll([earlier])
  t.true(other.steps < all - 100)
  t.deepEqual(other.spent, [earlier, { rate, noise, steps: other.steps }])
})

test('with large batches, a crash costs the budget of about half an epoch', async t => {
  const large = planPrivacy({}, { examples: 600, batch: 64, steps: 100 })
  t.is(await new PrivacyBudget(large, { spent: [], write: async () => {} }).reserve(), 5)
})
