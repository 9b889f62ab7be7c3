import { join } from 'node:path'
import test from 'ava'
import { plainChat } from '../../../../src/compute/data/chat/chat-template.ts'
import { byteTokenizer } from '../../../../src/compute/data/tokenizers/byte-tokenizer.ts'
import { gpt } from '../../../../src/compute/models/gpt.ts'
import { createModel } from '../../../../src/compute/models/registry.ts'
import { buildTrainer } from '../../../../src/compute/trainer/build-trainer.ts'
import { random } from '../../../../src/core/math/random.ts'
import { sharedFloats } from '../../../../src/core/vectors/parameters.ts'
import { planGguf } from '../../../../src/pretrained/gguf/plan-gguf.ts'
import { writeGguf } from '../../../../src/pretrained/gguf/write-gguf.ts'
import type { LanguageModel } from '../../../../src/pretrained/language-model.ts'
import { retrainModel } from '../../../../src/tasks/shrink/retrain-model.ts'
import { waitLonger } from '../../../support/patient-clock.ts'
import { processFolder, tinyTextFile } from '../../../support/tiny-text.ts'
import { tinyTrainerConfig } from '../../../support/tiny-trainer.ts'

waitLonger() // for the last checkpoint
const folder = processFolder()
process.env.XDG_CACHE_HOME = join(folder, 'cache')
const text = tinyTextFile(folder)
const signal = new AbortController().signal
const settings = createModel.settings.parse({ kind: 'gpt', layers: 1, width: 32, heads: 2, context: 32 })

async function trainedModel(): Promise<LanguageModel> {
  const trainer = await buildTrainer(tinyTrainerConfig(text, { model: settings, batch: 16, steps: 200 }))
  await trainer.run(200, () => {}, signal)
  const parameters = trainer.allocate(trainer.layout.length)
  await trainer.snapshot(0, parameters)
  await trainer.close()
  const model = gpt({ ...settings, vocabulary: 256 } as Parameters<typeof gpt>[0])
  const memory = { layout: trainer.layout, parameters }
  return { name: 'tiny', settings, model, memory, tokenizer: byteTokenizer, chat: plainChat, begins: [], ends: [] }
}

test('a damaged model learns from the whole one, and goes on where it was interrupted', async t => {
  const whole = await trainedModel()
  const teacher = join(folder, 'whole.gguf')
  await writeGguf(teacher, await planGguf(whole, 'float32'), signal)
  const parameters = sharedFloats(whole.memory.parameters.length)
  parameters.set(whole.memory.parameters)
  const stream = random('damage')
  for (let i = 0; i < parameters.length; i++) parameters[i]! += 0.1 * stream.normal()
  const damaged = { ...whole, memory: { ...whole.memory, parameters } }

  const losses: number[] = []
  const interrupted = new AbortController()
  const onProgress = (step: number, loss: number) => {
    losses.push(loss)
    if (step === 10) interrupted.abort(new Error('enough'))
  }
  const init = { teacher, directory: join(folder, 'run'), steps: 60, data: { paths: [text] }, threads: 1, onProgress }
  const before = parameters.slice()
  await t.throwsAsync(retrainModel(damaged, init, interrupted.signal), { message: 'enough' })
  t.deepEqual(parameters, before)
  await retrainModel(damaged, init, signal)
  t.notDeepEqual(parameters, before)
  t.is(losses.length, 60)
  const [first, last] = [losses.slice(0, 5), losses.slice(-5)].map(
    some => some.reduce((sum, loss) => sum + loss, 0) / 5,
  )
  t.true(last! < first! - 0.3, `${first} -> ${last}`)
})
