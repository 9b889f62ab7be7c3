import test from 'ava'
import type { Family, Variant } from '../../../../src/pretrained/variants/family-file.ts'
import { fastVariant, fittingVariants } from '../../../../src/pretrained/variants/fitting-variant.ts'

const variant = (name: string, parameters: number, tokensPerSecond: number): Variant => ({
  name,
  file: `${name}.gguf`,
  sha256: '0'.repeat(64),
  removed: 0,
  steps: 0,
  parameters,
  memory: { model: 5 * parameters, token: 2 },
  loss: 1,
  tokensPerSecond,
})

const variants = [variant('small', 10, 400), variant('full', 100, 100), variant('middle', 50, 200)]
const family = { variants } as unknown as Family
const names = (found: readonly Variant[]) => found.map(({ name }) => name)

test('the largest variants come first that leave a fifth of the free memory, with room for keys and values', t => {
  t.deepEqual(names(fittingVariants(family, { free: 1000, tokens: 150 })), ['full', 'middle', 'small'])
  t.deepEqual(names(fittingVariants(family, { free: 999, tokens: 150 })), ['middle', 'small'])
  t.deepEqual(names(fittingVariants(family, { free: 400, tokens: 130 })), ['small'])
  t.throws(() => fittingVariants(family, { free: 1000, tokens: 400 }), {
    code: 'USAGE',
    message: /smallest, small, needs 850 B for 400 tokens, 50 B more than 80% of the free 1 kB/,
  })
})

test('the speed is that of this device: the next variant to try follows from the ratios of the family', async t => {
  const fitting = fittingVariants(family, { free: 10_000, tokens: 1 })
  const measured: string[] = []
  /** Half as fast as the machine that made the family. */
  const measure = async ({ name, tokensPerSecond }: Variant) => {
    measured.push(name)
    return 2000 / tokensPerSecond
  }
  t.is((await fastVariant(fitting, 20, measure)).variant.name, 'full')
  t.is((await fastVariant(fitting, 6, measure)).variant.name, 'small')
  t.deepEqual(measured, ['full', 'full', 'small'])
  await t.throwsAsync(fastVariant(fitting, 4, measure), { code: 'USAGE', message: /fastest takes about 5.00 ms/ })
})
