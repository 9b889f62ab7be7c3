import { epsilonOf, totalDivergences } from '../../src/compute/privacy/accountant.ts'
import { planPrivacy } from '../../src/compute/privacy/privacy-plan.ts'
import { runPython, withPython } from '../support/references.ts'

const runs = [
  { epsilon: 8, examples: 1182, batch: 64, steps: 30 },
  { epsilon: 8, examples: 600, batch: 4, steps: 100 },
  { epsilon: 3, examples: 50, batch: 50, steps: 100 },
  { epsilon: 1, examples: 10_000, batch: 64, steps: 500 },
]

withPython("epsilon equals that of Opacus's Rényi accountant, and its tighter PRV accountant finds less", async t => {
  const ledgers = runs.map(({ epsilon, ...run }) => {
    const { rate, noise, delta } = planPrivacy({ epsilon }, run)
    return { spent: [{ rate, noise, steps: run.steps }], delta }
  })
  ledgers.push({ spent: ledgers.flatMap(({ spent }) => spent), delta: 1e-5 })
  const theirs = await runPython<{ rdp: number; prv: number }[]>('opacus_epsilon.py', ledgers)
  for (const [i, { spent, delta }] of ledgers.entries()) {
    const ours = epsilonOf(totalDivergences(spent), delta)
    const { rdp, prv } = theirs[i]!
    t.log(JSON.stringify({ ours, rdp, prv }))
    t.true(Math.abs(ours - rdp) < 1e-6)
    t.true(prv <= ours)
  }
})
