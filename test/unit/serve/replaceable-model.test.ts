import test from 'ava'
import OpenAI from 'openai'
import { random } from '../../../src/core/math/random.ts'
import { systemClock } from '../../../src/core/time/clock.ts'
import { ModelServer } from '../../../src/serve/model-server.ts'
import { ReplaceableModel } from '../../../src/serve/replaceable-model.ts'
import { servedModel } from '../../../src/serve/served-model.ts'
import { isClearlyWorse } from '../../../src/tasks/rounds/check-round.ts'
import { ScriptedGenerator } from '../../support/scripted-generator.ts'
import { tinyLanguageModel } from '../../support/served-model.ts'

test('an open request finishes on the old model, which is closed only then', async t => {
  const model = await tinyLanguageModel()
  const replaceable = new ReplaceableModel()
  const put = (round: number, text: string) => {
    const generator = Object.assign(new ScriptedGenerator(128), { text })
    const served = { ...servedModel(model, generator), version: { round, hash: String(round).repeat(64) } }
    return { generator, replaced: replaceable.replace(served, { [Symbol.asyncDispose]: () => generator.close() }) }
  }
  const old = put(1, 'ol|d').generator
  const server = new ModelServer({ clock: systemClock, models: replaceable.models, random: random(0) }, { port: 0 })
  t.teardown(() => server.stop())
  const client = new OpenAI({ baseURL: new URL('/v1', (await server.start()).url).href, apiKey: 'x', maxRetries: 0 })
  const ask = () => client.completions.create({ model: 'tiny', prompt: 'a', max_tokens: 9 })
  const reading = old.nextPrompt()
  const open = ask().then(answer => answer)
  await reading
  const { replaced } = put(2, 'new')
  t.like(await ask(), { choices: [{ text: 'new' }], system_fingerprint: 'round-2-222222222222' })
  t.true(old.isOpen)
  old.goOn()
  t.like(await open, { choices: [{ text: 'old' }], system_fingerprint: 'round-1-111111111111' })
  await replaced
  t.false(old.isOpen)
})

test('only a difference beyond noise keeps a model out of service', t => {
  const worse = (metric: 'validationLoss' | 'exactMatch', low: number, high: number, before: number) =>
    isClearlyWorse({ model: '', metric, mean: (low + high) / 2, low, high }, before)
  const losses = [
    [0.002, 0.004, 0.01],
    [0.1, 0.15, 2],
    [-0.1, 3, 1],
    [0.3, 0.5, 1],
  ] as const
  t.deepEqual(
    losses.map(([low, high, before]) => worse('validationLoss', low, high, before)),
    [false, false, false, true],
  )
  t.deepEqual([worse('exactMatch', -0.2, 0.01, 1), worse('exactMatch', -0.4, -0.1, 1)], [false, true])
})
