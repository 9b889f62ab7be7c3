import test from 'ava'
import type { GeneratedToken, GenerationInit, TokenGenerator } from '../../src/compute/generate/token-generator.ts'

const never = new AbortController().signal

/** Of one model in all implementations. @param open with a context of at least 100 tokens, and a vocabulary of at least 40 */
export function tokenGeneratorSuite(name: string, open: () => Promise<TokenGenerator>): void {
  const prompt = Array.from({ length: 70 }, (_, i) => (i * 37 + 3) % 40)
  const close = (a: number, b: number) => Math.abs(a - b) < 1e-3

  test(`${name}: a review says of generated tokens what was said when they were`, async t => {
    const generator = await open()
    const made = await written(generator, { prompt, count: 30, temperature: 1, seed: 3, alternatives: 2 })
    const tokens = [...prompt, ...made.map(({ token }) => token)]
    const reviewed = await generator.review(tokens, prompt.length, never)
    t.is(reviewed.length, made.length)
    for (const [i, { best, logProbability, margin }] of reviewed.entries()) {
      const [first, second] = made[i]!.alternatives
      t.is(best, first!.token)
      t.true(close(logProbability, made[i]!.logProbability))
      t.true(close(margin, made[i]!.margin) && close(margin, first!.logProbability - second!.logProbability))
    }
    const all = await generator.review(tokens, 1, never)
    t.deepEqual(
      all.slice(prompt.length - 1).map(({ best }) => best),
      reviewed.map(({ best }) => best),
    )
    t.true(generator.isOpen)
    await generator.close()
    t.false(generator.isOpen)
  })

  test(`${name}: several reviews and texts at a time do not change each other`, async t => {
    const generator = await open()
    const review = (seed: number) => generator.review([seed, ...prompt], 1, never)
    const alone = [await review(1), await review(2)]
    const text = written(generator, { prompt, count: 20, seed: 0 })
    const together = await Promise.all([review(1), review(2)])
    for (const [i, tokens] of together.entries())
      t.true(tokens.every(({ logProbability }, j) => close(logProbability, alone[i]![j]!.logProbability)))
    t.is((await text).length, 20)
    await generator.close()
  })

  test(`${name}: a review refuses what it cannot do`, async t => {
    const generator = await open()
    t.deepEqual(await generator.review([1, 2], 2, never), [])
    for (const first of [0, 3, 1.5]) await t.throwsAsync(generator.review([1, 2], first, never), { code: 'USAGE' })
    await t.throwsAsync(generator.review([1, -1], 1, never), { code: 'USAGE' })
    const long = new Array<number>(generator.context + 2).fill(1)
    t.is((await generator.review(long.slice(1), generator.context, never)).length, 1)
    await t.throwsAsync(generator.review(long, 1, never), { code: 'USAGE', message: /tokens to review/ })
    const reason = new Error('enough')
    await t.throwsAsync(generator.review([1, 2], 1, AbortSignal.abort(reason)), { is: reason })
    await generator.close()
  })
}

async function written(generator: TokenGenerator, init: GenerationInit): Promise<GeneratedToken[]> {
  const tokens: GeneratedToken[] = []
  for await (const token of generator.generate(init, never)) tokens.push(token)
  return tokens
}
