import { fileURLToPath } from 'node:url'
import test from 'ava'
import { loadExperiment } from '../../../../src/experiment/specification/load-experiment.ts'

const stored = (name: string): string =>
  fileURLToPath(new URL(`../../../fixtures/stored/59cbaf19/${name}`, import.meta.url))

test("`edition` is dropped from the experiment in a stored report, and refused in a user's file", async t => {
  const { text } = await loadExperiment(stored('edition/specification.yaml'))
  t.regex(text, /^name: edition\n/)
  await t.throwsAsync(loadExperiment(stored('edition.yaml')), { code: 'SPECIFICATION_INVALID', message: /`edition`/ })
})
