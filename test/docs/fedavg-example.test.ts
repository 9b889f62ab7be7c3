import test from 'ava'
import { runCell } from '../../src/experiment/cells/run-cell.ts'
import { parseExperiment } from '../../src/experiment/specification/experiment.ts'
import { blocksOf } from './pages.ts'

test("the guide's FedAvg example learns at its printed size", async t => {
  const { text } = blocksOf('docs/guides/experiments.md').find(({ marks }) => marks.file === 'skew.yaml')!
  const [fedAvg] = parseExperiment(text, 'skew.yaml').treatments
  const { samples } = await runCell(fedAvg!.candidates[0]!, { seed: 1, samples: 2, timeLimit: 3600 })
  const { accuracy } = samples.at(-1)!.metrics!
  t.true(accuracy! > 0.35, `accuracy ${accuracy}`)
})
