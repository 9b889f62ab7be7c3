import test from 'ava'
import { openGenerator } from '../../../../src/compute/decoder/open-generator.ts'
import { AdaptedGenerator } from '../../../../src/compute/generate/adapted-generator.ts'
import type { TokenGenerator } from '../../../../src/compute/generate/token-generator.ts'
import { promptParameter } from '../../../../src/compute/models/prompt-parameter.ts'
import { emptySoftPrompt, type SoftPrompt } from '../../../../src/compute/models/soft-prompt.ts'
import { random } from '../../../../src/core/math/random.ts'
import { randomLanguageModel } from '../../../support/random-language-model.ts'
import { relativeError } from '../../../support/relative-error.ts'

const { signal } = new AbortController()
const settings = { kind: 'gpt', layers: 2, width: 32, heads: 4, context: 24 } as const
const base = { ...(await randomLanguageModel(settings, 50)), settings, tokenizer: { vocabulary: 50 } }
const TEXT = [0, 0, 11, 12]

/** An untrained soft prompt must act as the tokens that it was initialised from. */
function promptOf(tokens: readonly number[], count = tokens.length): SoftPrompt {
  const prompt = emptySoftPrompt(base.model, count)
  promptParameter(base, count, tokens).initialize(prompt.values, random(0))
  return prompt
}

async function logProbabilities(generator: TokenGenerator, prefix: readonly number[] = []): Promise<Float32Array> {
  const prompt = [...prefix, ...TEXT]
  const generated = await Array.fromAsync(generator.generate({ prompt, count: 15, temperature: 0, seed: 0 }, signal))
  const reviewed = await generator.review(prompt, prefix.length + 1, signal)
  return Float32Array.from([...generated, ...reviewed], ({ logProbability }) => logProbability)
}

const plain = await openGenerator(base, { weights: 'float32', threads: 1 })
test.after.always(() => plain.close())

test.serial('requests with different soft prompts share a decoder, up to the end of its context', async t => {
  const adapters = new Map([
    ['short', promptOf([7, 8, 9], 2)],
    ['long', promptOf([3, 4], 5)],
  ])
  const shared = await openGenerator(base, { weights: 'float32', threads: 1, sequences: 2, adapters })
  t.teardown(() => shared.close())
  t.is(shared.context, 19)
  const generators = [new AdaptedGenerator(shared, 'short'), new AdaptedGenerator(shared, 'long'), shared]
  const found = await Promise.all(generators.map(each => logProbabilities(each)))
  for (const [i, prefix] of [[7, 8], [3, 4, 3, 4, 3], []].entries())
    t.true(relativeError(found[i]!, await logProbabilities(plain, prefix)) < 1e-4)
  await t.throwsAsync(logProbabilities(generators[1]!, [1]), { code: 'USAGE', message: /at most 19 tokens/ })
})

for (const backend of ['cpu', 'javascript'] as const) {
  test.serial(`${backend}: a generator follows a soft prompt that is being trained`, async t => {
    const softPrompt = promptOf([1, 2])
    const generator = await openGenerator(
      { ...base, softPrompt },
      { backend, weights: 'float32', threads: 1, context: 22 },
    )
    t.teardown(() => generator.close())
    for (const prefix of [
      [7, 8],
      [20, 30],
    ]) {
      softPrompt.values.set(promptOf(prefix).values)
      generator.forget()
      t.true(relativeError(await logProbabilities(generator), await logProbabilities(plain, prefix)) < 1e-4)
    }
  })
}
