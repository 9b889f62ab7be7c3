import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { runExperiment } from '../../../../src/experiment/run-experiment.ts'
import { loadExperiment } from '../../../../src/experiment/specification/load-experiment.ts'
import { folderWith } from '../../../support/data-files.ts'
import { tinyText } from '../../../support/tiny-text.ts'

const RULE = 'export default { create: () => ({ mix() {} }) }\n'
const FILE = `name: small
question: Does the saved file repeat this?
seeds: 2
samples: 1
peers: 2
run:
  model: {layers: 1, width: 8, heads: 1, context: 8}
  data: {paths: [beside.txt], tokenizer: bytes}
  evaluation: {batches: 1}
  steps: 2
arms:
  - {name: gossip}
  - {name: rule.mjs, run: {averaging: {algorithm: module, module: rule.mjs}}}
`

test('the saved specification repeats the settings, seeds, data and rules that were run', async t => {
  const folder = folderWith({ 'small.yaml': FILE, 'rule.mjs': RULE, 'beside.txt': tinyText(4000) })
  const [first, again] = [folderWith({}), folderWith({})]
  const common = { parallel: 1, arms: ['gossip'] }
  await runExperiment(join(folder, 'small.yaml'), {
    ...common,
    directory: first,
    seeds: 1,
    set: { steps: 3, peers: 3 },
  })
  await writeFile(join(folder, 'rule.mjs'), 'edited')
  const saved = join(first, 'specification.yaml')
  await runExperiment(saved, { ...common, directory: again })
  for (const name of ['summary.csv', 'specification.yaml'])
    t.is(await readFile(join(again, name), 'utf8'), await readFile(join(first, name), 'utf8'))
  const { rule } = (await loadExperiment(saved)).treatments[1]!.candidates[0]!
  t.is(await readFile(rule!, 'utf8'), RULE)
})
