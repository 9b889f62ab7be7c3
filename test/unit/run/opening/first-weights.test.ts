import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { openFirstWeights } from '../../../../src/run/opening/first-weights.ts'
import { ggufFile } from '../../../support/gguf-file.ts'
import { llamaLayout, llamaSettings, parametersFor, tinyLlama } from '../../../support/tiny-gguf.ts'
import { processFolder } from '../../../support/tiny-text.ts'

const path = join(processFolder(), 'tiny.gguf')
writeFileSync(path, ggufFile(tinyLlama()))
const modelWith = (changes: object) => createModel.settings.parse({ kind: 'llama', ...llamaSettings, ...changes })

test('a GGUF file gives a run its first weights', async t => {
  const weights = await openFirstWeights(path, { model: modelWith({ context: 8 }) })
  const parameters = new Float32Array(llamaLayout.length)
  await weights.read(llamaLayout, parameters)
  t.deepEqual(parameters, parametersFor(llamaLayout))
})

test('a model that computes something else is refused, with the settings that fit', async t => {
  await t.throwsAsync(openFirstWeights(path, { model: modelWith({ rotaryBase: 10_000 }) }), {
    code: 'CHECKPOINT_INVALID',
    message: /made with rotaryBase 500, expected 10000; it fits model: \{"kind":"llama",/,
  })
})
